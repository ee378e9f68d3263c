//! Messages between watch handles and the task that serves their stream.

use super::{PendingWatch, Shared, queue};
use crate::Error;
use oxetcd_api::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use tokio::sync::watch;

/// The streams that watches of a client share.
pub(crate) type SharedStreams = Shared<Command>;

/// Commands from watch handles to the task.
#[derive(Debug)]
pub(crate) enum Command {
    Create {
        key: u64,
        request: Box<WatchCreateRequest>,
        sender: queue::Sender,
        outcome: watch::Sender<Confirmation>,
        pending: Option<PendingWatch>,
    },
    Cancel {
        key: u64,
    },
    /// The reader of a watch that was paused has caught up.
    Resume {
        key: u64,
    },
    /// Requests progress for the watches with these keys, or else for all.
    Progress(Option<Vec<u64>>),
}

/// The member's response to a create request; `None` until it arrives.
pub(crate) type Confirmation = Option<Result<ResponseHeader, Error>>;
