//! The background work of sharing: it reads the limits, counts their prefixes, and names in the log the
//! clients that cause trouble.

use super::{Sharing, usage::shown_key};
use crate::tasks;
use oxetcd_api::{LeaseId, etcdserverpb::RangeRequest, internal::limits::LIMITS_PREFIX};
use oxetcd_config::{AutoCompaction, LimitsConfig};
use oxetcd_machine::Machine;
use oxetcd_sharing::{
    Kind, LargestPrefix, Limit, Malformed, OVERHEAD_BYTES, SUSPENDED_ROLE, Size, report::NO_COMPACTION,
};
use oxetcd_watch::Hub;
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, Weak, atomic::Ordering::SeqCst},
    time::{Duration, Instant},
};

/// The longest time between two rounds, and the shortest, which merges a burst of changes into one round.
const INTERVAL: Duration = Duration::from_secs(1);
const MIN_INTERVAL: Duration = Duration::from_millis(20);
/// With many limits, a round takes long. The pause after it is then this many times as long, within these bounds.
const PAUSE_FACTOR: u32 = 10;
const MAX_PAUSE: Duration = Duration::from_millis(500);
/// A record that exceeds its key by more than this holds no number, and is not read.
const MAX_VALUE_BYTES: usize = 256;
/// A proposal that has had no answer for this long counts as lost.
const DOUBT_MS: u64 = 10_000;
/// A watcher is logged once it was behind in two checks that are this far apart.
const WATCHER_CHECK_MS: u64 = 4000;
/// The most slow watchers that one check logs.
const LOGGED_WATCHERS: usize = 10;

/// The settings that make members treat the same request differently, if they differ.
pub(super) fn shared_settings(
    limits: &LimitsConfig,
    auto_compaction: AutoCompaction,
) -> BTreeMap<String, String> {
    let retention = match auto_compaction {
        AutoCompaction::Off => NO_COMPACTION.1.to_owned(),
        AutoCompaction::Periodic(period) => format!("{}s", period.as_secs_f64()),
        AutoCompaction::Revision(count) => format!("{count} revisions"),
    };
    BTreeMap::from([
        (NO_COMPACTION.0.to_owned(), retention),
        ("max-request-bytes".to_owned(), limits.max_request_bytes.to_string()),
        ("max-txn-ops".to_owned(), limits.max_txn_ops.to_string()),
    ])
}

/// The users that a role suspends. Like all roles, it has no effect while authentication is disabled.
fn suspended_users(machine: &Machine) -> HashSet<String> {
    let auth = machine.auth();
    let users = if auth.is_enabled() { auth.users() } else { Vec::new() };
    users.into_iter().filter(|user| auth.has_role(user, SUSPENDED_ROLE)).collect()
}

impl Sharing {
    /// Keeps the ledger up to date. Never returns.
    pub(crate) async fn follow_limits(self: Arc<Self>) {
        loop {
            let _ = tokio::time::timeout(INTERVAL, self.changed.notified()).await;
            let began = Instant::now();
            if self.has_limits() || self.are_limits_stale.load(SeqCst) {
                let sharing = self.clone();
                tasks::blocking(move || sharing.refresh()).await;
            }
            self.resolve_doubtful_leases();
            self.forget_idle_tenants();
            tokio::time::sleep((began.elapsed() * PAUSE_FACTOR).clamp(MIN_INTERVAL, MAX_PAUSE)).await;
        }
    }

    /// Reads changed limits, and counts the prefixes that need it. What fails is repeated by the next call. May
    /// block on the engine.
    pub(crate) fn refresh(&self) {
        let _refreshing = self.refreshing.lock();
        // The state machine is loaded after the flag is cleared, so a snapshot in between sets the flag again.
        if self.are_limits_stale.swap(false, SeqCst)
            && let Err(error) = self.read_limits(&self.database.owned_machine())
        {
            tracing::debug!(%error, "failed to read the limits; retrying");
            self.are_limits_stale.store(true, SeqCst);
        }
        self.count_prefixes();
        let uses = self.ledger.lock().uses(self.clock.now_ms());
        for kind in Kind::ALL {
            let limits = uses.iter().filter(|one| one.limit.kind == kind && one.limit.max > 0);
            let ratios = limits.map(|one| one.used as f64 / one.limit.max as f64);
            self.metrics.limits.set_highest_use(kind.name(), ratios.fold(0.0, f64::max));
        }
        for one in uses.iter().filter(|one| one.limit.kind.is_rate() && one.limit.max == 0) {
            if let Some(tenant) = self.tenants.read().get(one.limit.subject.as_str()) {
                tenant.suspended.notify_waiters();
            }
        }
    }

    fn read_limits(&self, machine: &Machine) -> oxetcd_mvcc::Result<()> {
        let store = machine.store();
        let keys = RangeRequest { keys_only: true, ..RangeRequest::prefix(LIMITS_PREFIX) };
        let listed = store.range(&keys)?.to_message()?;
        let mut limits = Vec::new();
        let mut malformed = BTreeMap::new();
        for key in listed.kvs.into_iter().map(|kv| kv.key) {
            let parsed = if store.record_len(&key) > key.len() + MAX_VALUE_BYTES {
                Err(Malformed::Value)
            } else {
                let Some(kv) = store.range(&RangeRequest::key(key.clone()))?.to_message()?.kvs.pop() else {
                    continue;
                };
                Limit::parse(&key, &kv.value)
            };
            match parsed {
                Ok(limit) => limits.push(limit),
                Err(reason) => drop(malformed.insert(shown_key(&key), reason.to_string())),
            }
        }
        let suspended = suspended_users(machine);
        limits.retain(|limit| limit.kind != Kind::Requests || !suspended.contains(&limit.subject));
        limits.extend(suspended.into_iter().map(|subject| Limit { kind: Kind::Requests, subject, max: 0 }));
        self.has_limits.store(!limits.is_empty(), SeqCst);
        self.ledger.lock().set_limits(limits);
        self.metrics.limits.malformed.set(malformed.len() as i64);
        let known = std::mem::replace(&mut *self.malformed.lock(), malformed.clone());
        for (key, reason) in malformed.iter().filter(|(key, _)| !known.contains_key(*key)) {
            tracing::warn!(key, reason, "ignoring a malformed limit");
        }
        Ok(())
    }

    fn count_prefixes(&self) {
        // The revision is read under the lock, so the apply loop reports all later events afterwards.
        let mut ledger = self.ledger.lock();
        let machine = self.database.owned_machine();
        let revision = machine.store().revision();
        let prefixes = ledger.begin_counts(revision);
        drop(ledger);
        for prefix in prefixes {
            let mut size = Size::default();
            let mut add = |key: &[u8], bytes, is_live| size += Size::of_key(key.len(), bytes, is_live);
            let counted = machine.store().visit_sizes(prefix.as_bytes(), revision, OVERHEAD_BYTES, &mut add);
            // It fails only if a later compaction has overtaken it, which asks for another count.
            if counted.is_ok() {
                self.ledger.lock().finish_count(&prefix, size);
            }
        }
    }

    fn resolve_doubtful_leases(&self) {
        let now_ms = self.clock.now_ms();
        let next =
            || self.doubtful_leases.lock().pop_front_if(|(since_ms, _)| *since_ms + DOUBT_MS <= now_ms);
        while let Some((_, id)) = next() {
            self.forget_lease_unless_live(id);
        }
    }

    pub(super) fn forget_lease_unless_live(&self, id: LeaseId) {
        let is_live = self.database.machine().leases().lock().contains(id);
        if !is_live {
            self.ledger.lock().remove_lease(id);
        }
    }

    /// The prefix that takes the most space, and its bytes. It walks the whole key index.
    pub(crate) fn largest_prefix(&self) -> Option<(String, u64)> {
        let machine = self.database.owned_machine();
        let mut largest = LargestPrefix::default();
        let store = machine.store();
        store
            .visit_sizes(b"", store.revision(), OVERHEAD_BYTES, &mut |key, bytes, _| largest.add(key, bytes))
            .ok()?;
        let (prefix, bytes) = largest.finish();
        (bytes > 0).then(|| (shown_key(&prefix), bytes))
    }

    /// Logs who has filled the quota, and whose watchers are slow. Never returns.
    pub(crate) async fn name_offenders(self: Arc<Self>, hub: Weak<Hub>) {
        let mut was_full = false;
        // The connections that were behind in the last check, and whether each was logged.
        let mut behind = HashMap::new();
        let mut checked_ms = 0;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let is_full = self.database.machine().alarms().no_space();
            if !std::mem::replace(&mut was_full, is_full) && is_full {
                let sharing = self.clone();
                tasks::blocking(move || sharing.log_largest()).await;
            }
            if hub.upgrade().is_none_or(|hub| hub.stats().slow_watchers == 0) {
                behind.clear();
            } else if self.clock.now_ms() >= checked_ms + WATCHER_CHECK_MS {
                checked_ms = self.clock.now_ms();
                behind = self.log_slow_watchers(&behind);
            }
        }
    }

    fn log_largest(&self) {
        let Some((prefix, bytes)) = self.largest_prefix() else { return };
        let writer = self
            .users()
            .into_iter()
            .filter(|user| user.written_bytes > 0)
            .max_by_key(|user| user.written_bytes);
        tracing::warn!(
            prefix,
            bytes,
            user = writer.as_ref().map(|writer| &writer.user).filter(|user| !user.is_empty()),
            "user-written-bytes" = writer.as_ref().map(|writer| writer.written_bytes),
            "the quota is used up; this is the largest prefix, and the user who has written the most at this member; \
             etcdctl doctor prints the commands that free space and set limits"
        );
    }

    fn log_slow_watchers(&self, before: &HashMap<u64, bool>) -> HashMap<u64, bool> {
        let mut behind = HashMap::new();
        let mut lines = 0;
        for (id, connection) in self.connections().into_iter().filter(|(_, connection)| connection.lag > 0) {
            let is_due = before.get(&id) == Some(&false) && lines < LOGGED_WATCHERS;
            if is_due {
                lines += 1;
                tracing::warn!(
                    user = Some(&connection.user).filter(|user| !user.is_empty()),
                    "remote-addr" = connection.address,
                    key = connection.lagging_key,
                    "revisions-behind" = connection.lag,
                    "a watcher does not keep up"
                );
            }
            behind.insert(id, is_due || before.get(&id) == Some(&true));
        }
        behind
    }
}
