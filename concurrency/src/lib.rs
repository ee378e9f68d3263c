#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod cache;
mod claim;
pub mod contract;
mod election;
mod error;
mod ext;
mod kv;
mod memory;
mod mutex;
mod observe;
mod ops;
mod ownership;
mod queue_key;
mod session;
#[cfg(feature = "simulation")]
pub mod simulation;
mod stm;

pub use cache::PrefixCache;
pub use election::Election;
pub use error::{Error, ErrorKind};
pub use ext::KvExt;
pub use kv::{Kv, Leases, Renewal};
pub use memory::{MemoryError, MemoryKv};
pub use mutex::Mutex;
pub use observe::{Observer, Proclamation};
pub use session::Session;
pub use stm::{Committed, Isolation, Stm, transact};

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{cache::Listing, kv::yield_now};
}
