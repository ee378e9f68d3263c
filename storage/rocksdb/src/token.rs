//! The token that ties a member's index cache to this database.
//!
//! The token is a random number that the cache and the database both store. A member that finds it reads only
//! the records that are newer than the cache. If another program had compacted or changed older ones, the
//! member would serve deleted keys, or miss existing ones.
//!
//! On bolt, every other writer overwrites the token. Here it is a record, which other writers keep. So the
//! record also says in which state of the database it was written, and is valid only in that state:
//!
//! * **The sequence number.** RocksDB numbers each change. The record is the last change of each of our
//!   batches, and holds its own number. After any later write the database's number is higher. It falls again
//!   only if a crash loses that write.
//! * **The number of the open.** Ingesting and deleting whole files takes no sequence number. But each open
//!   for writing makes a file `OPTIONS-N` with a higher number, and the record holds that of the open which
//!   wrote it.
//!
//! A stale record therefore stays stale, and need not be deleted. An open that keeps the token writes the
//! record again at once. A crash before that write costs a full scan at the next startup.

use crate::error::from_rocksdb;
use oxetcd_storage::{Result, internal::engine_dir};
use rocksdb::{DB, WriteBatch};
use std::path::Path;

/// Key of the record: the token, the number of the open and the sequence number. It is outside all tables.
const TOKEN: &[u8] = b"\xfftoken";

/// One open of the database for writing, as the number of its `OPTIONS` file.
#[derive(Clone, Copy)]
pub(crate) struct Session(u64);

impl Session {
    /// The latest open of the database at `path`; `None` if the file was removed.
    pub(crate) fn latest(path: &Path) -> Result<Option<Self>> {
        let names = engine_dir::names(path)?;
        let numbers = names.iter().filter_map(|name| name.strip_prefix("OPTIONS-")?.parse::<u64>().ok());
        Ok(numbers.max().map(Session))
    }

    /// The token, if this session stored it with the last change that `db` has.
    pub(crate) fn read_token(self, db: &DB) -> Result<Option<u128>> {
        let stored = db.get(TOKEN).map_err(|error| from_rocksdb(&error, db.path()))?.unwrap_or_default();
        let token = stored.first_chunk().copied().map(u128::from_be_bytes);
        Ok(token.filter(|token| stored == self.record(*token, db.latest_sequence_number())))
    }

    /// Ends `changes` with `token`. They must be the next write to `db`.
    pub(crate) fn append_token(self, token: u128, db: &DB, changes: &mut WriteBatch) {
        let sequence = db.latest_sequence_number() + changes.len() as u64 + 1;
        changes.put(TOKEN, self.record(token, sequence));
    }

    fn record(self, token: u128, sequence: u64) -> Vec<u8> {
        [&token.to_be_bytes()[..], &self.0.to_be_bytes(), &sequence.to_be_bytes()].concat()
    }
}
