#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

// Each module adds the methods of `Store` for its job, and imports only from rows above its own:
//
// | Module | Job |
// |---|---|
// | `error`, `work` | errors; the budget and the pauses of a read |
// | `index` | the key index in memory |
// | `record` | the encoding of records, and reading them from the engine |
// | `store` | the handle and its model: revisions, pins, and the state that its clones share |
// | `range` | range requests, and the incremental reader |
// | `check`, `txn` | validation of requests; puts, deletions and transactions |
// | `events`, `hash` | past events for watchers; hashes for corruption checks |
// | `compaction` | removal of superseded versions |
// | `open` | rebuilding the index from the records |
// | `index_cache` | saving the index, and opening a store from the saved copy |

pub mod check;
mod compaction;
#[cfg(feature = "contract")]
pub mod contract;
mod error;
mod events;
mod hash;
mod index;
mod index_cache;
mod open;
mod range;
mod record;
mod sizes;
mod store;
mod txn;
mod work;

pub use compaction::{Compaction, Progress};
pub use error::{Error, Result};
pub use events::HistoryLimit;
pub use range::RangeResult;
pub use range::reader::{PageEnd, RangePage, RangeReader};
pub use record::encoded::EncodedKvs;
pub use store::recent_hashes::KeyValueHash;
pub use store::{Pin, Store};
pub use txn::deferred::DeferredRanges;
pub use txn::write::{LeaseBinding, NoLeases, WriteTxn};
pub use txn::{Ranges, TxnReader};
pub use work::{Budget, Work};

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{
        compaction::marks::finished_compaction,
        events::previous::PreviousReader,
        open::load::IndexBuilder,
        range::{needs_sort, sort::SortSize},
        store::recent_hashes::HashPair,
        txn::prefetch::Prefetch,
    };

    /// The file from which a store can load its key index.
    pub mod index_cache {
        pub use crate::index_cache::*;
    }
}
