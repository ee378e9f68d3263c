//! Admission control: who waits when a member runs short of something. This is a part of `oxetcd-server`, which is the crate to embed.
//!
//! 1. **Nobody waits unless a resource is exhausted.** There are two: the [`Memory`] that requests and responses hold, and the
//!    [`Threads`] for long reads. Nothing is paced, and another client's presence changes nothing. A call that is alone always
//!    gets through. The log makes nobody wait: it refuses writes while too many are unapplied, as etcd's does.
//! 2. **Those who wait are served in turn.** Each resource is a [`Pool`], whose waiters stand in a [`FairQueue`]. It gives
//!    clients equal bytes or equal time, however many calls each has queued.
//! 3. **A call is ended only as a last resort**: a waiting call cannot be served without its memory, and its client has not moved it
//!    for ten seconds ([`Memory::close_stalled`]). Its connection stays if that is otherwise in use.
//! 4. **A response that has begun is finished.** It may [wait](Account::wait) for the memory of its next part, but is not refused.
//!
//! # Memory
//! Each call has an [`Account`], and each buffer of some size a [`Reservation`]. Watch streams have a separate part with the same rules.
//!
//! * A buffer that is yet to be filled is [reserved](Account::reserve). That waits while the memory is exhausted, and fails if the
//!   waiting calls hold too much themselves.
//! * A buffer that exists already is [charged](Account::charge), which may overdraw the memory. Reservations then wait longer.
//! * A small reservation that does not fit comes out of its connection's own allowance. So small calls wait neither for other
//!   connections nor for large calls. One of medium size comes out of a common reserve. Lease renewals reserve nothing.
//!
//! This cannot deadlock as long as a call that waits holds only memory that its client can free by reading. Every reservation then
//! ends by the member's own work, by its client's progress, or with its call.
//!
//! # Threads
//! A long read needs one of as many threads as there are cores. While others wait, it gives the thread up every few milliseconds
//! and queues again, so another client's read does not wait for its end. Reads of a few uncached records have [`Threads`] of their own.

mod memory;
mod pool;
mod queue;
mod threads;

#[doc(hidden)]
pub use memory::{Account, Exhausted, Memory, Reservation, Shortage};
#[doc(hidden)]
pub use pool::{Permit, Pool};
#[doc(hidden)]
pub use queue::{ClientId, FairQueue, Ticket};
#[doc(hidden)]
pub use threads::{Threads, Turn};
