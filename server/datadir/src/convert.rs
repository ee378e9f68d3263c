//! Moves the data of a stopped member to another engine.
//!
//! Every conversion goes through `member/snap/db`, which stays until the member starts:
//!
//! 1. The old engine's records are written to `db`.
//! 2. The new engine's directory is built from `db`, under a temporary name.
//! 3. Two renames take the old directory out of use and put the new one in its place. Then the old one is
//!    removed.
//!
//! A failure or an interruption leaves the member on the old engine. The exception is an interruption between
//! the two renames. No engine's directory is then in place, so the member starts on `bolt`, from `db`, with
//! all its data.

use crate::{
    Altered, DatadirError, EngineDir, Export, Offline,
    engine::{AUTO, BOLT, MEMORY, record_footprint, reserve_bytes},
    import::in_use_bytes,
    offline::open_waiting,
    remove, replace_file, validate_engine,
};
use oxetcd_fs::DataDir;
use oxetcd_machine::meta::{self, Notes};
use oxetcd_storage::{Engine, Table};
use oxetcd_storage_bolt::{Layout, Reader};
use std::{
    fs::{self, File},
    io::{self, Write},
    ops::ControlFlow,
    path::Path,
    time::Duration,
};

/// The outcome of a conversion.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Converted {
    /// The previous engine.
    pub source: &'static str,
    /// The bytes that the quota counts, before and after. `None` if the data was in the target engine
    /// already.
    pub in_use_bytes: Option<(u64, u64)>,
}

/// Converts the data in `data_dir` to the engine `target`, and returns the previous engine and the sizes.
/// `progress` receives the completed and total bytes of each copy.
///
/// # Errors
/// When `target` is not a persistent engine, the data is damaged or stays locked for longer than `wait`, the
/// old engine's directory is a symbolic link or a mount point, or a copy cannot be written. The data stays in
/// the old engine.
pub fn convert_engine(
    data_dir: &Path,
    target: &str,
    wait: Duration,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Converted, DatadirError> {
    validate_engine(target)?;
    if [AUTO, MEMORY].contains(&target) {
        return Err(DatadirError::NotPersistent { name: target.to_owned() });
    }
    let snap_dir = DataDir::at(data_dir).snap();
    let current = || EngineDir::found_in(&snap_dir).unwrap_or(BOLT);
    if ![BOLT, target].contains(&current())
        && let Some(path) = EngineDir::beside_others(current(), &snap_dir).linked_directory()?
    {
        return Err(DatadirError::LinkedEngineDir { path, snap_dir });
    }
    let data = Offline::locate(data_dir, wait)?;
    // Another conversion may have finished before we got the lock.
    let source = current();
    let mut conversion = Conversion { snap_dir: &snap_dir, source, target, wait, progress };
    let in_use_bytes = (source != target).then(|| conversion.run(data)).transpose();
    let failed = |error| DatadirError::NotConverted { engine: current(), source: Box::new(error) };
    Ok(Converted { source, in_use_bytes: in_use_bytes.map_err(failed)? })
}

struct Conversion<'a> {
    snap_dir: &'a Path,
    source: &'static str,
    target: &'a str,
    wait: Duration,
    progress: &'a mut dyn FnMut(u64, u64),
}

impl Conversion<'_> {
    /// Returns the bytes in use before and after.
    fn run(&mut self, data: Offline) -> Result<(u64, u64), DatadirError> {
        let path = self.snap_dir.join(DataDir::DATABASE);
        let locked = data.open_engine(self.wait)?;
        EngineDir::beside_others(self.source, self.snap_dir).remove_unfinished()?;
        let target_bytes = self.target_bytes(&*locked)?;
        drop(locked);
        let engine_bytes = match &data {
            Offline::Engine(opened) => {
                let export = opened.engine.checkpoint().and_then(Export::new)?;
                let layout = export.plan()?;
                // The export replaces both files, so their space counts as free. `tmp-db` is left by a killed
                // export.
                let [old, partial] = ["db", "tmp-db"]
                    .map(|name| self.snap_dir.join(name).metadata().map_or(0, |file| file.len()));
                self.check_space(
                    (layout.bytes() + target_bytes.saturating_sub(old)).saturating_sub(partial),
                )?;
                self.export(&export, layout, &path)?;
                Some(opened.engine.size()?.in_use_bytes)
            }
            Offline::File(_) => self.check_space(target_bytes).map(|()| None)?,
        };
        // This lock keeps members from starting once the old engine's lock is released.
        let database = open_waiting(&path, self.wait, |path| Reader::open_alone(path))?;
        let report = database.check().map_err(DatadirError::in_database(&path))?;
        let file_bytes = in_use_bytes(&database, &report);
        let old = EngineDir::beside_others(self.source, self.snap_dir);
        let mut set_aside = None;
        // Closes the old engine and renames its directory out of use. That is the first of the two renames,
        // and runs only when the new data is complete.
        let retire = || {
            drop(data);
            let Some(dir) = old.generations()?.pop() else { return Ok(()) };
            let leftover =
                old.set_aside(&dir).map_err(|source| DatadirError::Remove { path: dir.clone(), source })?;
            set_aside = Some((dir, leftover));
            Ok(())
        };
        let after = if self.target == BOLT {
            retire().map(|()| file_bytes)
        } else {
            self.import(&database, report.used_bytes, retire)
        };
        if let Some((dir, leftover)) = set_aside {
            // Removes the old directory after a success, and puts it back after a failure. If that fails too,
            // `db` still has the data, and the next startup removes the leftover.
            let _ = if after.is_ok() { remove(&leftover) } else { fs::rename(&leftover, dir) };
        }
        Ok((engine_bytes.unwrap_or(file_bytes), after?))
    }

    /// Estimates the disk space that the target's directory needs.
    fn target_bytes(&self, source: &dyn Engine) -> Result<u64, DatadirError> {
        let mut bytes = 0;
        if self.target != BOLT {
            source.scan(Table::Key, b"", None, &mut |key, value| {
                bytes += record_footprint(self.target, (key.len() + value.len()) as u64);
                ControlFlow::Continue(())
            })?;
        }
        Ok(bytes + reserve_bytes(self.target, bytes))
    }

    fn check_space(&self, needed_bytes: u64) -> Result<(), DatadirError> {
        if let Some(free_bytes) = oxetcd_fs::free_bytes(self.snap_dir).filter(|free| *free < needed_bytes) {
            return Err(DatadirError::NoSpace { path: self.snap_dir.to_owned(), needed_bytes, free_bytes });
        }
        Ok(())
    }

    fn export(&mut self, export: &Export, layout: Layout, path: &Path) -> Result<(), DatadirError> {
        let old = match path.exists().then(|| open_waiting(path, self.wait, |path| Reader::open_alone(path)))
        {
            Some(Err(error)) if error.is_damaged_file() => None,
            old => old.transpose()?,
        };
        replace_file(path, |file| {
            let progress = &mut |done| (self.progress)(done, layout.bytes());
            export.write(layout, Counted { file, bytes: 0, progress })?;
            Export::sign(file)
        })?;
        Ok(old.map_or(Ok(()), |old| old.file().retire())?)
    }

    /// Builds the target's directory, and returns its bytes in use. Calls `retire` just before it is put in
    /// place.
    fn import(
        &mut self,
        database: &Reader,
        total_bytes: u64,
        retire: impl FnOnce() -> Result<(), DatadirError>,
    ) -> Result<u64, DatadirError> {
        let mut altered = Altered::new(database)?;
        let records = altered.table(Table::Meta)?;
        // Only the bolt file shows that etcd wrote it last. The copy therefore gets a mark, which makes the
        // member rebuild the records that etcd lets go stale.
        if !database.is_last_commit_ours()? {
            records.insert(meta::V2_STALE.to_vec(), Vec::new());
        }
        let mut notes = Notes::default();
        for (key, value) in records.iter() {
            notes.take(key, value);
        }
        let mut done = 0;
        let progress = &mut |bytes| {
            done += bytes;
            (self.progress)(done, total_bytes);
        };
        let home = EngineDir::beside_others(self.target, self.snap_dir);
        let opened =
            home.build_then(notes.applied.index, |engine| altered.copy_into(engine, progress), retire)?;
        // The conversion has succeeded, so a failure to measure the size is ignored.
        Ok(opened.engine.size().unwrap_or_default().in_use_bytes)
    }
}

/// A file that reports how much was written to it.
struct Counted<'a> {
    file: &'a File,
    bytes: u64,
    progress: &'a mut dyn FnMut(u64),
}

impl Write for Counted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.bytes += written as u64;
        (self.progress)(self.bytes);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
