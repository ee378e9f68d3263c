//! Shared watch and keep-alive streams.
//!
//! A member limits the streams per connection, and each has a cost, so watches and renewals are multiplexed.
//! One task serves each stream, and exits when its last user is dropped.

mod pending;
pub(crate) mod queue;
pub(crate) mod watch;

pub(crate) use pending::{PendingWatch, PendingWatches};
pub use queue::WatchUpdate;

use crate::options::StreamKind;
use oxetcd_api::{LeaseId, etcdserverpb::LeaseKeepAliveResponse};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, atomic::AtomicBool},
};
use tokio::{
    sync::mpsc::{self, UnboundedSender, WeakUnboundedSender},
    time::Instant,
};

/// The command senders of the stream tasks, by stream settings.
pub(crate) struct Shared<Command>(Mutex<HashMap<StreamKind, WeakUnboundedSender<Command>>>);

impl<Command> Default for Shared<Command> {
    fn default() -> Self {
        Shared(Mutex::default())
    }
}

impl<Command> Shared<Command> {
    /// The command sender for this kind, if its task is running.
    pub(crate) fn get(&self, kind: &StreamKind) -> Option<UnboundedSender<Command>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(kind)?.upgrade()
    }

    /// The command sender for this kind; calls `start` if there is no task.
    pub(crate) fn find(
        &self,
        kind: StreamKind,
        start: impl FnOnce() -> UnboundedSender<Command>,
    ) -> UnboundedSender<Command> {
        let mut tasks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let found = tasks.get(&kind).and_then(WeakUnboundedSender::upgrade);
        // A closed sender means that the task's runtime has shut down.
        if let Some(commands) = found.filter(|commands| !commands.is_closed()) {
            return commands;
        }
        let commands = start();
        tasks.retain(|_, task| task.strong_count() > 0);
        tasks.insert(kind, commands.downgrade());
        commands
    }
}

// Messages between lease holders and the task that renews their leases.

/// The shared tasks of a client.
pub(crate) type Renewals = Shared<Command>;

/// Commands from holders to the task.
#[derive(Debug)]
pub(crate) enum Command {
    Keep { id: LeaseId, holder: Holder, deadline: Instant },
    Leave { id: LeaseId, holder: u64 },
}

/// The task's side of a `KeepAlive`.
#[derive(Debug)]
pub(crate) struct Holder {
    pub(crate) id: u64,
    pub(crate) sender: mpsc::Sender<Confirmed>,
    /// Set before `sender` is dropped, if a member reported that the lease does not exist.
    pub(crate) is_lease_gone: Arc<AtomicBool>,
}

/// A confirmed renewal.
#[derive(Clone, Debug)]
pub(crate) struct Confirmed {
    pub(crate) response: LeaseKeepAliveResponse,
    /// The lease is valid at least until then. Measured from when the renewal was sent; the server starts
    /// counting later, so this never exceeds its deadline.
    pub(crate) valid_until: Instant,
}
