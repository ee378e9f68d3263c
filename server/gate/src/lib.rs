#![doc = include_str!("../README.md")]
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
pub use host::{
    CURRENT, Host, NO_RECORDS, NoSample, OwnHash, Peer, Position, REVISION_TIMEOUTS, Rank, Sample, Wait,
};
pub use order::collect;
pub use refusal::{Refusal, Stored, Subject};
pub use start::StartCheck;
pub use verdict::{Stop, Verdict};
