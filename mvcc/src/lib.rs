#![doc = include_str!("../README.md")]

// Each module adds the methods of `Store` for its job, and imports only from rows above its own:
//
// | Module | Job |
// |---|---|
// | `error`, `lease`, `work` | errors, the interface to leases, and the budget of a read |
// | `index` | the key index in memory |
// | `record` | the encoding of records, and reading them from the engine |
// | `store` | the handle, and the state that its clones share |
// | `range` | range requests: filters, sorts, and responses in parts |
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
mod lease;
mod open;
mod range;
mod record;
mod store;
mod txn;
mod work;

pub use compaction::{Compaction, Progress};
pub use error::{Error, Result};
pub use events::HistoryLimit;
pub use lease::{LeaseBinding, NoLeases};
pub use range::RangeResult;
pub use range::reader::RangeReader;
pub use range::stream::{PageEnd, RangePage, RangeStream};
pub use record::encoded::EncodedKvs;
pub use store::Store;
pub use store::pins::Pin;
pub use store::recent_hashes::KeyValueHash;
pub use txn::Ranges;
pub use txn::deferred::DeferredRanges;
pub use txn::read_only::TxnReader;
pub use txn::write::WriteTxn;
pub use work::Budget;

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{
        compaction::marks::finished_compaction,
        events::previous::PreviousReader,
        open::load::IndexBuilder,
        range::{options::needs_sort, sort::size::SortSize, stream::UnpinnedRange},
        store::recent_hashes::HashPair,
        txn::prefetch::Prefetch,
    };

    /// The file from which a store can load its key index.
    pub mod index_cache {
        pub use crate::index_cache::*;
    }
}
