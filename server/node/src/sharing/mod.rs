//! Enforces the limits of users and prefixes, and records who does what. [`oxetcd_sharing`] has the rules.
//!
//! Limits are checked in three places, all before the log: at the start of a call, before a proposal, and at
//! the creation of a watcher. While there is no limit, the first two read one flag.
//!
//! The apply loop reports each entry here. It reads no limit itself: the [`monitor`] does that.

mod monitor;
mod own_limits;
mod usage;
mod watchers;

pub use usage::CallUsage;
pub(crate) use watchers::CountedStream;

use crate::{Error, clock::Clock, database::Database};
use oxetcd_admission::Memory;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{InternalRaftRequest, PutRequest},
    internal::limits::LIMITS_PREFIX,
};
use oxetcd_auth::Caller;
use oxetcd_config::{Config, LimitsConfig};
use oxetcd_machine::{AuthChange, Effects};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Store;
use oxetcd_sharing::{Change, Kind, Ledger, Limit, PutShape, Size, certain_deletions, growth};
use parking_lot::{Mutex, RwLock};
use prost::Message;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};
use tokio::sync::Notify;
use usage::Tenant;

/// An entry below this size that puts nothing costs no write bytes, so that a user can always delete and unlock.
const FREE_ENTRY_BYTES: usize = 1024;
/// A large deletion is counted in parts, because calls wait for the ledger meanwhile.
const EVENTS_PER_LOCK: usize = 256;

/// One member's limits and statistics.
pub(crate) struct Sharing {
    database: Arc<Database>,
    memory: Arc<Memory>,
    metrics: Arc<Metrics>,
    clock: Clock,
    member_name: String,
    request_limits: LimitsConfig,
    ledger: Mutex<Ledger>,
    has_limits: AtomicBool,
    /// Whether the keys of the limits, or the suspended users, may have changed since they were read.
    are_limits_stale: AtomicBool,
    /// Held during a refresh, so that the end of any refresh means that the ledger is up to date.
    refreshing: Mutex<()>,
    /// Wakes the monitor.
    changed: Notify,
    malformed: Mutex<BTreeMap<String, String>>,
    /// The leases that count although their proposal has had no answer, each with the time of giving up.
    doubtful_leases: Mutex<VecDeque<(u64, LeaseId)>>,
    tenants: RwLock<HashMap<Arc<str>, Arc<Tenant>>>,
    anonymous: Arc<Tenant>,
    /// The open watch streams, by their address.
    streams: Mutex<HashMap<usize, Weak<CountedStream>>>,
}

/// What a write in flight holds in the ledger, until this is dropped.
pub(crate) struct Claim<'a> {
    sharing: &'a Sharing,
    growth: Vec<(String, Size)>,
    lease: Option<LeaseId>,
}

impl Sharing {
    /// Has no limits until the first [`Sharing::refresh`].
    pub(crate) fn new(
        config: &Config,
        clock: Clock,
        database: Arc<Database>,
        memory: Arc<Memory>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Sharing {
            database,
            memory,
            metrics,
            clock,
            member_name: config.member.name.clone(),
            request_limits: config.limits.clone(),
            ledger: Mutex::default(),
            has_limits: AtomicBool::new(false),
            are_limits_stale: AtomicBool::new(true),
            refreshing: Mutex::default(),
            changed: Notify::new(),
            malformed: Mutex::default(),
            doubtful_leases: Mutex::default(),
            tenants: RwLock::default(),
            anonymous: Arc::default(),
            streams: Mutex::default(),
        }
    }

    pub(crate) fn has_limits(&self) -> bool {
        self.has_limits.load(SeqCst)
    }

    /// Accounts for an applied entry, before its proposer gets the response.
    pub(crate) fn applied(&self, effects: &Effects) {
        let events = effects.events.as_ref().map_or(&[][..], |batch| &batch.events);
        let changes_roles = !matches!(effects.auth, None | Some(AuthChange::Login { .. }));
        if changes_roles || events.iter().any(|event| event.key.starts_with(LIMITS_PREFIX.as_bytes())) {
            self.are_limits_stale.store(true, SeqCst);
            self.changed.notify_one();
        }
        if let Some(id) = effects.revoked_lease {
            self.ledger.lock().remove_lease(id);
        }
        if self.has_limits() {
            for events in events.chunks(EVENTS_PER_LOCK) {
                let mut ledger = self.ledger.lock();
                for event in events {
                    ledger.apply(event);
                }
            }
            if effects.compaction.is_some() {
                self.ledger.lock().outdate_counts();
                self.changed.notify_one();
            }
        }
    }

    /// Accounts for a snapshot that has replaced the state machine.
    pub(crate) fn restored(&self) {
        let mut ledger = self.ledger.lock();
        ledger.outdate_counts();
        self.doubtful_leases
            .lock()
            .extend(ledger.lease_ids().into_iter().map(|id| (self.clock.now_ms(), id)));
        self.are_limits_stale.store(true, SeqCst);
        self.changed.notify_one();
    }

    /// The user of a call, if it has limits and is not root.
    fn limited_user<'u>(&self, usage: &'u CallUsage) -> Option<&'u str> {
        let user = usage.user().filter(|user| self.has_limits() && self.ledger.lock().limits_user(user))?;
        let machine = self.database.machine();
        let is_root =
            machine.auth().is_enabled() && machine.auth().may_administer(&Caller::new(user, 0)).is_ok();
        (!is_root).then_some(user)
    }

    fn refuse(&self, usage: Option<&CallUsage>, limit: Limit) -> Error {
        self.metrics.limits.refuse(limit.kind.name());
        if let Some(usage) = usage {
            usage.note_limit(&limit);
        }
        Error::Limited(Box::new(limit))
    }

    /// Waits until the rate `kind` of the call's user allows `cost`.
    pub(crate) async fn pace(&self, usage: &CallUsage, kind: Kind, cost: usize) -> Result<(), Error> {
        let Some(user) = self.limited_user(usage) else { return Ok(()) };
        let spent = self.ledger.lock().spend(kind, user, cost as u64, self.clock.now_ms());
        self.wait(usage, kind, spent).await
    }

    /// Waits for the milliseconds that the ledger has asked for, or passes its refusal on.
    async fn wait(&self, usage: &CallUsage, kind: Kind, spent: Result<u64, Limit>) -> Result<(), Error> {
        let delay_ms = spent.map_err(|limit| self.refuse(Some(usage), limit))?;
        if delay_ms > 0 {
            self.metrics.limits.delay(kind.name());
            usage.delay_ms.fetch_add(delay_ms, SeqCst);
            // Boxed to keep the future of every call small.
            Box::pin(tokio::time::sleep(Duration::from_millis(delay_ms))).await;
        }
        Ok(())
    }

    /// Refuses a call whose user is suspended.
    pub(crate) fn check_suspension(&self, usage: &CallUsage) -> Result<(), Error> {
        let Some(user) = self.limited_user(usage) else { return Ok(()) };
        let checked = self.ledger.lock().check_suspension(user);
        checked.map_err(|limit| self.refuse(Some(usage), limit))
    }

    /// Waits until the rate of requests of `user` allows the login that the call makes.
    pub(crate) async fn pace_login(&self, usage: &CallUsage, user: &str) -> Result<(), Error> {
        let login = CallUsage::new(usage.connection.clone());
        self.identify(&login, Some(user));
        if self.limited_user(&login).is_none() {
            return Ok(());
        }
        let spent = self.ledger.lock().spend_login(user, self.clock.now_ms());
        let paced = self.wait(&login, Kind::Requests, spent).await;
        if let Some(limit) = login.exceeded_limit() {
            usage.note_limit(limit);
        }
        paced
    }

    /// Waits until the rate of written bytes allows `entry`.
    pub(crate) async fn pace_write(
        &self,
        usage: &CallUsage,
        entry: &InternalRaftRequest,
    ) -> Result<(), Error> {
        if self.limited_user(usage).is_none() || self.is_exempt(entry) {
            return Ok(());
        }
        let put_bytes =
            growth(entry, &|put| size_of_put(self.database.machine().store(), put)).bytes as usize;
        let entry_bytes = entry.encoded_len();
        if put_bytes == 0 && entry_bytes < FREE_ENTRY_BYTES {
            return Ok(());
        }
        self.pace(usage, Kind::WriteBytes, entry_bytes.max(put_bytes)).await
    }

    /// Whether `entry` only changes limits while auth is disabled. No limit refuses it, because no root user
    /// exists who could lift that limit instead.
    pub(crate) fn is_exempt(&self, entry: &InternalRaftRequest) -> bool {
        let changes = Change::all_of(entry);
        !self.database.machine().auth().is_enabled()
            && !changes.is_empty()
            && changes.iter().all(Change::names_limit)
    }

    /// Resolves with the reason when the call's user is suspended. `None` for an anonymous call.
    pub(crate) fn suspension(
        self: &Arc<Self>,
        usage: &Arc<CallUsage>,
    ) -> Option<impl Future<Output = Error> + use<>> {
        let tenant = usage.tenant().filter(|tenant| !tenant.name.is_empty())?.clone();
        let sharing = self.clone();
        let usage = usage.clone();
        Some(async move {
            loop {
                // Created before the check, so that a change in between is not missed.
                let notified = tenant.suspended.notified();
                if let Err(error) = sharing.check_suspension(&usage) {
                    return error;
                }
                notified.await;
            }
        })
    }

    /// Checks the limits on size and on leases, and holds the room for `entry`. No prefix limits root.
    pub(crate) fn claim(
        &self,
        usage: Option<&CallUsage>,
        entry: &InternalRaftRequest,
        is_root: impl FnOnce() -> bool,
    ) -> Result<Option<Box<Claim<'_>>>, Error> {
        let mut growth = Vec::new();
        let mut lease = None;
        if let (Some(grant), Some(usage)) = (&entry.lease_grant, usage) {
            lease = self.claim_lease(usage, grant.id)?.then_some(grant.id);
        } else if self.has_limits() && !is_root() && !self.is_exempt(entry) {
            growth = self.growth_by_prefix(entry);
            self.ledger.lock().reserve(&growth).map_err(|limit| self.refuse(usage, limit))?;
        }
        Ok((lease.is_some() || !growth.is_empty()).then(|| Box::new(Claim { sharing: self, growth, lease })))
    }

    /// Returns whether the lease now counts for the call's user.
    fn claim_lease(&self, usage: &CallUsage, id: LeaseId) -> Result<bool, Error> {
        let Some(user) = usage.user() else { return Ok(false) };
        // The grant of an id that is in use must not take over that lease. It fails unless a revocation is
        // applied first, so it needs room all the same.
        let is_unused = !self.database.machine().leases().lock().contains(id);
        let is_limited = self.limited_user(usage).is_some();
        let mut ledger = self.ledger.lock();
        if is_limited {
            ledger.check_room(Kind::Leases, user).map_err(|limit| self.refuse(Some(usage), limit))?;
        }
        Ok(is_unused && ledger.add_lease(user, id))
    }

    /// Counts a granted lease, which its claim has not counted if the id was in use then.
    pub(crate) fn granted(&self, usage: &CallUsage, id: LeaseId) {
        let is_new = usage.user().is_some_and(|user| self.ledger.lock().add_lease(user, id));
        if is_new {
            self.forget_lease_unless_live(id);
        }
    }

    /// The most that `entry` can add to each prefix that has a limit.
    fn growth_by_prefix(&self, entry: &InternalRaftRequest) -> Vec<(String, Size)> {
        let puts = Change::all_of(entry).into_iter().filter(|change| change.is_put);
        let ledger = self.ledger.lock();
        let prefixes: BTreeSet<&str> = puts.flat_map(|put| ledger.prefixes_of(put.key)).collect();
        drop(ledger);
        let machine = self.database.machine();
        let below = |prefix: &str, put: &PutRequest| match put.key.starts_with(prefix.as_bytes()) {
            true => size_of_put(machine.store(), put),
            false => Size::default(),
        };
        let deleted = if prefixes.is_empty() { BTreeSet::new() } else { certain_deletions(entry) };
        let growth_of = |prefix: &str| {
            let Size { bytes, keys } = growth(entry, &|put| below(prefix, put));
            let freed = deleted.iter().filter(|key| key.starts_with(prefix.as_bytes())).count();
            Size { bytes, keys: (keys - freed as i64).max(0) }
        };
        prefixes.into_iter().map(|prefix| (prefix.to_owned(), growth_of(prefix))).collect()
    }
}

/// An upper bound on what `put` adds to `store` now.
fn size_of_put(store: &Store, put: &PutRequest) -> Size {
    let previous_bytes = store.record_len(&put.key);
    let shape = PutShape {
        key_bytes: put.key.len(),
        value_bytes: if put.ignore_value { previous_bytes } else { put.value.len() },
        is_new: previous_bytes == 0,
        has_lease: put.lease != 0 || put.ignore_lease,
    };
    Size::of_put(shape, store.revision() + 1)
}

impl Claim<'_> {
    /// Ends the claim of a write that was applied, or that never will be.
    pub(crate) fn settle(mut self) {
        if let Some(id) = self.lease.take() {
            self.sharing.forget_lease_unless_live(id);
        }
    }
}

/// Unless the claim was settled, the write may still be applied. Its lease then counts for a while longer.
impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.sharing.ledger.lock().release(&self.growth);
        if let Some(id) = self.lease {
            self.sharing.doubtful_leases.lock().push_back((self.sharing.clock.now_ms(), id));
        }
    }
}
