//! Keeps large messages from occupying a worker thread.
//!
//! A worker polls the sockets only when it is idle, or after dozens of tasks. New requests wait for that.

use std::{
    pin::pin,
    task::{Context, Poll},
};
use tokio::task::coop;

const LIMIT_BYTES: usize = 64 << 10;

/// The message bytes that cost one unit of tokio's cooperative budget, which has 128 units per poll.
const UNIT_BYTES: usize = 1 << 10;

/// Spends tokio's budget for a message that was received. hyper's bodies do not, so a stream could run for as
/// long as it has input.
pub(super) fn spend_budget(context: &mut Context<'_>, message_bytes: usize) {
    for _ in 0..=message_bytes / UNIT_BYTES {
        let Poll::Ready(unit) = coop::poll_proceed(context) else { break };
        unit.made_progress();
    }
}

/// Is pending once that budget is spent, until the task has yielded.
pub(super) fn poll_budget(context: &mut Context<'_>) -> Poll<()> {
    coop::poll_proceed(context).map(drop)
}

/// The bytes that a response has sent since it last yielded.
#[derive(Default)]
pub struct Burst(usize);

impl Burst {
    /// Counts sent bytes.
    pub fn add(&mut self, bytes: usize) {
        self.0 += bytes;
    }

    /// Is pending once after each burst, until the worker has polled the sockets.
    pub fn poll_yield(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.0 < LIMIT_BYTES {
            return Poll::Ready(());
        }
        self.0 = 0;
        pin!(tokio::task::yield_now()).poll(context)
    }
}
