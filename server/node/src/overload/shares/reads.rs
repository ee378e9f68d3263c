//! The share of reads.
//!
//! A client's share is a quarter of a core, as a leaky bucket. Beyond it, its reads run a few at a time, and let the
//! other tasks go first after every slice.

use super::{Account, ClientId, HEAVY_FOR, Shares};
use std::{sync::Arc, time::Duration};
use tokio::sync::Semaphore;

/// The cost of a read without its execution.
const READ_COST: Duration = Duration::from_micros(10);
/// The bucket of reads drains at this fraction of the clock's rate.
const READ_SHARE_DIVISOR: u32 = 4;
const READ_BURST: Duration = Duration::from_millis(2);
const MAX_READ_DEBT: Duration = Duration::from_millis(10);
/// A heavy client's reads run for this long between two yields.
const READ_SLICE: Duration = Duration::from_micros(200);

impl Shares {
    /// Counts a read, and returns the semaphore that it must pass if its client is heavy.
    pub(in crate::overload) fn begin_read(
        &mut self,
        client: ClientId,
        now: Duration,
    ) -> Option<Arc<Semaphore>> {
        let (is_contended, lanes) = (self.is_contended(Some(client), now), self.read_lanes);
        let account = self.account(client, now);
        let is_over = account.reads_paid_at > now + READ_BURST * READ_SHARE_DIVISOR;
        account.spend(READ_COST, now);
        if is_over {
            account.heavy_until = now + HEAVY_FOR;
        }
        let lane = (is_over && is_contended)
            .then(|| account.lane.get_or_insert_with(|| Arc::new(Semaphore::new(lanes))).clone());
        let is_heavy = now < account.heavy_until;
        self.classify(client, is_heavy, now);
        lane
    }

    /// A read has occupied a worker for `took`.
    pub(in crate::overload) fn end_read(&mut self, client: ClientId, took: Duration, now: Duration) {
        let account = self.account(client, now);
        account.spend(took, now);
        account.unyielded += took;
    }

    /// Whether a read that has passed its semaphore must let the other tasks go first.
    pub(in crate::overload) fn must_yield(&mut self, client: ClientId, now: Duration) -> bool {
        let account = self.account(client, now);
        account.unyielded += READ_COST;
        let is_due = account.unyielded >= READ_SLICE;
        if is_due {
            account.unyielded = Duration::ZERO;
        }
        is_due
    }
}

impl Account {
    fn spend(&mut self, time: Duration, now: Duration) {
        let paid_at = self.reads_paid_at.max(now) + time * READ_SHARE_DIVISOR;
        self.reads_paid_at = paid_at.min(now + MAX_READ_DEBT * READ_SHARE_DIVISOR);
    }
}
