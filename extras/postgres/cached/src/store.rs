//! The part of a database that holds the records, the other tables, and the readers that still need them.
//!
//! | Table | Content |
//! |---|---|
//! | `records` | One immutable row per [`Record`], with the primary key (`main`, `sub`). It may be sharded by `main`, so no statement joins it with another table. |
//! | `state` | One row per key of the nine tables other than [`Table::Key`]. Keys can be megabytes long, so the primary key is the table and a SHA-256 of the key. |
//! | `readers` | One row per [`Reader`], by id. |
//! | `progress` | One row: [`Progress`], the term and restore token of a [`Fence`], and [`Stored::last_deleted`]. In a new database all numbers are 0 and the list is empty. |

use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_datastore::StoreError;
use oxetcd_storage::{Op, Table};
use std::time::Duration;

/// The tables of the records; see the module's header. Each call is one atomic statement or short
/// transaction.
///
/// * Calls block, and come from many threads at once, among them threads of an async runtime that is itself
///   blocked. So an implementation drives its connections on threads of its own. A call to a silent database
///   fails within seconds. A slow write must not make reads wait for its connection.
/// * A write succeeds only once it is durable, on synchronous standbys too, and visible on every shard. After
///   an error it may or may not have taken effect, and may still do so later. Every write can be repeated.
/// * A **fenced** call first runs `UPDATE progress SET term = $term WHERE term <= $term AND restore =
///   $restore`, on the further condition that the log reaches [`Fence::index`]. If that matches no row, it
///   changes nothing and returns `false`. The row stays locked until the commit, and the later statements see
///   all that was committed before the lock was granted (`READ COMMITTED`).
/// * Ids, sessions and tokens use all 64 bits, and are only compared for equality. Other numbers are below
///   2^63.
/// * Each returned [`Bytes`] has an allocation of its own, because it may be cached.
pub trait RecordStore: Send + Sync + 'static {
    /// Locks the `progress` row, which orders this call with [`RecordStore::delete_records`]. If its
    /// `restore` is 0: inserts or overwrites the reader `id` with `session` and all other fields 0. Otherwise
    /// returns `false`.
    fn register(&self, id: u64, session: u64) -> Result<bool, StoreError>;

    /// If the reader with this id and session exists, overwrites its other fields. In any case returns the
    /// progress and all readers, this change included, read in one snapshot *before the commit*: its success
    /// then proves that what was read is durable. Does not lock the `progress` row.
    fn heartbeat(&self, reader: Reader) -> Result<Status, StoreError>;

    /// The session of the reader `id`, if there is one. Only reads.
    fn session(&self, id: u64) -> Result<Option<u64>, StoreError>;

    /// Deletes the reader with this id and session, if there is one.
    fn unregister(&self, id: u64, session: u64) -> Result<(), StoreError>;

    /// Fenced. Deletes the reader with this id, session and beat, if there is one.
    fn expire(&self, fence: Fence, reader: Reader) -> Result<bool, StoreError>;

    /// The `progress` row and all of `state`, in one snapshot. Only reads.
    fn load(&self) -> Result<Stored, StoreError>;

    /// The first `limit` records with (`main`, `sub`) >= `from` and `main` <= `last_main`, in that order.
    /// Never reads [`Record::data`], only its length. Fewer than `limit` means that there are no more.
    fn list(&self, from: Revision, last_main: i64, limit: usize) -> Result<Vec<Listed>, StoreError>;

    /// Returns the records at `revisions` that exist, in any order. At most a few thousand are requested,
    /// none twice. The data of a record longer than `len_max` bytes is not read.
    fn fetch(&self, revisions: &[Revision], len_max: usize) -> Result<Vec<Fetched>, StoreError>;

    /// Fenced. Inserts those of `records` whose `main` is above [`Progress::revision`] and that do not exist
    /// yet, and adds the lengths of the data that it inserted to [`Progress::record_bytes`]. They are in
    /// ascending order, and a few MiB in all unless one alone is larger.
    fn insert(&self, fence: Fence, records: &[Record]) -> Result<bool, StoreError>;

    /// Fenced. Unless [`Progress::index`] is above the flush's index: applies its changes to `state`, stores
    /// its index, raises [`Progress::revision`] to at least its revision, and sets `restore` to 0. Returns
    /// `true` in both cases.
    fn flush(&self, fence: Fence, flush: &Flush) -> Result<bool, StoreError>;

    /// Fenced. Deletes compacted records. If any reader's [`Reader::compacted`] is below `compaction`,
    /// deletes nothing and returns `false`.
    ///
    /// * With `revisions`, at most a few thousand: deletes those records, and subtracts the lengths of the
    ///   data that it deleted from [`Progress::record_bytes`]. If it deleted any, stores `revisions` as
    ///   [`Stored::last_deleted`].
    /// * Without: raises [`Progress::compacted`] to at least `compaction`, and empties
    ///   [`Stored::last_deleted`].
    fn delete_records(
        &self,
        fence: Fence,
        compaction: i64,
        revisions: &[Revision],
    ) -> Result<bool, StoreError>;

    /// Fenced. Deletes the batches of the log whose last index is at most `through`. It may stop after the
    /// oldest ten thousand; a later call deletes the rest.
    fn delete_log(&self, fence: Fence, through: u64) -> Result<bool, StoreError>;

    /// Starts a restore, which continues with [`RecordStore::insert`] and ends with one
    /// [`RecordStore::flush`].
    ///
    /// Locks the `progress` row. Returns `false` and changes nothing if its term or revision is not 0, if
    /// `state`, `readers` or the log has a row, or if the log's head has a term. Otherwise sets `restore` to
    /// `token`, which is not 0, deletes the records that an interrupted restore left, and sets
    /// [`Progress::record_bytes`] to 0.
    fn begin_restore(&self, token: u64) -> Result<bool, StoreError>;

    /// For how long after a crash of the database a commit may be visible in `progress`, but not yet on every
    /// shard. Only reads.
    fn recovery_time(&self) -> Result<Duration, StoreError> {
        Ok(Duration::ZERO)
    }

    /// Inserts a row of `bytes` into the log, and rolls that back. Fails as an append of that size would on a
    /// full disk.
    fn probe_space(&self, bytes: usize) -> Result<(), StoreError>;

    /// Makes the running calls of this trait, and all later ones, fail at once with
    /// [`Severity::Fatal`](oxetcd_datastore::Severity::Fatal). Does not block.
    fn close(&self);
}

/// The right to write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fence {
    /// The term of the leader that writes; 0 for a restore.
    pub term: u64,
    /// The token of the restore that writes; 0 for a leader.
    pub restore: u64,
    /// The last log entry whose changes are being written, or 0. A database whose log ends before it has lost
    /// commits, and must not receive their effects.
    pub index: u64,
}

/// How far the tables have followed the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The index of the last entry whose changes are flushed. `state` is as of that entry.
    pub index: u64,
    /// The newest main revision that those entries wrote. Newer records may exist, but not all of them.
    pub revision: i64,
    /// The newest compaction whose records are all deleted.
    pub compacted: i64,
    /// The sum of the lengths of all [`Record::data`].
    pub record_bytes: u64,
}

/// A running member, and what it still needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reader {
    /// Identifies the member across restarts.
    pub id: u64,
    /// Identifies its process.
    pub session: u64,
    /// Counts its heartbeats. Bit 62 is set once it follows the log, and bit 61 if it has
    /// `--force-new-cluster`.
    pub beat: u64,
    /// The member needs no log entry up to this index.
    pub applied: u64,
    /// The member needs no record that a compaction at this revision removes.
    pub compacted: i64,
}

impl Reader {
    /// The flags in [`Reader::beat`]. Earlier releases only compare beats, and never count that far.
    pub(crate) const FOLLOWING: u64 = 1 << 62;
    pub(crate) const FORCED: u64 = 1 << 61;

    pub(crate) fn is_following(&self) -> bool {
        self.beat & Reader::FOLLOWING != 0
    }
}

/// The response to a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The `progress` row.
    pub progress: Progress,
    /// All readers, in any order.
    pub readers: Vec<Reader>,
}

/// The stored state from which a member starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The `progress` row.
    pub progress: Progress,
    /// The table, key and value of every row of `state`, in any order.
    pub state: Vec<(Table, Bytes, Bytes)>,
    /// The records of the last deletion. A commit over several shards becomes visible shard by shard, so a
    /// starting member may still be shown some of them.
    pub last_deleted: Vec<Revision>,
}

/// One change of one key: a row of `records`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Its primary key. Neither number is negative.
    pub revision: Revision,
    /// Whether it deletes the key.
    pub tombstone: bool,
    /// The encoded `mvccpb.KeyValue` without its value. May be empty.
    pub meta: Bytes,
    /// The whole encoded `mvccpb.KeyValue`. May be empty.
    pub data: Bytes,
}

/// A record without its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// [`Record::revision`].
    pub revision: Revision,
    /// [`Record::tombstone`].
    pub tombstone: bool,
    /// [`Record::meta`].
    pub meta: Bytes,
    /// The length of [`Record::data`].
    pub len: usize,
}

/// A record that was requested by its revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// [`Record::revision`].
    pub revision: Revision,
    /// [`Record::tombstone`].
    pub tombstone: bool,
    /// The length of [`Record::data`].
    pub len: usize,
    /// [`Record::data`], unless it is longer than was allowed.
    pub data: Option<Bytes>,
}

/// The changes that take `state` to a later entry of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flush {
    /// The index of that entry.
    pub index: u64,
    /// The newest main revision up to that entry. All records up to it are inserted.
    pub revision: i64,
    /// At most one change per key, and none of [`Table::Key`]. Values may be empty; a deleted key may not
    /// exist.
    pub changes: Vec<Op>,
}
