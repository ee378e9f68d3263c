//! Messages between watch handles and the task that serves their stream.

use super::{Shared, queue};
use crate::Error;
use oxetcd_api::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use tokio::sync::watch;

/// The streams that watches of a client share.
pub(crate) type SharedStreams = Shared<Command>;

/// What handles ask of the task.
#[derive(Debug)]
pub(crate) enum Command {
    Create {
        key: u64,
        request: Box<WatchCreateRequest>,
        sender: queue::Sender,
        teller: watch::Sender<Confirmation>,
    },
    Cancel {
        key: u64,
    },
    /// The reader of a watch that was paused has caught up.
    Resume {
        key: u64,
    },
    Progress,
}

/// What a member has said to a request for a watch; `None` before that.
pub(crate) type Confirmation = Option<Result<ResponseHeader, Error>>;
