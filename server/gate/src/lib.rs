//! Decides whether a member may take part in its cluster. This is a part of `oxetcd-server`; it does no I/O and reads no clock.
//! `docs/design/gate.md` has worked examples and the safety argument.
//!
//! Raft assumes that no disk forgets or changes anything. The gate guards both directions of that: a member with lost or wrong data
//! must not vote or serve, and a majority that has lost data must not overwrite the member that still has them.
//!
//! * A [`Refusal`] is a reason to stay out. It is [`Stored`], because a supervisor restarts whatever exits.
//! * [`boot`] decides before raft runs, from what is stored and what the peers remember.
//! * The [`Gate`] decides while raft runs. It holds messages back, compares data through its [`Host`], and acts on the [`Verdict`].

#![doc(hidden)]

pub mod boot;
mod comparison;
mod gate;
mod held;
mod history;
mod host;
mod order;
mod refusal;
mod start;
mod verdict;

pub use gate::{Gate, Settings};
pub use held::{Admission, HeldMessages, Role, Sender};
pub use host::{CURRENT, Host, NO_RECORDS, NoSample, OwnHash, Peer, REVISION_TIMEOUTS, Rank, Sample, Wait};
pub use order::collect;
pub use refusal::{Refusal, Stored, Subject};
pub use start::StartCheck;
pub use verdict::{Stop, Verdict};
