//! HTTP/2 frames on their way between a socket and h2. Nothing here does I/O.
//!
//! Invariant: these modules reject nothing. Input that they cannot parse reaches h2 unchanged, and h2
//! responds to it.

mod authority;
mod filter;
mod frame;
mod monitor;
mod splitter;

pub use filter::Filter;
pub(crate) use monitor::{Monitor, SentError};
pub(crate) use splitter::Splitter;
