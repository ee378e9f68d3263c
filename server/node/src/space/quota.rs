//! The space quota. A request that would exceed it is rejected and raises the NOSPACE alarm. While the
//! alarm is active, requests that grow the store are rejected; deletes and compactions still work.
//! Members differ in size and may differ in quota, so each also checks after puts that entered at another
//! member.

use crate::{Error, database::Database, log_client::LogClient};
use oxetcd_api::etcdserverpb::{
    AlarmRequest, AlarmType, InternalRaftRequest, PutRequest, RequestOp, TxnRequest,
    alarm_request::AlarmAction, request_op::Request,
};
use oxetcd_metrics::{Metrics, Refused};
use std::time::Duration;

/// The estimated size of a lease, in bytes.
pub(crate) const LEASE_BYTES: u64 = 64;
/// The estimated overhead of a record, beyond its key and value.
const KEY_OVERHEAD_BYTES: u64 = 256;
/// The part of the quota that must be free after NOSPACE: with less, the next few writes would raise the
/// alarm again.
const FREE_PART: u64 = 20;
/// How often a member compares its size with its quota.
const MONITOR_INTERVAL: Duration = Duration::from_millis(500);

/// An upper bound on the bytes that a put adds to the store.
pub(crate) fn of_put(put: &PutRequest) -> u64 {
    KEY_OVERHEAD_BYTES + (put.key.len() + put.value.len()) as u64
}

/// An upper bound on the bytes that a transaction adds: the cost of its larger branch.
pub(crate) fn of_txn(txn: &TxnRequest) -> u64 {
    let branch = |ops: &[RequestOp]| -> u64 {
        let cost = |op: &RequestOp| match &op.request {
            Some(Request::RequestPut(put)) => of_put(put),
            Some(Request::RequestTxn(txn)) => of_txn(txn),
            _ => 0,
        };
        ops.iter().map(cost).sum()
    };
    branch(&txn.success).max(branch(&txn.failure))
}

/// Checks that `cost_bytes` more fit in the quota. Raises the alarm before rejecting.
///
/// # Errors
/// If the quota would be exceeded.
pub(crate) async fn check(
    database: &Database,
    log: &LogClient,
    metrics: &Metrics,
    cost_bytes: u64,
) -> Result<(), Error> {
    let Some(quota) = database.policy().quota_bytes else { return Ok(()) };
    if cost_bytes == 0 || database.size().in_use_bytes + cost_bytes < quota {
        return Ok(());
    }
    if !database.machine().alarms().no_space() {
        // Boxed to keep the future of every write small.
        Box::pin(raise(log)).await;
    }
    metrics.queues.refuse(Refused::Quota);
    Err(Error::NoSpace)
}

/// Warns if the disk would be full before the quota is. NOSPACE only refuses puts, while a full disk stops
/// the member.
pub(crate) fn warn_if_beyond_disk(database: &Database) {
    let Some(quota_bytes) = database.policy().quota_bytes else { return };
    let engine = database.machine().buffer().engine().name();
    // On `memory`, it is the write-ahead log that fills the disk, whatever the quota.
    let Some(free_bytes) = database.free_disk_bytes().filter(|_| engine != "memory") else { return };
    let database_bytes = database.size().total_bytes;
    let reserve_bytes = oxetcd_datadir::reserve_bytes(engine, quota_bytes);
    if quota_bytes > database_bytes.saturating_add(free_bytes).saturating_sub(reserve_bytes) {
        tracing::warn!(
            quota_bytes,
            database_bytes,
            free_bytes,
            reserve_bytes,
            "the disk will be full before the quota is reached, which stops the member: lower --quota-backend-bytes, or enlarge the disk"
        );
    }
}

fn is_exceeded(database: &Database, in_use_bytes: u64) -> bool {
    database.policy().quota_bytes.is_some_and(|quota_bytes| in_use_bytes >= quota_bytes)
}

/// Raises the alarm whenever applied puts leave this member over its quota. Without puts it does not, so that
/// an alarm that was disarmed stays so, as in etcd.
pub(crate) async fn monitor(database: &Database, log: &LogClient) {
    let put_bytes = || database.machine().store().put_bytes();
    // The count at the last two checks: the size shows a put only after the next commit.
    let mut earlier = [put_bytes(); 2];
    loop {
        tokio::time::sleep(MONITOR_INTERVAL).await;
        let now = put_bytes();
        let has_grown = now != earlier[0];
        earlier = [earlier[1], now];
        if database.machine().alarms().no_space() {
            earlier = [now; 2];
        } else if has_grown && stays_full(database, log).await {
            raise(log).await;
        }
    }
}

/// Whether this member is over its quota even when it has caught up and finished its compactions.
/// Its size until then says nothing: it replays puts faster than it compacts them.
async fn stays_full(database: &Database, log: &LogClient) -> bool {
    if !is_exceeded(database, database.size().in_use_bytes) {
        return false;
    }
    let compacted = || database.machine().store().compacted();
    let mut previous_bytes = u64::MAX;
    loop {
        while log.read_barrier().await.is_err() {
            tokio::time::sleep(MONITOR_INTERVAL).await;
        }
        let revision = compacted();
        if database.compaction_finished(revision).await.is_err() {
            return false;
        }
        let bytes = database.size().in_use_bytes;
        let is_full = is_exceeded(database, bytes);
        // A compaction that has arrived meanwhile gets its turn, as long as compactions gain on the puts.
        if !is_full || compacted() == revision || bytes >= previous_bytes {
            return is_full && !database.machine().alarms().no_space();
        }
        previous_bytes = bytes;
    }
}

/// Whether a member that was full may take writes again.
pub(crate) fn has_room(in_use_bytes: u64, quota_bytes: u64) -> bool {
    in_use_bytes < quota_bytes - quota_bytes / FREE_PART
}

/// Defragments if the member still has no room in its quota. A compaction that deletes scattered records
/// leaves their pages in use.
pub(crate) fn defragment_if_still_full(database: &Database, quota_bytes: u64) {
    let in_use_bytes = database.size().in_use_bytes;
    if has_room(in_use_bytes, quota_bytes) {
        return;
    }
    if let Some((free_bytes, needed_bytes)) = super::disk_shortage(database) {
        return tracing::warn!(
            free_bytes,
            needed_bytes,
            "still out of quota after a compaction, and the disk is too full for an automatic defragmentation"
        );
    }
    tracing::info!(in_use_bytes, "still out of quota after a compaction");
    // A failure is logged, and the alarm stays.
    let _ = database.defragment();
}

/// Raises the NOSPACE alarm for this member.
async fn raise(log: &LogClient) {
    let alarm = AlarmRequest {
        member_id: log.member_id().get(),
        action: AlarmAction::Activate as i32,
        alarm: AlarmType::Nospace as i32,
    };
    let request = InternalRaftRequest { alarm: Some(alarm), ..Default::default() };
    let raised = match log.submit(request) {
        // Without a leader that may take long; the refusal does not depend on it.
        Ok(proposal) => match tokio::time::timeout(log.limits().request_timeout, proposal).await {
            Ok(answer) => answer.map(drop),
            Err(_) => Err(Error::Timeout),
        },
        Err(refused) => Err(refused),
    };
    if let Err(error) = raised {
        tracing::warn!(%error, "failed to raise the NOSPACE alarm");
    }
}

#[cfg(test)]
mod tests {
    use super::has_room;

    #[test]
    fn a_twentieth_of_the_quota_must_be_free() {
        assert!(has_room(949, 1000) && !has_room(950, 1000) && !has_room(2000, 1000));
        assert!(has_room(0, 1) && !has_room(0, 0));
    }
}
