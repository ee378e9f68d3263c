//! Admission control: a fair queue, and the memory and threads that clients wait for.
//!
//! ```
//! let memory = oxetcd_admission::Memory::new(1 << 20, |_, _| {});
//! let connection = memory.open(None, usize::MAX);
//! let response = connection.try_reserve(1 << 20).expect("the memory is free");
//! assert!(connection.try_reserve(1 << 20).is_none());
//! assert!(connection.try_reserve(1000).is_some(), "small calls pass");
//! drop(response);
//! ```
//!
//! # Rules
//! 1. **No call waits unless a resource is exhausted.** There are two resources: the `Memory` that requests
//!    and responses hold, and the `Threads` for long reads. There is no rate limit, and the mere presence of
//!    other clients slows nobody down. A call that is alone is always admitted. The raft log is not such a
//!    resource: as in etcd, it refuses writes while too many entries are unapplied, instead of making them
//!    wait.
//! 2. **Waiting calls are served fairly.** Each resource is a `Pool`, whose waiters are in a `FairQueue`. The
//!    queue gives each client an equal number of bytes or an equal amount of time, however many calls the
//!    client has queued. A client is a user with all its connections, or else one anonymous connection.
//! 3. **A call is cancelled only as a last resort.** That happens if a waiting call cannot be served without
//!    the memory that this call holds, and this call's client has made no progress for ten seconds
//!    (`Memory::close_stalled`). The connection stays open if other calls are using it.
//! 4. **A response that has begun is finished.** It may wait for the memory of its next part
//!    (`Account::wait`), but is not refused.
//!
//! # Memory
//! Each call has an `Account`, and each sizeable buffer has a `Reservation`. Watch streams have a separate
//! part of the memory, with the same rules.
//!
//! * A buffer that is yet to be filled is reserved (`Account::reserve`). That waits while the memory is
//!   exhausted, and fails if the waiting calls hold too much themselves, unless its user is within an
//!   equal share of that.
//! * A buffer that exists already is charged (`Account::charge`), which may overdraw the memory. Reservations
//!   then wait longer.
//! * A small reservation that does not fit comes out of its connection's own allowance. So small calls wait
//!   neither for other connections nor for large calls. A reservation of medium size comes out of a common
//!   reserve. Lease renewals reserve nothing.
//!
//! This cannot deadlock as long as a call that waits holds only memory that its client can free by reading.
//! Every reservation then is released eventually: when the member finishes its work, when the client reads,
//! or when the call ends.
//!
//! # Threads
//! A long read needs one of a few threads. While other reads wait, it gives the thread up every few
//! milliseconds and queues again, so another client's read does not wait until it has finished. Short reads
//! of records that are not cached use a separate set of `Threads`.

mod memory;
mod pool;
mod queue;
mod threads;

pub use memory::{Account, CallCounts, ConnectionInfo, Exhausted, Memory, Reservation, Shortage};
pub use pool::{Permit, Pool};
pub use queue::{ClientId, FairQueue, Ticket};
pub use threads::{ThreadPermit, Threads};
