#![doc = include_str!("../README.md")]

mod counts;
mod machine;
mod member;
mod oracle;
mod plan;
mod random;
mod release;
mod replicated;
mod simulation;
mod twins;
mod world;

pub use counts::{Counts, Seen};
pub use machine::{Check, Command, Context, Machine};
pub use oxetcd_consensus::Replicated;
pub use random::{Random, mix, mix_bytes};
pub use simulation::{Outcome, Simulation, Violation};
