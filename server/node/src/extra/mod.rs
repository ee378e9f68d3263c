//! The seam at which an *extra*, a feature that etcd lacks, plugs into a running member.
//!
//! The program that assembles the server creates its extras from a [`Host`](crate::Host), before the first entry is
//! applied. Their list then never changes, and the member calls them in its order.
//!
//! An extra changes replicated state only as a client does, through the log. So members with different extras
//! can share a cluster.

mod route;

pub use crate::tasks::blocking;
pub use route::{Audience, Route};

use crate::{FatalError, log::DecidedChange};
use bytes::Bytes;
use oxetcd_machine::{Effects, Machine, Outcome, meta::Applied};
use std::sync::Arc;

/// An extra of a running member. Safety depends on this order:
///
/// 1. From its creation on, the extra [observes](Extra::observe) every entry that this member applies, in log
///    order. That includes the entries that a restart replays, so it happens before [`Extra::start`].
/// 2. Entries that a snapshot replaces are never observed. [`Extra::before_snapshot`] reports such a gap.
/// 3. [`Extra::start`] follows the integrity gate's verdict on the data, and precedes the first client.
/// 4. [`Extra::stop`] follows the last entry, and precedes the end of the tasks and of the engine.
pub trait Extra: Send + Sync {
    /// Begins a batch of entries, on the apply loop's thread. Every write waits for the observer, so it must do
    /// no I/O.
    fn observe<'a>(&'a self, _machine: &'a Machine) -> Option<Box<dyn Observer + 'a>> {
        None
    }

    /// A snapshot is about to replace the state. No reader sees the new state before this returns.
    fn before_snapshot(&self) {}

    /// The member has joined its cluster. It may block, and may start tasks through the [`Host`](crate::Host).
    ///
    /// # Errors
    /// If the member must not serve.
    fn start(self: Arc<Self>) -> Result<(), FatalError> {
        Ok(())
    }

    /// The member stops in order, and has applied its last entry. It may block. A member that is killed or
    /// dropped does not call it.
    fn stop(&self) {}

    /// The extra's HTTP routes.
    fn routes(self: Arc<Self>) -> Vec<Route> {
        Vec::new()
    }

    /// The name of one more check of `/readyz`, and why it fails.
    fn readiness(&self) -> Option<(&'static str, Result<(), String>)> {
        None
    }

    /// Why the member must turn clients away now, so that they use another. Monitoring is still served.
    fn refuses_clients(&self) -> Option<&'static str> {
        None
    }
}

/// Sees one batch of entries.
pub trait Observer {
    /// Sees the request in `data` right after it was applied. `id` is that of its proposal.
    fn entry(&mut self, at: Applied, data: &Bytes, id: u64, outcome: &Outcome, effects: &Effects);

    /// Sees a membership change.
    fn change(&mut self, _at: Applied, _change: &DecidedChange) {}

    /// Ends the batch, before any of its events or responses is sent. It is not called after a fatal error.
    fn finish(self: Box<Self>) {}
}
