//! Multi-version key-value store: revisions, key index, transactions, compaction, hashes.
//!
//! # The caller commits
//!
//! The store starts no thread. A write is readable at once, but reaches the engine only with
//! [`Buffer::commit`](oxetcd_storage::Buffer::commit); what is not committed is lost after reopening. Commit after each
//! write, or periodically if you have a log to replay. Compactions are yours to run, too: [`Compaction::run_batch`].
//!
//! ```
//! use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
//! use oxetcd_mvcc::{NoLeases, Store};
//! use oxetcd_storage::{Buffer, Durability, Memory};
//! use std::sync::Arc;
//!
//! let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
//! let (store, _interrupted_compaction) = Store::open(buffer.clone(), &mut |_key, _lease| {})?;
//! for value in ["hello", "goodbye"] {
//!     store.apply_put(&buffer.begin(), &PutRequest::new("greeting", value), &mut NoLeases)?;
//! }
//! buffer.commit(Durability::Synced)?;
//!
//! let now = store.range(&RangeRequest::key("greeting"))?.to_message()?;
//! assert_eq!((&now.kvs[0].value[..], now.kvs[0].mod_revision), (&b"goodbye"[..], 3));
//! let before = store.range(&RangeRequest { revision: 2, ..RangeRequest::key("greeting") })?.to_message()?;
//! assert_eq!(before.kvs[0].value, "hello");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `oxetcd-db` does both for you, and adds watches and leases. The feature `contract` has the reference model, and test
//! suites for your engine or your own store.
//!
//! # The model
//!
//! The store is a log of changes and an index over it. Every transaction that changes something gets the next
//! *revision*; each change in it makes one *record*, kept in the table `key` under its revision (`main` is the
//! transaction, `sub` numbers the changes inside). A put's record is the encoded `mvccpb.KeyValue`; a
//! deletion's is a *tombstone* that names the key. Records are never changed:
//!
//! ```text
//!   revision  record                      index
//!   2.0       a = 1                       a -> 2.0, 4.0, 5.0 (tombstone)
//!   3.0       b = 1                       b -> 3.0, 4.1
//!   4.0       a = 2
//!   4.1       b = 2                       at revision 3:  a = 1, b = 1
//!   5.0       tombstone of a              at revision 5:  b = 2
//! ```
//!
//! The index lives in memory and is rebuilt from the records when a store is opened. Of each version it knows
//! the revision, `create_revision`, `version`, the record's length and whether there is a lease; so counts, filters,
//! most orders, conditions and the size of a response need no record at all, and a keys-only range only those with a lease.
//!
//! *Compaction* at a revision removes what is no longer visible at that revision: superseded puts, tombstones and
//! deleted keys. The revision itself and all later ones stay readable.
//!
//! # Concurrency
//!
//! There is one writer at a time: the holder of the write buffer's step. Its changes enter the index and the buffer
//! immediately, and become visible together when the transaction ends and the current revision advances, because
//! readers ignore versions above their revision. Any number of readers run concurrently. A range reader holds the index
//! lock for one leaf at a time and pins its revision, which delays the removal of records (not the scheduling of a
//! compaction). A compaction runs in small batches. No thread blocks another for longer than a few keys take.
//!
//! # Large reads
//!
//! A read can be given a [`Budget`] ([`Store::try_range`]), or a function that it calls between batches
//! ([`Store::range_with_pauses`]). [`Store::open_range`] returns a response part by part, and [`Store::defer_ranges`] takes
//! the reads out of a transaction that writes.
//!
//! # Where to start
//!
//! [`Store`] is the entry point: reads ([`Store::range`], [`Store::read_txn`], [`Store::range_stream`]), requests of
//! the log ([`Store::apply_put`] and so on), [`Store::compact`], [`Store::hash_kv`], and history for watchers
//! ([`Store::events`]). [`check`] says which requests are invalid whatever is stored.
//!
//! In the source, each module adds the methods of `Store` for its job, and imports only from rows above its own:
//!
//! | Module | Job |
//! |---|---|
//! | `error`, `lease`, `work` | errors, the interface to leases, and the budget of a read |
//! | `index` | the key index in memory |
//! | `record` | the encoding of records, and reading them from the engine |
//! | `store` | the handle, and the state that its clones share |
//! | `range` | range requests: filters, sorts, and responses in parts |
//! | `check`, `txn` | validation of requests; puts, deletions and transactions |
//! | `events`, `hash` | past events for watchers; hashes for corruption checks |
//! | `compaction` | removal of superseded versions |
//! | `open` | rebuilding the index from the records |
//! | `index_cache` | saving the index, and opening a store from the saved copy |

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
