//! The file `member/checksum`, which keeps the [checksum of the records](oxetcd_storage::internal::checksum)
//! across restarts. It is outside the database, because etcd hashes every bucket.
//!
//! The file holds one statement: *after the compaction at revision C, the records up to revision R add up to
//! S*. Records never change, so that stays true until the next compaction begins. It need not be written
//! atomically with a commit, nor synced. After a crash, startup adds the few records above R.
//!
//! A false alarm would stop a healthy member, so in any doubt the statement is *void*, and the checksum is
//! rebuilt from the records. It is void if:
//!
//! * the file is missing or torn;
//! * the database has another compaction than C, or one that is unfinished;
//! * the database has not reached the log entry at which the file was written, as after a power cut;
//! * the member has stopped in order, and the database is at another entry, so an older release has run;
//! * etcd or a snapshot has written the database. The caller then [removes](remove) the file.
//!
//! If the records differ from the checksum, the file is renamed to [`Finding::ChecksumMismatch`]. Each startup
//! then verifies the records before it serves. Deleting that file thus accepts the records as they are.

use crate::{Finding, marker::clear_file};
use oxetcd_api::Revision;
use oxetcd_machine::meta;
use oxetcd_mvcc::{Store, internal::finished_compaction};
use oxetcd_storage::{
    Buffer, Durability, Engine, Error, Result, Table,
    internal::checksum::{Keeper, RecordSum, Tally},
};
use parking_lot::Mutex;
use std::{
    fs::{self, File},
    io,
    ops::ControlFlow,
    os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

const FORMAT: u64 = 1;
/// The file has the format, the fields of a [`Statement`] and a CRC of those, as little-endian numbers.
const FILE_BYTES: usize = 7 * 8;

#[derive(Clone, Copy)]
struct Statement {
    /// The applied index of the database.
    applied: u64,
    /// Whether the member has closed the database at that index.
    is_final: bool,
    compacted: i64,
    revision: i64,
    sum: RecordSum,
}

impl Statement {
    fn encode(self) -> Vec<u8> {
        let Statement { applied, is_final, compacted, revision, sum } = self;
        let fields = [FORMAT, applied, is_final.into(), compacted as u64, revision as u64, sum.0];
        let mut bytes = fields.map(u64::to_le_bytes).concat();
        bytes.extend(u64::from(crc32c::crc32c(&bytes)).to_le_bytes());
        bytes
    }

    fn read(path: &Path) -> Option<Statement> {
        let mut bytes = [0; FILE_BYTES];
        File::open(path).ok()?.read_exact_at(&mut bytes, 0).ok()?;
        let field = |at: usize| u64::from_le_bytes(bytes.as_chunks().0[at]);
        let statement = Statement {
            applied: field(1),
            is_final: field(2) != 0,
            compacted: field(3) as i64,
            revision: field(4) as i64,
            sum: RecordSum(field(5)),
        };
        (statement.encode() == bytes).then_some(statement)
    }

    /// The checksum of all records of `store`; `None` if the statement is void.
    fn tally(self, store: &Store) -> Result<Option<Tally>> {
        let engine = &**store.buffer().engine();
        let applied = meta::applied_in(engine)?.index;
        let has_moved = applied < self.applied || self.is_final && applied != self.applied;
        if has_moved || finished_compaction(engine)? != Some(self.compacted) {
            return Ok(None);
        }
        let mut sum = self.sum;
        let newer = Revision::new(self.revision.saturating_add(1), 0).to_bytes();
        add_records(&mut sum, engine, &newer)?;
        Ok(Some(Tally { sum, revision: store.revision().max(self.revision), ..Tally::default() }))
    }
}

/// Writes the file for one open engine. A snapshot's installation unlinks the file, so that the last commits
/// of the replaced engine cannot describe the new one.
struct ChecksumFile {
    /// `None` if it cannot be created. The checksum then lasts only until the member stops.
    file: Option<File>,
    snap_dir: PathBuf,
    engine: Arc<dyn Engine>,
    /// The last statement, if it describes the last commit.
    written: Mutex<Option<Statement>>,
}

impl ChecksumFile {
    /// Writes `statement`. After a failure, the file has an older statement or none, and both are harmless.
    fn write(&self, statement: Option<Statement>) {
        if let (Some(file), Some(statement)) = (&self.file, statement) {
            let _ = file.write_all_at(&statement.encode(), 0);
        }
    }

    fn store_finding(&self) -> io::Result<()> {
        let (path, finding) = (path(&self.snap_dir), Finding::ChecksumMismatch.path(&self.snap_dir));
        let inode = |file: io::Result<fs::Metadata>| file.ok().map(|file| (file.dev(), file.ino()));
        // The name may belong to a database that has replaced this one.
        let file = self.file.as_ref().filter(|file| inode(file.metadata()) == inode(path.metadata()));
        if let Some(file) = file.filter(|_| !finding.exists()) {
            file.sync_all()?;
            oxetcd_fs::rename(&path, &finding)?;
        }
        Ok(())
    }
}

impl Keeper for ChecksumFile {
    fn save(&self, Tally { sum, revision, .. }: Tally) {
        let engine = &*self.engine;
        let statement = match (meta::applied_in(engine), finished_compaction(engine)) {
            (Ok(meta::Applied { index: applied, .. }), Ok(Some(compacted))) => {
                Some(Statement { applied, is_final: false, compacted, revision, sum })
            }
            _ => None,
        };
        self.write(statement);
        *self.written.lock() = statement;
    }

    fn condemn(&self) -> String {
        if let Err(error) = self.store_finding() {
            tracing::error!(%error, "cannot store that the data are corrupt; do not start this member on them again");
        }
        advice(&self.snap_dir)
    }
}

impl Drop for ChecksumFile {
    fn drop(&mut self) {
        self.write(self.written.lock().map(|statement| Statement { is_final: true, ..statement }));
    }
}

fn add_records(sum: &mut RecordSum, engine: &dyn Engine, from: &[u8]) -> Result<()> {
    engine.scan(Table::Key, from, None, &mut |key, record| {
        sum.add(key, record);
        ControlFlow::Continue(())
    })
}

/// The file for the database in `snap_dir`. It exists once a member of this release has run there.
pub fn path(snap_dir: &Path) -> PathBuf {
    snap_dir.with_file_name("checksum")
}

/// What follows from a [`Finding::ChecksumMismatch`], and how to overrule it.
pub fn advice(snap_dir: &Path) -> String {
    let finding = Finding::ChecksumMismatch.path(snap_dir);
    let finding = std::path::absolute(&finding).unwrap_or(finding).display().to_string();
    format!(
        "It serves nothing until they are replaced, but `etcdutl export` can still read its keys. To accept the \
         data with the damage, run `rm '{}'`. Otherwise, replace the member",
        finding.replace('\'', r"'\''")
    )
}

/// Durably voids the checksum of the database in `snap_dir`.
///
/// # Errors
/// File system errors.
pub fn remove(snap_dir: &Path) -> io::Result<()> {
    clear_file(&path(snap_dir))
}

/// Makes the write buffer of `store`, which has not written a record yet, keep its checksum.
///
/// If the records have failed their checksum before, they are verified at once, and success clears the finding.
///
/// # Errors
/// When the engine fails, or the finding stands.
pub fn keep(store: &Store, snap_dir: &Path) -> Result<()> {
    let (buffer, path) = (store.buffer(), path(snap_dir));
    let finding = Finding::ChecksumMismatch.path(snap_dir);
    let is_condemned = finding.exists();
    let statement = match is_condemned {
        // Whoever has run on the data since, the damaged records are still there.
        true => Statement::read(&finding).map(|statement| Statement { is_final: false, ..statement }),
        false => Statement::read(&path),
    };
    let tally = statement.map_or(Ok(None), |statement| statement.tally(store))?;
    if tally.is_none() && is_condemned {
        let cause = "its records did not match their checksum at an earlier start";
        return Err(Error::Corrupt(format!("{cause}. {}", advice(snap_dir))));
    }
    if tally.is_none() && statement.is_some() {
        tracing::info!("the checksum of the records is outdated, and is rebuilt from them");
    }
    let open = || File::options().write(true).create(true).truncate(false).mode(0o600).open(&path);
    // A void statement is removed, because it could seem to fit again later. So is another user's file.
    let file = match tally.and_then(|_| open().ok()) {
        Some(file) => Ok(file),
        None => remove(snap_dir).and_then(|()| open()),
    };
    let file = file.inspect_err(|error| {
        tracing::warn!(path = %path.display(), %error, "cannot store the checksum of the records");
    });
    let engine = buffer.engine().clone();
    let keeper =
        ChecksumFile { file: file.ok(), snap_dir: snap_dir.to_owned(), engine, written: Mutex::default() };
    let partial = Tally { is_partial: true, revision: store.revision(), ..Tally::default() };
    buffer.keep_checksum(tally.unwrap_or(partial), Box::new(keeper));
    if is_condemned {
        // The new file must not outlive a failure, or deleting the finding would not accept the data.
        verify_at_open(buffer).inspect_err(|_| drop(remove(snap_dir)))?;
        Finding::ChecksumMismatch.clear(snap_dir)?;
        tracing::info!("the records match their checksum again");
    }
    Ok(())
}

/// Like [`verify`], but before any record has changed. It commits nothing, so a startup that fails later leaves
/// the database as it was.
///
/// # Errors
/// When the engine fails, or the records differ from their checksum.
pub fn verify_at_open(buffer: &Buffer) -> Result<()> {
    let Some(checksum) = buffer.checksum().filter(|checksum| !checksum.is_verified()) else { return Ok(()) };
    let mut sum = RecordSum::default();
    add_records(&mut sum, &**buffer.engine(), &[])?;
    checksum.verify(checksum.at_open(), sum)
}

/// Reads all records, which verifies or rebuilds their checksum, unless that was done since they were opened.
///
/// # Errors
/// When the engine fails, or the records differ from their checksum.
pub fn verify(buffer: &Buffer, is_cancelled: &dyn Fn() -> bool) -> Result<()> {
    if buffer.checksum().is_none_or(|checksum| checksum.is_verified()) {
        return Ok(());
    }
    buffer.checkpoint()?.scan(Table::Key, &[], &mut |_, _| match is_cancelled() {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    })?;
    // A commit saves a rebuilt checksum.
    buffer.commit(Durability::Buffered).map(drop)
}
