#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod budget;
mod catch_up;
mod chunk;
#[cfg(feature = "contract")]
pub mod contract;
mod frame;
mod gap;
mod history;
mod hub;
mod index;
mod matcher;
mod memory;
mod parts;
mod queue;
mod reply;
mod resumption;
mod round;
mod selection;
mod sink;
mod state;
mod stream;
mod tree;
mod watcher;

pub use chunk::EventSet;
pub use frame::{Frame, FrameWriter, Frames, Header};
pub use history::{History, HistoryError, ReadLimit};
pub use hub::{CatchUp, Hub, Stats};
pub use memory::MemoryHistory;
pub use parts::Parts;
pub use queue::{QueueLimit, ReplyQueue};
pub use reply::{ReplyBody, WatchReply};
pub use sink::{Sink, SinkError};
pub use stream::Stream;

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{chunk::MissingPrevious, resumption::Resumption, stream::progress_period};
}
