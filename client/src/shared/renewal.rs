//! Messages between lease holders and the task that renews their leases.

use super::Shared;
use oxetcd_api::{LeaseId, etcdserverpb::LeaseKeepAliveResponse};
use tokio::{sync::mpsc, time::Instant};

/// The shared tasks of a client.
pub(crate) type Renewals = Shared<Command>;

/// What holders ask of the task.
#[derive(Debug)]
pub(crate) enum Command {
    Keep { id: LeaseId, holder: u64, sender: mpsc::Sender<Confirmed>, deadline: Instant },
    Leave { id: LeaseId, holder: u64 },
}

/// A confirmed renewal.
#[derive(Clone, Debug)]
pub(crate) struct Confirmed {
    pub(crate) answer: LeaseKeepAliveResponse,
    /// Until when the lease lives at least. Counted from when the renewal was asked for: the server counts from
    /// some moment after that, so ours never ends later than its.
    pub(crate) valid_until: Instant,
}
