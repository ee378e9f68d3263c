//! Metrics that are sampled from other components at each scrape, rather than updated on each request.

use crate::{
    database::Database,
    log_client::{LogClient, Progress},
    overload::Admission,
};
use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{AlarmMember, AlarmType, RangeRequest},
};
use oxetcd_machine::MemberId;
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Store;
use oxetcd_watch::Hub;
use parking_lot::Mutex;
use std::{collections::HashSet, sync::Arc};

/// Registers the sampling of these components. The metrics keep none of them alive.
pub(crate) fn sample(
    metrics: &Metrics,
    database: &Arc<Database>,
    log: &Arc<LogClient>,
    admission: &Arc<Admission>,
    hub: &Arc<Hub>,
) {
    let database = Arc::downgrade(database);
    let log = Arc::downgrade(log);
    let admission = Arc::downgrade(admission);
    let hub = Arc::downgrade(hub);
    let alarms = Mutex::new(HashSet::new());
    metrics.on_scrape(move |metrics| {
        if let (Some(database), Some(log)) = (database.upgrade(), log.upgrade()) {
            look_at_member(metrics, &database, &log);
            look_at_alarms(metrics, &database, &mut alarms.lock());
            look_at_members(metrics, &database, log.member_id());
            sample_queues(metrics, &database, &log);
            look_at_v2(metrics, &database);
        }
        if let Some(admission) = admission.upgrade() {
            metrics.queues.overload.connection_bytes.set(admission.connections.used_bytes() as i64);
        }
        if let Some(hub) = hub.upgrade() {
            look_at_hub(metrics, &hub);
        }
    });
}

fn look_at_member(metrics: &Metrics, database: &Database, log: &LogClient) {
    let server = &metrics.server;
    let mvcc = &metrics.mvcc;
    let Progress { committed, applied, leader, .. } = log.progress();
    server.has_leader.set(i64::from(leader.is_some()));
    server.proposals_committed.set(committed as i64);
    server.proposals_applied.set(applied as i64);
    server.proposals_pending.set(log.waiters().len() as i64);
    if let Some(version) = database.machine().members().cluster_version() {
        // The version is stored with a patch number, and exported without.
        let short = version.rsplit_once('.').map_or(version.as_str(), |(short, _)| short);
        server.set_cluster_version(short);
    }
    let size = database.size();
    mvcc.db_size_bytes.set(size.total_bytes as i64);
    mvcc.db_size_in_use_bytes.set(size.in_use_bytes as i64);
    let machine = database.machine();
    server.auth_revision.set(machine.auth().revision() as i64);
    let store = machine.store();
    mvcc.current_revision.set(store.revision());
    mvcc.compact_revision.set(store.compacted());
    mvcc.keys.set(store.live_keys());
    metrics.prefixes.count_keys(|prefix| count(store, prefix));
}

/// The number of live keys with `prefix`.
fn count(store: &Store, prefix: &[u8]) -> i64 {
    let (key, range_end) = match KeyRange::prefix(prefix.to_vec().into()) {
        KeyRange::Between(key, end) => (key, end),
        KeyRange::From(key) | KeyRange::Single(key) => (key, Bytes::from_static(&[0])),
    };
    let request = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
    store.range(&request).map_or(0, |answer| answer.count)
}

/// Disarmed alarms are exported as 0 for as long as their member exists.
fn look_at_alarms(metrics: &Metrics, database: &Database, seen: &mut HashSet<AlarmMember>) {
    let machine = database.machine();
    let raised: HashSet<AlarmMember> = machine.alarms().list(None).into_iter().collect();
    seen.extend(&raised);
    seen.retain(|alarm| {
        let kind = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
        let stays = raised.contains(alarm) || machine.members().get(MemberId::new(alarm.member_id)).is_some();
        match stays {
            true => metrics.server.set_alarm(alarm.member_id, kind, raised.contains(alarm)),
            false => metrics.server.forget_alarm(alarm.member_id, kind),
        }
        stays
    });
}

/// Exports the known members, including this one, and drops the series of removed ones.
fn look_at_members(metrics: &Metrics, database: &Database, member_id: MemberId) {
    let machine = database.machine();
    for known in machine.members().list() {
        metrics.network.set_known(member_id.get(), known.id.get(), true);
    }
    metrics.forget_removed(member_id.get(), |id| machine.members().is_removed(MemberId::new(id)));
}

fn sample_queues(metrics: &Metrics, database: &Database, log: &LogClient) {
    let queues = &metrics.queues;
    let machine = database.machine();
    let Progress { committed, applied, .. } = log.progress();
    let pending = machine.buffer().pending();
    queues.raft_inbox.set(log.backend().queue_len() as i64);
    queues.apply_backlog.set(committed.saturating_sub(applied) as i64);
    queues.engine_pending_ops.set(pending.ops as i64);
    queues.engine_pending_bytes.set(pending.bytes as i64);
    queues.leases.set(machine.leases().lock().len() as i64);
}

fn look_at_v2(metrics: &Metrics, database: &Database) {
    let store = &metrics.store;
    let machine = database.machine();
    if let Some(samples) = machine.v2_samples() {
        for (name, sample) in [("latest", samples.latest), ("periodic", samples.periodic)] {
            store.set_sample(name, sample.log_index, sample.index, sample.hash);
        }
    }
    let tree = machine.v2().lock();
    metrics.server.v2_written.set(i64::from(tree.is_in_use()));
    let stats = tree.stats();
    store.watchers.set(stats.watchers as i64);
    store.expires.inc_by(stats.expire_count.saturating_sub(store.expires.get()));
    let reads = [&store.reads, &store.reads_failed];
    let writes = [&store.writes, &store.writes_failed];
    for (families, action, succeeded, failed) in [
        (reads, "get", stats.gets_success, stats.gets_fail),
        (writes, "set", stats.sets_success, stats.sets_fail),
        (writes, "create", stats.create_success, stats.create_fail),
        (writes, "update", stats.update_success, stats.update_fail),
        (writes, "delete", stats.delete_success, stats.delete_fail),
        (writes, "compareAndSwap", stats.compare_and_swap_success, stats.compare_and_swap_fail),
        (writes, "compareAndDelete", stats.compare_and_delete_success, stats.compare_and_delete_fail),
    ] {
        for (family, count) in families.into_iter().zip([succeeded + failed, failed]) {
            if count > 0 {
                let counter = family.with_label_values(&[action]);
                counter.inc_by(count.saturating_sub(counter.get()));
            }
        }
    }
}

fn look_at_hub(metrics: &Metrics, hub: &Hub) {
    let mvcc = &metrics.mvcc;
    let stats = hub.stats();
    metrics.queues.watch_memory_bytes.set(hub.memory_bytes() as i64);
    mvcc.watch_streams.set(stats.streams as i64);
    mvcc.watchers.set(stats.watchers as i64);
    mvcc.slow_watchers.set(stats.slow_watchers as i64);
    mvcc.events.inc_by(stats.events_sent.saturating_sub(mvcc.events.get()));
    let waiting = mvcc.events.get().saturating_sub(metrics.queues.watch_events_taken.get());
    mvcc.pending_events.set(waiting as i64);
}
