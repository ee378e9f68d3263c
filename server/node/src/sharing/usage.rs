//! Counts the calls of each user and each connection, and reports them.

use super::Sharing;
use oxetcd_admission::{CallCounts, ConnectionInfo};
use oxetcd_sharing::{
    Kind, Limit,
    report::{Connection, Report, Traffic, User},
};
use oxetcd_transport::server::Remote;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::Notify;

/// With more users than this, those without a call in progress are forgotten.
const MAX_TENANTS: usize = 10_000;
/// A key in a report or in the log is cut off after this many bytes.
const SHOWN_KEY_BYTES: usize = 256;

/// One user of this member, or all anonymous clients together.
#[derive(Default)]
pub(super) struct Tenant {
    /// Empty for the anonymous clients.
    pub(super) name: Arc<str>,
    counts: CallCounts,
    written_bytes: AtomicU64,
    /// Notified while one of the user's rates is 0.
    pub(super) suspended: Notify,
}

/// Attributes one call to its user and its connection.
pub struct CallUsage {
    pub(super) connection: Option<Arc<ConnectionInfo>>,
    /// Set when the call is admitted.
    tenant: OnceLock<Arc<Tenant>>,
    limit: OnceLock<Box<Limit>>,
    pub(super) delay_ms: AtomicU64,
}

impl CallUsage {
    /// A call whose user is not known yet.
    pub fn new(connection: Option<Arc<ConnectionInfo>>) -> Arc<Self> {
        Arc::new(CallUsage {
            connection,
            tenant: OnceLock::new(),
            limit: OnceLock::new(),
            delay_ms: AtomicU64::new(0),
        })
    }

    pub(super) fn tenant(&self) -> Option<&Arc<Tenant>> {
        self.tenant.get()
    }

    pub(crate) fn is_attributed(&self) -> bool {
        self.tenant().is_some()
    }

    pub(super) fn user(&self) -> Option<&str> {
        self.tenant().map(|tenant| &*tenant.name).filter(|name| !name.is_empty())
    }

    fn counts(&self) -> impl Iterator<Item = &CallCounts> {
        let of_connection = self.connection.iter().map(|connection| &connection.counts);
        of_connection.chain(self.tenant().map(|tenant| &tenant.counts))
    }

    /// Counts received messages and their total size.
    pub fn received(&self, messages: u64, bytes: usize) {
        for counts in self.counts() {
            counts.requests.fetch_add(messages, Relaxed);
            counts.received_bytes.fetch_add(bytes as u64, Relaxed);
        }
    }

    /// Counts sent bytes.
    pub fn sent(&self, bytes: usize) {
        for counts in self.counts() {
            counts.sent_bytes.fetch_add(bytes as u64, Relaxed);
        }
    }

    /// Counts a refused request.
    pub fn refused(&self) {
        for counts in self.counts() {
            counts.refusals.fetch_add(1, Relaxed);
        }
    }

    /// Counts a proposal that adds `bytes` to the store.
    pub(crate) fn proposed(&self, bytes: u64) {
        if let Some(tenant) = self.tenant() {
            tenant.written_bytes.fetch_add(bytes, Relaxed);
        }
    }

    pub(super) fn note_limit(&self, limit: &Limit) {
        self.limit.get_or_init(|| Box::new(limit.clone()));
    }

    /// How long the user's rates have delayed the call.
    pub fn delay(&self) -> Duration {
        Duration::from_millis(self.delay_ms.load(Relaxed))
    }

    /// The first limit that has refused any part of the call.
    pub fn exceeded_limit(&self) -> Option<&Limit> {
        self.limit.get().map(|limit| &**limit)
    }
}

impl Sharing {
    /// Attributes a call to `user`.
    pub(crate) fn identify(&self, usage: &CallUsage, user: Option<&str>) {
        let tenant = usage
            .tenant
            .get_or_init(|| user.map_or_else(|| self.anonymous.clone(), |user| self.tenant(user)));
        if let Some(connection) = usage.connection.as_ref().filter(|_| user.is_some()) {
            connection.set_user(&tenant.name);
        }
    }

    fn tenant(&self, user: &str) -> Arc<Tenant> {
        if let Some(tenant) = self.tenants.read().get(user) {
            return tenant.clone();
        }
        let name: Arc<str> = user.into();
        let new = || Arc::new(Tenant { name: name.clone(), ..Tenant::default() });
        self.tenants.write().entry(name.clone()).or_insert_with(new).clone()
    }

    pub(super) fn forget_idle_tenants(&self) {
        if self.tenants.read().len() > MAX_TENANTS {
            self.tenants.write().retain(|_, tenant| Arc::strong_count(tenant) > 1);
        }
    }

    /// The connections, users and limits of this member. The cost is linear in their number and that of watchers.
    pub(crate) fn report(&self) -> Report {
        Report {
            connections: self.connections().into_values().collect(),
            users: self.users(),
            ..self.all_limits()
        }
    }

    /// The open connections, by their id.
    pub(super) fn connections(&self) -> BTreeMap<u64, Connection> {
        let mut connections = BTreeMap::new();
        for info in self.memory.connections() {
            let connection = Connection {
                user: info.user().unwrap_or_default().to_string(),
                address: info.address.map_or(Remote::Unix, Remote::Tcp).to_string(),
                traffic: traffic(&info.counts),
                ..Connection::default()
            };
            connections.insert(info.id, connection);
        }
        for stream in self.open_streams() {
            let id = stream.usage.connection.as_ref().map(|info| info.id);
            let Some(connection) = id.and_then(|id| connections.get_mut(&id)) else { continue };
            connection.watchers += stream.watcher_count() as u64;
            if let Some((lag, range)) = stream.slowest_watcher().filter(|(lag, _)| *lag > connection.lag) {
                connection.lag = lag;
                connection.lagging_key = Some(shown_key(range.start()));
            }
        }
        connections
    }

    pub(super) fn users(&self) -> Vec<User> {
        let tenants: Vec<_> = self.tenants.read().values().chain([&self.anonymous]).cloned().collect();
        let user = |tenant: Arc<Tenant>| {
            let standing = self.standing_of(&tenant.name);
            let ledger = self.ledger.lock();
            User {
                user: tenant.name.to_string(),
                standing,
                traffic: traffic(&tenant.counts),
                written_bytes: tenant.written_bytes.load(Relaxed),
                leases: ledger.used(Kind::Leases, &tenant.name),
                watchers: ledger.used(Kind::Watchers, &tenant.name),
            }
        };
        tenants.into_iter().map(user).collect()
    }
}

fn traffic(counts: &CallCounts) -> Traffic {
    Traffic {
        requests: counts.requests.load(Relaxed),
        refusals: counts.refusals.load(Relaxed),
        received_bytes: counts.received_bytes.load(Relaxed),
        sent_bytes: counts.sent_bytes.load(Relaxed),
    }
}

pub(super) fn shown_key(key: &[u8]) -> String {
    String::from_utf8_lossy(&key[..key.len().min(SHOWN_KEY_BYTES)]).into_owned()
}
