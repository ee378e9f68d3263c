//! The file `member/checksum`, which keeps the [checksum](oxetcd_storage::internal::checksum) across restarts.
//! It is outside the database, because etcd hashes every bucket.
//!
//! The file is rewritten after each commit, without a sync. The module `statement` explains what it holds, and when
//! that is *void*. A void checksum is rebuilt from the records. So is that of a file that is missing or torn.
//! If etcd or a snapshot has written the database, the caller [removes](remove) the file.
//!
//! If the records differ from the checksum, the file is renamed to [`Finding::ChecksumMismatch`]. Each startup
//! then verifies the records before it serves. Deleting that file thus accepts the records as they are.

mod statement;

use crate::{Finding, marker::clear_file};
use oxetcd_machine::meta;
use oxetcd_mvcc::Store;
use oxetcd_storage::{
    Buffer, Durability, Engine, Error, Result, Table,
    internal::checksum::{Keeper, RecordSum, Tally, auth_sum},
};
use parking_lot::Mutex;
use statement::{Statement, add_records};
use std::{
    fs::{self, File},
    io,
    ops::ControlFlow,
    os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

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
    fn write(&self, statement: Statement) {
        if let Some(file) = &self.file {
            let _ = file.write_all_at(&statement.encode(), 0);
        }
    }

    /// Whether the file still has a name, so that a later startup will read it.
    fn is_linked(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.metadata().is_ok_and(|file| file.nlink() > 0))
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
    fn before_commit(&self) {
        *self.written.lock() = None;
    }

    fn save(&self, tally: Tally) {
        let statement = Statement::about(&*self.engine, tally).ok();
        if let Some(statement) = statement {
            self.write(statement);
        }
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
    /// Makes the last statement final.
    fn drop(&mut self) {
        let Some(mut statement) = *self.written.get_mut() else { return };
        // A power cut could undo the last deletions of an unfinished compaction, and nothing would show that.
        if statement.is_compacting() && !(self.is_linked() && self.engine.sync().is_ok()) {
            return;
        }
        statement.is_final = true;
        self.write(statement);
    }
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
/// The auth tables are verified at once, because the member must not serve anybody by damaged rules. If the data
/// have failed their checksum before, all records are verified too, and success clears the finding.
///
/// # Errors
/// When the engine fails, the auth tables differ from their checksum, or the finding stands.
pub fn keep(store: &Store, snap_dir: &Path) -> Result<()> {
    let (buffer, path) = (store.buffer(), path(snap_dir));
    let finding = Finding::ChecksumMismatch.path(snap_dir);
    let is_condemned = finding.exists();
    let engine = buffer.engine().clone();
    let applied = meta::applied_in(&*engine)?.index;
    let stored = match is_condemned {
        true => Statement::read(&finding).map(|statement| statement.as_evidence(applied)),
        false => Statement::read(&path),
    };
    let statement = stored.filter(|statement| statement.fits(applied));
    let key_sum = statement.map_or(Ok(None), |statement| statement.key_sum(&*engine))?;
    if key_sum.is_none() && is_condemned {
        let cause = "its records did not match their checksum at an earlier start";
        return Err(Error::Corrupt(format!("{cause}. {}", advice(snap_dir))));
    }
    if key_sum.is_none() && stored.is_some() {
        tracing::info!("the checksum of the records is outdated, and is rebuilt from them");
    }
    let found = auth_sum(&*engine)?;
    let expected = statement.map_or(Ok(None), |statement| statement.auth_sum(&*engine, applied, found))?;
    let (sum, revision) = key_sum.unwrap_or_default();
    let tally = Tally {
        sum,
        auth_sum: expected.unwrap_or(found),
        is_partial: key_sum.is_none(),
        revision: store.revision().max(revision),
        deletions: 0,
    };

    // A void statement is removed, because it could seem to fit again later. One that proves damage to the
    // auth tables stays, to become the finding.
    let is_in_use = key_sum.is_some() || tally.auth_sum != found;
    let file = open(snap_dir, statement.filter(|_| is_in_use)).inspect_err(|error| {
        tracing::warn!(path = %path.display(), %error, "cannot store the checksum of the records");
    });
    // If no commit follows, the statement of an unfinished compaction must become final again.
    let written = statement.filter(|statement| statement.is_compacting() && key_sum.is_some());
    let keeper =
        ChecksumFile { file: file.ok(), snap_dir: snap_dir.to_owned(), engine, written: Mutex::new(written) };
    buffer.keep_checksum(tally, Box::new(keeper));
    if is_condemned {
        // The new file must not outlive a failure, or deleting the finding would not accept the data.
        let verified = buffer.verify_auth().and_then(|()| verify_at_open(buffer));
        verified.inspect_err(|_| drop(remove(snap_dir)))?;
        Finding::ChecksumMismatch.clear(snap_dir)?;
        tracing::info!("the records match their checksum again");
        return Ok(());
    }
    buffer.verify_auth()
}

/// Opens the file, which keeps the statement `kept`. Without one, it starts empty.
fn open(snap_dir: &Path, kept: Option<Statement>) -> io::Result<File> {
    let open = || File::options().write(true).create(true).truncate(false).mode(0o600).open(path(snap_dir));
    let reopen = |mut statement: Statement| -> io::Result<File> {
        let file = open()?;
        // The compaction is about to resume. If its statement stayed final, it would seem to describe the
        // database after a crash, although further records are deleted by then.
        if statement.is_compacting() {
            statement.is_final = false;
            file.write_all_at(&statement.encode(), 0)?;
            file.sync_data()?;
        }
        Ok(file)
    };
    // Another user's file cannot be opened, and is replaced.
    match kept.and_then(|statement| reopen(statement).ok()) {
        Some(file) => Ok(file),
        None => remove(snap_dir).and_then(|()| open()),
    }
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
    verify_again(buffer, is_cancelled)
}

/// Like [`verify`], but reads the records even if they were verified before.
///
/// # Errors
/// When the engine fails, or the records differ from their checksum.
pub fn verify_again(buffer: &Buffer, is_cancelled: &dyn Fn() -> bool) -> Result<()> {
    buffer.checkpoint()?.scan(Table::Key, &[], &mut |_, _| match is_cancelled() {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    })?;
    // A commit saves a rebuilt checksum.
    buffer.commit(Durability::Buffered).map(drop)
}
