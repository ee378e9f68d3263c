#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod attached;
mod book;
#[cfg(feature = "storage")]
mod buffered;
#[cfg(feature = "contract")]
pub mod contract;
mod error;
mod expiry;
mod lease;
mod nodes;
mod schedule;
mod snapshot;
mod store;
mod table;

pub use book::{LeaseBook, LeaseConfig, TimeToLive};
pub use error::LeaseError;
pub use expiry::Renewal;
pub use snapshot::{LeaseKeys, LeaseSnapshot};
pub use store::{LeaseStore, NoStore, StoredLease};

/// The longest TTL that can be granted, in seconds.
pub const MAX_TTL_S: i64 = 9_000_000_000;
