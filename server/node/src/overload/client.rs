//! The unit of fairness: a user, or a connection if there is no user.

use oxetcd_auth::Caller;
use oxetcd_metrics::Metrics;
use oxetcd_transport::server::Remote;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hasher},
    sync::Arc,
    time::{Duration, Instant},
};

/// At most one line per reason is logged in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The sender of a request.
#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    user: Option<&'a str>,
    remote: Remote,
}

/// Identifies a [`Client`]. In the unlikely case of a collision, two clients have one share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClientId(pub(super) u64);

impl<'a> Client<'a> {
    pub(crate) fn new(caller: Option<&'a Caller>, remote: Remote) -> Self {
        Client { user: caller.map(|caller| caller.name.as_str()).filter(|name| !name.is_empty()), remote }
    }

    pub(crate) fn id(self) -> ClientId {
        self.user.map_or_else(|| ClientId::of(self.remote), ClientId::of)
    }
}

impl ClientId {
    pub(crate) fn of(name: impl std::hash::Hash) -> Self {
        ClientId(BuildHasherDefault::<DefaultHasher>::default().hash_one(name))
    }
}

/// Hashes ids that clients cannot choose: counters, and hashes.
#[derive(Default)]
pub(crate) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }
    fn write_u64(&mut self, id: u64) {
        // The table uses the top bits too.
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

/// Names the clients that are held back, in the metrics and in the log.
pub(super) struct Reporter {
    metrics: Arc<Metrics>,
    /// By reason: when it was last logged, and the number of events since.
    logged: Mutex<HashMap<&'static str, (Instant, u64)>>,
}

impl Reporter {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Reporter { metrics, logged: Mutex::default() }
    }

    pub(super) fn held_back(&self, Client { user, remote }: Client<'_>, reason: &'static str) {
        let overload = &self.metrics.queues.overload;
        match (user, remote) {
            (Some(user), _) => overload.held_back(user, reason),
            (None, Remote::Tcp(address)) => overload.held_back(&address.ip().to_string(), reason),
            (None, Remote::Unix) => overload.held_back("@", reason),
        }
        let mut logged = self.logged.lock();
        if let Some((at, suppressed)) = logged.get_mut(reason)
            && at.elapsed() < LOG_INTERVAL
        {
            *suppressed += 1;
            return;
        }
        let suppressed = logged.insert(reason, (Instant::now(), 0)).map_or(0, |(_, suppressed)| suppressed);
        drop(logged);
        tracing::warn!(user, "remote-addr" = %remote, reason, suppressed, "held back a client under overload");
    }
}
