#![doc = include_str!("../README.md")]

mod audit;
mod cache;
mod census;
#[cfg(feature = "contract")]
pub mod contract;
mod database;
mod engine;
mod error;
mod format;
mod history;
mod leader;
mod local;
#[cfg(feature = "contract")]
pub mod memory;
mod open;
mod options;
mod read;
mod removed;
mod restore;
mod shared;
mod store;
mod usage;
mod view;
mod worker;

pub use engine::CachedEngine;
pub use error::Error;
pub use options::Options;
pub use restore::Restore;
pub use store::{Fence, Fetched, Flush, Listed, Progress, Reader, Record, RecordStore, Status, Stored};
