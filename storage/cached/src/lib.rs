//! An engine whose records stay in a shared database, behind a cache of a set size.

mod store;

pub use store::{Fence, Fetched, Flush, Listed, Progress, Reader, Record, RecordStore, Status, Stored};
