//! Messages between lease holders and the task that renews their leases.

use super::Shared;
use oxetcd_api::{LeaseId, etcdserverpb::LeaseKeepAliveResponse};
use std::sync::{Arc, atomic::AtomicBool};
use tokio::{sync::mpsc, time::Instant};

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
