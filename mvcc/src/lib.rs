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
#[doc(hidden)]
pub mod index_cache;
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
#[doc(hidden)]
pub use events::previous::PreviousReader;
pub use lease::{LeaseBinding, NoLeases};
#[doc(hidden)]
pub use open::unordered::IndexBuilder;
pub use range::RangeResult;
pub use range::reader::RangeReader;
#[doc(hidden)]
pub use range::sort::size::SortSize;
pub use range::stream::{PageEnd, RangePage, RangeStream};
#[doc(hidden)]
pub use range::unpinned::UnpinnedRange;
pub use record::encoded::EncodedKvs;
pub use store::Store;
pub use store::pins::Pin;
pub use store::recent_hashes::{HashPair, KeyValueHash};
pub use txn::Ranges;
pub use txn::deferred::DeferredRanges;
pub use txn::prefetch::Prefetch;
pub use txn::read_only::TxnReader;
pub use txn::write::WriteTxn;
pub use work::Budget;
