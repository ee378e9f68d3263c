//! The steps of a sequence.

use super::call::{Call, json};
use prost_reflect::DynamicMessage;
use std::fmt;

/// One action, performed on both servers.
#[derive(Clone)]
pub(super) enum Step {
    /// A call by this user.
    Call(Option<&'static str>, Box<Call>),
    /// A new watch: a `WatchCreateRequest`.
    Watch(Box<DynamicMessage>),
    /// The end of the watch with this id.
    CancelWatch(i64),
    /// Stop, by SIGKILL or SIGTERM, and start on the same data.
    Restart { kill: bool },
    /// Wait until all watches have caught up, and compare.
    CompareWatches,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Call(None, call) => write!(f, "{call}"),
            Step::Call(Some(user), call) => write!(f, "as {user}: {call}"),
            Step::Watch(create) => write!(f, "watch {}", json(create)),
            Step::CancelWatch(id) => write!(f, "cancel watch {id}"),
            Step::Restart { kill: true } => f.write_str("kill -9, start"),
            Step::Restart { kill: false } => f.write_str("stop, start"),
            Step::CompareWatches => f.write_str("compare watches"),
        }
    }
}
