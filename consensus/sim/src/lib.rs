#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

#[cfg(feature = "proptest")]
mod check;
mod counts;
mod machine;
mod member;
mod oracle;
mod plan;
mod random;
mod replicated;
mod simulation;
mod world;

#[cfg(feature = "proptest")]
pub use check::check;
pub use counts::{Counts, Seen};
pub use machine::{Check, Command, Context, Machine};
#[cfg(feature = "proptest")]
pub use oxetcd_api::testing::{Failure, proptest};
pub use oxetcd_consensus::Replicated;
pub use random::{Random, mix, mix_bytes};
pub use simulation::{Outcome, Simulation, Violation};
