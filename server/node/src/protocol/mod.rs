//! The decisions of a member on which its safety rests, as cores: they do no I/O and read no clock.
//!
//! Each asks for what it needs through a trait. The member's threads are one host, and `tests/sim` is
//! another, so the simulation runs the code that the server runs. This module is public only for that test.

pub mod apply;
mod entry;
pub mod leases;
pub mod snapshots;

pub use entry::{DecidedChange, Entry, Payload};
