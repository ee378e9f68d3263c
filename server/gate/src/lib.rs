//! The integrity gate decides whether a member may take part in its cluster after a disk was wiped, rolled
//! back, restored, copied or damaged. That disk may be the member's own or a peer's. The crate does no I/O
//! and reads no clock.
//!
//! Raft assumes that no disk forgets or changes anything. When that is untrue, the gate protects both sides:
//! a member with lost or wrong data must not vote or serve, and a majority that has lost data must not
//! overwrite the member that still has it.
//!
//! * A `Refusal` is a reason to stay out of the cluster. It is `Stored` on disk, because a supervisor
//!   restarts a member that exits.
//! * `boot` decides before raft runs, from the stored refusals and from what the peers remember.
//! * `restore` lets the members of a restored cluster agree on their revision, also before raft runs.
//! * The `Gate` decides while raft runs. It holds back raft messages, compares the members' data through the
//!   trait `Host`, and acts on the voters' `Verdict`.
//!
//! In the repository, start with the annotated traces in `server/gate/tests/traces`. `docs/design/gate.md`
//! has the safety argument, and `server/gate/tests/gate/simulation` is a complete host on real raft replicas.

pub mod boot;
mod comparison;
mod gate;
mod held;
mod history;
mod host;
mod refusal;
pub mod restore;
mod start;
mod verdict;

pub use comparison::collect;
pub use gate::{Gate, Settings};
pub use held::{Admission, HeldMessages, Role, Sender};
pub use host::{
    CURRENT, Host, NO_RECORDS, NoSample, OwnHash, Peer, Position, REVISION_TIMEOUTS, Rank, Sample, Wait,
};
pub use refusal::{Refusal, Stored, Subject};
pub use start::StartCheck;
pub use verdict::{Stop, Verdict};
