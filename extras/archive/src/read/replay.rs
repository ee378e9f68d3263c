//! Replays log segments on a base snapshot, through the state machine that members run.
//!
//! The base becomes a database on disk, so memory holds only the key index, a few objects and two write
//! batches.

use super::fetch::{self, Object};
use crate::{
    error::{Damage, Error},
    format::{Identities, Mark, Record},
    protocol::{Cursor, Plan},
    store::Store,
};
use bytes::Bytes;
use oxetcd_datadir::{Export, bump};
use oxetcd_fs::Replacement;
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, meta::Applied};
use oxetcd_mvcc::{Compaction, Progress};
use oxetcd_storage::{Buffer, Durability, Pending};
use oxetcd_storage_bolt::{
    Bolt,
    internal::checksum::{self, Appender},
};
use std::{
    fs::{self, File},
    io::{self, BufWriter, Write},
    os::unix::fs::OpenOptionsExt,
    path::{self, Path},
    sync::Arc,
    thread::{self, JoinHandle},
};
use tempfile::TempDir;

/// The write buffer is committed when it holds this much.
const BATCH_BYTES: usize = 4 << 20;
const BATCH_OPS: usize = 64 << 10;
/// Entries per batch. A commit starts between two batches.
const BATCH_ENTRIES: u64 = 512;
/// Records per batch of a compaction.
const COMPACTION_RECORDS: usize = 10_000;

/// Carries out `plan`, and replaces `output` by the result. Clients have seen up to `highest_revision`.
pub(super) fn restore(
    store: &Store,
    identities: &Identities,
    plan: &Plan,
    highest_revision: i64,
    output: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Cursor, Error> {
    if fs::metadata(output).is_ok_and(|found| !found.is_file()) {
        return Err(Error::NotAFile(output.to_owned()));
    }
    let failed = |source| Error::File { path: output.to_owned(), source };
    let snapshot = Replacement::begin_backup(output).map_err(|error| failed(error.into()))?;
    let work = work_directory(&snapshot).map_err(failed)?;
    let database = work.path().join("db");
    let parts: Vec<_> = plan.parts.iter().map(Object::part).collect();
    let segments: Vec<_> = plan.segments.iter().map(Object::segment).collect();
    let mut done = 0;
    let total = parts.iter().chain(&segments).map(|object| object.bytes).sum();
    let mut read = |objects: &[Object], visit: &mut dyn FnMut(&Object, Bytes) -> Result<(), Error>| {
        let decode = |object: &Object, stored: &[u8]| object.decode(stored, identities);
        fetch::each(store, objects, decode, |object, plain| {
            visit(object, plain?)?;
            done += object.bytes;
            progress(done, total);
            Ok(())
        })
    };
    let mut file =
        File::options().write(true).create_new(true).mode(0o600).open(&database).map_err(failed)?;
    read(&parts, &mut |_, plain| file.write_all(&plain).map_err(failed))?;
    checksum::strip(&file).map_err(failed)?;
    let mut replay = Replay::open(&database, plan)?;
    read(&segments, &mut |segment, plain| replay.apply(segment, plain))?;
    replay.commits.wait()?;
    bump::note_seen(&replay.machine.buffer().begin(), replay.cursor.at.revision, highest_revision);
    let export = Export::new(replay.machine.buffer().checkpoint()?)?;
    let file = BufWriter::with_capacity(1 << 20, snapshot.file());
    let written = export.write(export.plan()?, Appender::new(Cancellable { file, store }));
    store.check_cancelled()?;
    written?.finish().map_err(failed)?;
    // The database is closed before its directory is removed, or the engine would try to write the file
    // again. The directory in turn must be gone before the output's lock is released.
    drop(export);
    let cursor = replay.close();
    drop(work);
    snapshot.commit().map_err(|error| failed(error.into()))?;
    Ok(cursor)
}

/// A directory for the database, in which the log is replayed. Its name follows from that of `snapshot`, which is
/// locked, so an existing directory was left by a killed restore. It has all values unencrypted, and is removed.
fn work_directory(snapshot: &Replacement) -> io::Result<TempDir> {
    let path = path::absolute(snapshot.temporary_path())?.with_added_extension("etcdutl-restore");
    if path.is_dir() {
        fs::remove_dir_all(&path)?;
    }
    let name = path.file_name().unwrap_or_default();
    tempfile::Builder::new().prefix(name).rand_bytes(0).tempdir_in(path.with_file_name(""))
}

struct Replay {
    machine: Machine,
    commits: Commits,
    cursor: Cursor,
}

impl Replay {
    fn open(database: &Path, plan: &Plan) -> Result<Replay, Error> {
        let buffer = Arc::new(Buffer::new(Arc::new(Bolt::open(database)?)));
        // No minimum TTL is applied, because the records hold the TTLs as they were granted.
        let commits = Commits { buffer: buffer.clone(), running: None };
        let (machine, compaction) = Machine::open(
            buffer,
            LeaseConfig { min_ttl_s: 0, ..LeaseConfig::default() },
            oxetcd_mvcc::Store::open,
        )?;
        let Mark { index, revision, .. } = plan.base;
        if (machine.applied()?.index, machine.store().revision()) != (index, revision) {
            return Err(Damage::Diverged { name: plan.parts[0].object.name(), index }.into());
        }
        let mut replay = Replay { machine, commits, cursor: Cursor::new(plan) };
        compaction.into_iter().try_for_each(|compaction| replay.commits.compact(compaction))?;
        Ok(replay)
    }

    /// Closes the database, and returns the position that the replay has reached.
    fn close(self) -> Cursor {
        self.cursor
    }

    fn apply(&mut self, segment: &Object, plain: Bytes) -> Result<(), Error> {
        let diverged = |index| Error::from(Damage::Diverged { name: segment.name.clone(), index });
        // The segment may start before the base, but must pass through it.
        let is_astray = |mark: Mark, at: Mark| mark.index == at.index && mark.anchor != at.anchor;
        if segment.after.is_some_and(|after| is_astray(after, self.cursor.at)) {
            return Err(diverged(self.cursor.at.index));
        }
        let machine = &self.machine;
        let mut batch = None;
        segment.records(plain, |before, record, mark| {
            if is_astray(mark, self.cursor.at) {
                return Err(diverged(mark.index));
            }
            if !self.cursor.advance(before, &record, mark) {
                return Ok(());
            }
            let Record { index, term, data, change, .. } = record;
            let open = batch.get_or_insert_with(|| machine.begin(0));
            let applied = Applied { index, term };
            if let Some(change) = change {
                open.apply_conf_change(applied, change.accepted(), change.conf_state);
            } else if let Some(compaction) = open.apply(applied, data, &|_| false)?.2.compaction {
                batch = None;
                self.commits.compact(compaction)?;
            }
            if index % BATCH_ENTRIES == 0 {
                batch = None;
                self.commits.start_if_full()?;
            }
            if machine.store().revision() == mark.revision { Ok(()) } else { Err(diverged(index)) }
        })?;
        drop(batch);
        self.commits.start_if_full()
    }
}

/// Commits the write buffer on another thread, one batch at a time.
struct Commits {
    buffer: Arc<Buffer>,
    /// The commit in progress, with its size.
    running: Option<(JoinHandle<oxetcd_storage::Result<bool>>, Pending)>,
}

impl Commits {
    fn compact(&mut self, mut compaction: Compaction) -> Result<(), Error> {
        // Nobody compares the hash, which would read the whole store for each archived compaction.
        compaction.skip_hash();
        self.wait()?;
        self.buffer.prepare_compaction()?;
        while compaction.run_batch(COMPACTION_RECORDS)? != Progress::Done {
            self.start_if_full()?;
        }
        Ok(())
    }

    /// Starts a background commit if the write buffer is full. Call it between two batches of entries.
    fn start_if_full(&mut self) -> Result<(), Error> {
        let running = self.running.as_ref().filter(|(thread, _)| !thread.is_finished());
        let leaving = running.map(|(_, size)| *size).unwrap_or_default();
        let pending = self.buffer.pending();
        if pending.bytes >= leaving.bytes + BATCH_BYTES || pending.ops >= leaving.ops + BATCH_OPS {
            self.wait()?;
            let buffer = self.buffer.clone();
            let size = self.buffer.pending();
            let thread = thread::Builder::new().name("commit".into());
            self.running = Some((thread.spawn(move || buffer.commit(Durability::Buffered))?, size));
        }
        Ok(())
    }

    fn wait(&mut self) -> Result<(), Error> {
        if let Some((thread, _)) = self.running.take() {
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        Ok(())
    }
}

impl Drop for Commits {
    /// Waits for the commit of a restore that has failed, because the database's directory is removed next.
    fn drop(&mut self) {
        if let Some((thread, _)) = self.running.take() {
            let _ = thread.join();
        }
    }
}

/// A file whose writes fail once the store is cancelled.
struct Cancellable<'a> {
    file: BufWriter<&'a File>,
    store: &'a Store,
}

impl Write for Cancellable<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.store.check_cancelled().map_err(io::Error::other)?;
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
