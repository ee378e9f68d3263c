//! Orders the clients of a semaphore by fair queueing, with each one's last hold time as the cost of its next.
//!
//! A waiter's tag is the virtual time plus its cost. That time runs at half the speed of an equal share. So a hold of less
//! than half the others' length goes before all of them, while equal holds take turns.

use std::{collections::HashMap, hash::Hash, time::Duration};

/// The cost of an unknown client: behind those with short holds, ahead of those with long ones.
const FIRST_HOLD: Duration = Duration::from_millis(50);
/// At least this many recent clients are remembered, and at most twice as many.
const CLIENTS: usize = 4096;

/// See the module's header. Reads no clock.
pub(super) struct HoldTimes<C> {
    recent: HashMap<C, Duration>,
    older: HashMap<C, Duration>,
    virtual_time: Duration,
}

impl<C: Copy + Eq + Hash> HoldTimes<C> {
    pub(super) fn new() -> Self {
        HoldTimes { recent: HashMap::new(), older: HashMap::new(), virtual_time: Duration::ZERO }
    }

    /// How long `client` will probably hold its next permit.
    pub(super) fn expected(&self, client: C) -> Duration {
        self.recent.get(&client).or_else(|| self.older.get(&client)).copied().unwrap_or(FIRST_HOLD)
    }

    /// The tag of `client` if it joins the queue now. The lowest is served first.
    pub(super) fn tag(&self, client: C) -> Duration {
        self.virtual_time + self.expected(client)
    }

    /// Records a hold that has ended while `waiting` clients were queued.
    pub(super) fn record(&mut self, client: C, held: Duration, waiting: usize) {
        self.virtual_time += held / u32::try_from(2 * waiting.max(1)).unwrap_or(u32::MAX);
        if self.recent.len() == CLIENTS {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(client, held);
    }
}
