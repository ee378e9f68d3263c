//! Counts and times what a batch applies, and logs entries that took too long or failed.

use crate::observe::describe;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{ResponseOp, TxnResponse, response_op::Response as Answer};
use oxetcd_machine::{ApplyError, Effects, Kind, Outcome, Response};
use oxetcd_metrics::{Metrics, Op};
use oxetcd_mvcc::Store;
use std::time::{Duration, Instant};

/// The metrics of one batch. Reads the clock once per entry.
pub(crate) struct ApplyMeter<'a> {
    metrics: &'a Metrics,
    store: &'a Store,
    /// [`Store::put_bytes`] when the batch began.
    earlier_put_bytes: u64,
    /// Entries that take longer are logged.
    warn_after: Duration,
    /// When the previous entry finished.
    last: Instant,
    /// How long it took.
    pub(crate) took: Duration,
    counted: Counted,
}

/// Counts of the operations in transactions.
#[derive(Default)]
struct Counted {
    puts: u64,
    deletes: u64,
    ranges: u64,
    txns: u64,
}

impl<'a> ApplyMeter<'a> {
    /// The meter of a batch that begins now.
    pub(crate) fn new(metrics: &'a Metrics, store: &'a Store, warn_after: Duration) -> Self {
        ApplyMeter {
            metrics,
            store,
            earlier_put_bytes: store.put_bytes(),
            warn_after,
            last: Instant::now(),
            took: Duration::ZERO,
            counted: Counted::default(),
        }
    }

    /// Records the entry that was just applied, given its encoded request and its outcome.
    pub(crate) fn note(&mut self, data: &Bytes, outcome: &Outcome, effects: &Effects) {
        // A leader's empty first entry.
        if data.is_empty() {
            return;
        }
        let now = Instant::now();
        let took = now - std::mem::replace(&mut self.last, now);
        self.took = took;
        let success = match outcome {
            Ok(_) | Err(ApplyError::Store(oxetcd_mvcc::Error::Compacted)) => true,
            // The ordinary answer to a v2 condition that does not hold, which clients poll for.
            Err(ApplyError::V2(_)) => false,
            Err(error) => {
                let request = describe::entry(data.clone());
                tracing::warn!(?took, request, error = %error, "failed to apply request");
                false
            }
        };
        self.metrics.server.applied(op(effects.kind), success, took);
        if let Some(batch) = &effects.events {
            self.metrics.prefixes.changed(&batch.events);
        }
        if took > self.warn_after {
            self.metrics.server.slow_applies.inc();
            let request = describe::entry(data.clone());
            let expected = self.warn_after;
            tracing::warn!(?took, "expected-duration" = ?expected, request, "apply request took too long");
        }
        if let Ok(response) = outcome {
            self.count(response, effects);
        }
    }

    fn count(&mut self, response: &Response, effects: &Effects) {
        let counted = &mut self.counted;
        let lease = &self.metrics.lease;
        match response {
            Response::Put(_) => counted.puts += 1,
            Response::DeleteRange(_) => counted.deletes += 1,
            Response::Range(_) => counted.ranges += 1,
            Response::Txn(txn) => {
                let before = counted.operations();
                counted.txn(txn);
                counted.txns += u64::from(counted.operations() > before + 1);
            }
            Response::LeaseGrant(grant) => {
                lease.granted.inc();
                lease.ttl.observe(grant.ttl as f64);
            }
            Response::LeaseRevoke(_) => {
                lease.revoked.inc();
                // One deletion for each key that was attached to the lease.
                let deleted = effects.events.as_ref().map_or(0, |batch| batch.events.len() as u64);
                counted.deletes += deleted;
                counted.txns += u64::from(deleted > 1);
            }
            _ => {}
        }
    }
}

/// The counters are shared with the scraping thread, so they are updated only once per batch.
impl Drop for ApplyMeter<'_> {
    fn drop(&mut self) {
        let mvcc = &self.metrics.mvcc;
        let counted = &self.counted;
        mvcc.puts.inc_by(counted.puts);
        mvcc.put_bytes.add((self.store.put_bytes() - self.earlier_put_bytes) as i64);
        mvcc.deletes.inc_by(counted.deletes);
        mvcc.ranges.inc_by(counted.ranges);
        mvcc.txns.inc_by(counted.txns);
    }
}

impl Counted {
    fn operations(&self) -> u64 {
        self.puts + self.deletes + self.ranges
    }

    fn txn(&mut self, txn: &TxnResponse) {
        for ResponseOp { response } in &txn.responses {
            match response {
                Some(Answer::ResponsePut(_)) => self.puts += 1,
                Some(Answer::ResponseDeleteRange(_)) => self.deletes += 1,
                Some(Answer::ResponseRange(_)) => self.ranges += 1,
                Some(Answer::ResponseTxn(txn)) => self.txn(txn),
                None => {}
            }
        }
    }
}

pub(super) const fn op(kind: Kind) -> Op {
    match kind {
        Kind::Put => Op::Put,
        Kind::Txn => Op::Txn,
        Kind::DeleteRange => Op::DeleteRange,
        Kind::Range => Op::Range,
        Kind::LeaseGrant => Op::LeaseGrant,
        Kind::LeaseRevoke => Op::LeaseRevoke,
        Kind::LeaseCheckpoint => Op::LeaseCheckpoint,
        Kind::Compaction => Op::Compaction,
        Kind::Alarm => Op::Alarm,
        Kind::Authenticate => Op::Authenticate,
        Kind::AuthStatus => Op::AuthStatus,
        Kind::AuthEnable => Op::AuthEnable,
        Kind::AuthDisable => Op::AuthDisable,
        Kind::AuthUserAdd => Op::AuthUserAdd,
        Kind::AuthUserDelete => Op::AuthUserDelete,
        Kind::AuthUserChangePassword => Op::AuthUserChangePassword,
        Kind::AuthUserGrantRole => Op::AuthUserGrantRole,
        Kind::AuthUserGet => Op::AuthUserGet,
        Kind::AuthUserRevokeRole => Op::AuthUserRevokeRole,
        Kind::AuthUserList => Op::AuthUserList,
        Kind::AuthRoleAdd => Op::AuthRoleAdd,
        Kind::AuthRoleGrantPermission => Op::AuthRoleGrantPermission,
        Kind::AuthRoleGet => Op::AuthRoleGet,
        Kind::AuthRoleRevokePermission => Op::AuthRoleRevokePermission,
        Kind::AuthRoleDelete => Op::AuthRoleDelete,
        Kind::AuthRoleList => Op::AuthRoleList,
        Kind::ClusterVersionSet => Op::ClusterVersionSet,
        Kind::ClusterMemberAttrSet => Op::ClusterMemberAttrSet,
        Kind::DowngradeInfoSet => Op::DowngradeInfoSet,
        Kind::DowngradeVersionTest => Op::DowngradeVersionTest,
        Kind::Other => Op::Unknown,
    }
}
