//! The store handle, shared between one writer and many readers.

pub(crate) mod bump;
pub(crate) mod pins;
pub(crate) mod recent_hashes;
pub(crate) mod shared;

use self::shared::Shared;
use crate::{Error, KeyValueHash, Pin, Result};
use oxetcd_storage::Buffer;
use std::sync::{Arc, atomic::Ordering};

/// A multi-version key-value store over a write buffer. Clones are handles to the same store.
///
/// Any thread may read. Writes come from one thread at a time: the holder of the buffer's
/// [`Step`](oxetcd_storage::Step). They are lost with the store unless the caller runs [`Buffer::commit`].
///
/// # Examples
/// ```
/// use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
/// use oxetcd_mvcc::{NoLeases, Store};
/// use oxetcd_storage::{Buffer, Memory};
/// use std::sync::Arc;
///
/// let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
/// let (store, _interrupted_compaction) = Store::open(buffer.clone(), &mut |_key, _lease| {})?;
/// store.apply_put(&buffer.begin(), &PutRequest::new("jobs/1", "queued"), &mut NoLeases)?;
///
/// assert_eq!(store.revision(), 2); // An empty store is at revision 1.
/// let jobs = store.range(&RangeRequest::prefix("jobs/"))?.to_message()?;
/// assert_eq!(jobs.kvs[0].value, "queued");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
}

impl Store {
    /// The underlying write buffer.
    pub fn buffer(&self) -> &Arc<Buffer> {
        &self.shared.buffer
    }

    /// Revision of the last finished transaction that changed something; 1 for a store never written.
    pub fn revision(&self) -> i64 {
        self.shared.current()
    }

    /// Revision of the last compaction, -1 before the first. It can still be read; none below can.
    pub fn compacted(&self) -> i64 {
        self.shared.pins.compacted()
    }

    /// Sets how many bytes of short, scattered records a large read fetches in one pass over the engine:
    /// 16 MiB by default, and at least 1 MiB. Sorting them takes up to as much again. Records above 1 KiB get
    /// less, in inverse proportion to their length, but 256 records or 4 MiB if `bytes` allows that.
    #[doc(hidden)]
    pub fn set_part_bytes(&self, bytes: usize) {
        self.shared.set_part_bytes(bytes.max(crate::record::part::SMALL_BYTES));
    }

    /// Number of live keys.
    pub fn live_keys(&self) -> i64 {
        self.shared.index.live()
    }

    /// Bytes of the keys and values that were put since the store was opened.
    #[doc(hidden)]
    pub fn put_bytes(&self) -> u64 {
        self.shared.put_bytes.load(Ordering::Relaxed)
    }

    /// Bytes of the current record of `key`; 0 if there is none. Reads only the index.
    #[doc(hidden)]
    pub fn record_len(&self, key: &[u8]) -> usize {
        self.record_len_at(key, self.revision())
    }

    pub(crate) fn record_len_at(&self, key: &[u8], revision: i64) -> usize {
        self.shared.index.get(key, revision).map_or(0, |found| found.len as usize)
    }

    /// Keeps `revision` readable until the pin is dropped.
    ///
    /// # Errors
    /// [`Error::Compacted`] and [`Error::FutureRevision`] for a revision out of range.
    pub fn pin(&self, revision: i64) -> Result<Pin> {
        if revision > self.revision() {
            return Err(Error::FutureRevision);
        }
        self.shared.pins.pin(revision).ok_or(Error::Compacted)
    }

    /// Hashes of the last compactions, oldest first; see [`Store::hash_kv`].
    pub fn compaction_hashes(&self) -> Vec<KeyValueHash> {
        self.shared.hashes.all()
    }
}
