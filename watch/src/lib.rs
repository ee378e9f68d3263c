//! The watch hub: committed events fanned out to watchers, synced and catching up.
//!
//! ```
//! use oxetcd_api::etcdserverpb::WatchCreateRequest;
//! use oxetcd_watch::{CatchUp, Hub, MemoryHistory, ReplyQueue};
//! use std::sync::Arc;
//!
//! let history = Arc::new(MemoryHistory::new()); // Or your own `History`.
//! let hub = Hub::new(history.clone(), || {});
//! hub.publish([history.put("jobs/1", "queued")]); // Revision 2: an empty history is at 1.
//!
//! let replies = Arc::new(ReplyQueue::new(Default::default()));
//! let stream = hub.open(replies.clone());
//! stream.create_watcher(&WatchCreateRequest { start_revision: 2, ..WatchCreateRequest::prefix("jobs/") });
//! while hub.catch_up(1) == CatchUp::More {} // The past comes from the history.
//! hub.publish([history.put("other", "ignored"), history.put("jobs/1", "done")]);
//!
//! let mut taken = Vec::new();
//! replies.take(usize::MAX, &mut taken);
//! stream.drained();
//! let mut values = Vec::new();
//! for (event, _previous) in taken.iter().filter_map(|reply| reply.events()).flat_map(|events| events.iter()) {
//!     values.push(event.key_value()?.value);
//! }
//! assert_eq!(values, ["queued", "done"]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! For watches over a store that is ready to use, see `oxetcd-db`. The feature `contract` tests your own [`History`].
//!
//! # Callers
//! A watcher requests the events of a [`KeyRange`](oxetcd_api::KeyRange) from some revision on, and gets each exactly
//! once, in order, however slowly it reads. The hub has three kinds of callers:
//!
//! * **The writer** calls [`Hub::publish`] after each applied transaction. Watchers that have seen everything before it
//!   are *synced* and indexed by range; the event is pushed to the [`Sink`] of each one that matches. A full sink is
//!   never waited for: its watcher leaves the index and remembers the revision that it missed, but holds no events. So
//!   the writer pays only for matching watchers, and a lagging watcher costs no memory.
//! * **The catch-up thread** calls [`Hub::catch_up`]. Lagging watchers wait in a queue. Each round reads bounded
//!   chunks of [`History`] without the hub's lock, delivers each to all watchers that it covers, and requeues those still
//!   behind. A watcher whose sink is full is blocked until its stream calls [`drained`](Stream::drained). One that
//!   reaches the current revision returns to the index.
//! * **A stream** ([`Stream`], one per gRPC watch stream) creates and cancels watchers and requests progress.
//!
//! Every reply is pushed under the hub's single lock into its stream's FIFO sink, which guarantees the order: `created`
//! precedes the events, a progress reply follows the events that it covers, and nothing follows `canceled`. The lock is
//! never held during a read.
//!
//! [`Hub::set_memory_limit`] bounds the events that all sinks hold together. Previous values are not among them:
//! a stream reads those with [`WatchReply::into_parts`], about 1 MiB at a time.
//!
//! The crate does no I/O, starts no thread and reads no clock. [`WatchReply::into_frames`] produces the wire format:
//! events are encoded once for all watchers, and their bytes are copied into each message.

mod budget;
mod catch_up;
mod chunk;
mod cohort;
#[cfg(feature = "contract")]
pub mod contract;
mod deprecated;
mod frame;
mod history;
mod hub;
mod index;
mod memory;
mod parts;
mod progress;
mod publish;
mod queue;
mod reply;
mod resumption;
mod sink;
mod sorter;
mod state;
mod stream;
mod tree;
mod watcher;
mod writer;

pub use chunk::EventSet;
#[doc(hidden)]
pub use chunk::MissingPrevious;
pub use frame::{Frame, Frames, Header};
pub use history::{History, HistoryError, ReadLimit};
pub use hub::{CatchUp, Hub, Stats};
pub use memory::MemoryHistory;
pub use parts::Parts;
pub use queue::{QueueLimit, ReplyQueue};
pub use reply::{ReplyBody, WatchReply};
#[doc(hidden)]
pub use resumption::Resumption;
pub use sink::{Sink, SinkError};
pub use stream::{Stream, progress_period};
pub use writer::FrameWriter;
