//! Fills an empty database from a snapshot.

use crate::{
    Error, Fence, Flush, Record, RecordStore,
    format::{self, APPLIED_INDEX, APPLIED_TERM, Data},
    leader::{PIECE_BYTES, PIECE_RECORDS},
    open::retry,
};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_hooks::Limit;
use oxetcd_storage::{Op, Table};
use std::{collections::BTreeMap, time::Duration};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A running restore. No member starts on the database until it is finished; if it is dropped, another can
/// begin.
///
/// The restored cluster has a new log, so the snapshot's applied index and term are not stored.
pub struct Restore<'a> {
    store: &'a dyn RecordStore,
    fence: Fence,
    piece: Vec<Record>,
    piece_bytes: usize,
    newest_main: i64,
    /// The newest revision-bump marker, the only one that is restored. Older markers are compacted, but are
    /// in no key index, so no member would ever delete them.
    marker: Option<Revision>,
    state: BTreeMap<(Table, Bytes), Bytes>,
}

impl<'a> Restore<'a> {
    /// Starts a restore.
    ///
    /// # Errors
    /// [`Error::NotEmpty`] and [`Error::Store`].
    pub fn begin(store: &'a dyn RecordStore) -> Result<Self, Error> {
        let fence = Fence { term: 0, restore: fastrand::u64(1..), index: 0 };
        if !store.begin_restore(fence.restore)? {
            return Err(Error::NotEmpty);
        }
        Ok(Restore {
            store,
            fence,
            piece: Vec::new(),
            piece_bytes: 0,
            newest_main: 0,
            marker: None,
            state: BTreeMap::new(),
        })
    }

    /// Adds an entry of the snapshot. Records are sent in pieces; the other tables stay in memory until the
    /// end.
    ///
    /// # Errors
    /// [`Error::InvalidRevision`], [`Error::RestoreReplaced`] and [`Error::Store`].
    pub fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let bytes = Bytes::copy_from_slice(value);
        match (table, key) {
            (Table::Meta, APPLIED_INDEX | APPLIED_TERM) => {}
            (Table::Key, _) => {
                let (revision, tombstone) = format::parse_key(key)?;
                self.newest_main = self.newest_main.max(revision.main);
                if bytes.is_empty() && !tombstone {
                    self.marker = self.marker.max(Some(revision));
                    return Ok(());
                }
                self.piece_bytes += bytes.len();
                self.piece.push(Data { tombstone, bytes }.into_record(revision));
                if self.piece.len() >= Limit::DatastorePieceRecords.cap(PIECE_RECORDS)
                    || self.piece_bytes >= PIECE_BYTES
                {
                    self.send()?;
                }
            }
            _ => drop(self.state.insert((table, Bytes::copy_from_slice(key)), bytes)),
        }
        Ok(())
    }

    fn send(&mut self) -> Result<(), Error> {
        self.piece.sort_unstable_by_key(|record| record.revision);
        if !self.piece.is_empty() && !retry(RETRY_INTERVAL, || self.store.insert(self.fence, &self.piece))? {
            return Err(Error::RestoreReplaced);
        }
        self.piece.clear();
        self.piece_bytes = 0;
        Ok(())
    }

    /// Stores the other tables, which lets members start.
    ///
    /// # Errors
    /// [`Error::RestoreReplaced`], and [`Error::Store`], after which the restore may be complete or not.
    pub fn finish(mut self) -> Result<(), Error> {
        let empty = Data { tombstone: false, bytes: Bytes::new() };
        self.piece.extend(self.marker.map(|revision| empty.into_record(revision)));
        self.send()?;
        let changes =
            self.state.into_iter().map(|((table, key), value)| Op { table, key, value: Some(value) });
        let flush = Flush { index: 0, revision: self.newest_main, changes: changes.collect() };
        if self.store.flush(self.fence, &flush)? { Ok(()) } else { Err(Error::RestoreReplaced) }
    }
}
