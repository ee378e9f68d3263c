//! Autopilot's files in the data directory.
//!
//! ```text
//!   member/autopilot.json            the `Record`
//!   member/set-aside-N/{wal,snap}    data that was replaced; a WAL on another volume stays there, in set-aside-N
//! ```

use crate::error::AutopilotError;
use oxetcd_autopilot::{Files, Record, WAL_BYTES};
use oxetcd_config::Config;
use oxetcd_consensus::{Disk, OsDisk, Wal, WalError};
use oxetcd_fs::{make_dir, sync_name};
use oxetcd_node::{DataError, FatalError, OpenedNode};
use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The name of the record in the directory `member`.
pub const RECORD_FILE: &str = "autopilot.json";
const SET_ASIDE: &str = "set-aside-";

/// The paths of one member.
#[derive(Clone)]
pub(crate) struct MemberFiles {
    member_dir: PathBuf,
    snap_dir: PathBuf,
    pub(super) wal_dir: PathBuf,
    record: PathBuf,
}

/// A fingerprint of the member's directories. It changes when a volume is mounted, or when data is moved in
/// or out.
#[derive(PartialEq, Eq)]
pub(super) struct Stamp {
    /// The device and inode of `member`, `snap` and the WAL's directory.
    dirs: [Option<(u64, u64)>; 3],
    /// `None` if the WAL's directory cannot be listed.
    has_log: Option<bool>,
}

impl MemberFiles {
    pub(crate) fn of(config: &Config) -> MemberFiles {
        let member_dir = config.member.dir().member();
        MemberFiles {
            snap_dir: config.member.dir().snap(),
            wal_dir: config.member.wal_path(),
            record: member_dir.join(RECORD_FILE),
            member_dir,
        }
    }

    /// Whether the member has a WAL. A failed listing is an error, or a healthy member would be replaced.
    pub(super) fn has_log(&self) -> Result<bool, FatalError> {
        match Wal::exists(&OsDisk, &self.wal_dir) {
            // A file is in place of the directory. A later check of the directories reports that.
            Err(WalError::Io { source, .. }) if source.kind() == io::ErrorKind::NotADirectory => Ok(false),
            found => found.map_err(|source| DataError::OpenWal { dir: self.wal_dir.clone(), source }.into()),
        }
    }

    /// The record; `None` if it is damaged.
    pub(super) fn load(&self) -> Result<Option<Record>, FatalError> {
        let bytes = match fs::read(&self.record) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Some(Record::default())),
            read => read.map_err(failed(&self.record))?,
        };
        let warn =
            |error: &_| tracing::warn!(path = %self.record.display(), %error, "ignoring a damaged file");
        Ok(serde_json::from_slice(&bytes).inspect_err(warn).ok())
    }

    /// Replaces the record atomically and durably. An unchanged record is not written, so saving it works on
    /// a full disk.
    pub(super) fn save(&self, record: &Record) -> Result<(), FatalError> {
        let save = || {
            let bytes = serde_json::to_vec(record)?;
            if fs::read(&self.record).is_ok_and(|old| old == bytes) {
                return Ok(());
            }
            make_dir(&self.member_dir)?;
            oxetcd_fs::replace(&self.record, &bytes, 0o666)
        };
        save().map_err(failed(&self.record))
    }

    /// Reports the data, the set-aside copies and the free space in the member's directories. A directory
    /// that cannot be listed is an error, because it may hold data.
    pub(super) fn inspect(&self) -> Result<Files, FatalError> {
        make_dir(&self.member_dir).map_err(failed(&self.member_dir))?;
        let copies =
            |dir| Ok::<_, FatalError>(names(dir)?.iter().filter(|name| name.starts_with(SET_ASIDE)).count());
        Ok(Files {
            has_data: self.has_log()? || names(&self.snap_dir)?.iter().any(|name| name != "lost+found"),
            copies: copies(&self.member_dir)?.max(copies(&self.wal_dir)?),
            free_bytes: self.free_bytes(),
        })
    }

    /// Identifies the directories that the paths lead to now.
    pub(super) fn stamp(&self) -> Stamp {
        let identify = |dir: &PathBuf| dir.metadata().ok().map(|dir| (dir.dev(), dir.ino()));
        let dirs = [&self.member_dir, &self.snap_dir, &self.wal_dir].map(identify);
        Stamp { dirs, has_log: self.has_log().ok() }
    }

    /// The free bytes on the database's volume. If the WAL's volume has no room for a new WAL, returns the
    /// free bytes there instead. Unknown space counts as unlimited.
    fn free_bytes(&self) -> u64 {
        oxetcd_fs::free_bytes(&self.wal_dir)
            .filter(|bytes| *bytes < WAL_BYTES)
            .or_else(|| oxetcd_fs::free_bytes(&self.member_dir))
            .unwrap_or(u64::MAX)
    }

    /// Whether the `snap` directory can be moved aside. A symbolic link or a mount point cannot.
    pub(super) fn can_set_aside(&self) -> bool {
        !self.snap_dir.exists() || self.is_own_dir(&self.snap_dir)
    }

    fn is_own_dir(&self, dir: &Path) -> bool {
        let both = dir.symlink_metadata().ok().zip(self.member_dir.metadata().ok());
        dir.parent() == Some(&self.member_dir)
            && both.is_some_and(|(dir, parent)| dir.is_dir() && dir.dev() == parent.dev())
    }

    /// Moves the data into a new directory, which it returns. If that is interrupted, the next startup moves
    /// the rest.
    pub(super) fn set_aside(&self) -> Result<PathBuf, FatalError> {
        let log = Wal::files(&OsDisk, &self.wal_dir);
        // A failed listing looks like an empty one, and the log would stay behind.
        if log.is_empty() && self.has_log()? {
            return Err(failed(&self.wal_dir)(io::Error::other("cannot list the write-ahead log")));
        }
        if let Some(locked) = log.iter().find(|file| OsDisk.is_locked(file).unwrap_or(false)) {
            return Err(DataError::InUse { dir: self.member_dir.clone(), locked: locked.clone() }.into());
        }
        let is_free =
            |name: &String| !self.member_dir.join(name).exists() && !self.wal_dir.join(name).exists();
        let name =
            (1..u32::MAX).map(|number| format!("{SET_ASIDE}{number}")).find(is_free).unwrap_or_default();
        let aside = self.member_dir.join(&name);
        let mut moves = match self.is_own_dir(&self.wal_dir) {
            true => vec![(self.wal_dir.clone(), aside.clone())],
            false => log.into_iter().map(|file| (file, self.wal_dir.join(&name))).collect(),
        };
        moves.extend(self.snap_dir.exists().then(|| (self.snap_dir.clone(), aside.clone())));
        for (from, dir) in moves {
            let to = dir.join(from.file_name().unwrap_or_default());
            let moved = make_dir(&dir).and_then(|()| oxetcd_fs::rename(&from, &to));
            moved.and_then(|()| sync_name(&from)).map_err(failed(&from))?;
        }
        Ok(aside)
    }
}

/// Saves the ids and the peers of the opened data in the record.
///
/// # Errors
/// When the record cannot be read, or must be written and cannot.
pub fn opened(node: &OpenedNode) -> Result<(), FatalError> {
    let files = MemberFiles::of(node.prepared().config());
    let (member_id, cluster_id, members) = node.membership();
    let members: Vec<_> = members.iter().map(super::listed).collect();
    let old = files.load()?.unwrap_or_default();
    let saved = files.save(&old.reopened(member_id.get(), cluster_id.get(), &members));
    // A member must be able to start on a full disk, so that space can be freed. The failure is fatal
    // only if the old record would let this id start again after a loss of the WAL.
    if let Err(error) = &saved
        && !old.could_start(member_id.get())
    {
        tracing::warn!(%error, "continuing with an outdated file");
        return Ok(());
    }
    saved
}

fn names(dir: &Path) -> Result<Vec<String>, FatalError> {
    match OsDisk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(failed(dir)),
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> FatalError {
    move |source| AutopilotError::File { path: path.to_owned(), source }.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_testkit::syncs::{Trace, step};

    #[test]
    fn the_record_and_data_that_are_set_aside_are_synced() {
        let trace = Trace::of(|root| {
            let files = MemberFiles::of(&Config::parse_flags([format!("--data-dir={}", root.display())])?);
            make_dir(&files.snap_dir)?;
            step("save");
            files.save(&Record::default())?;
            step("set aside");
            files.set_aside()?;
            Ok(())
        });
        let Some(trace) = trace else { return };
        trace.assert_ends_with("save", &["write *.tmp", "sync *.tmp", "rename * *.json", "sync member"]);
        trace.assert_ends_with("set aside", &["rename * */snap", "sync */set-aside-1", "sync member"]);
    }

    #[test]
    fn a_log_that_cannot_be_listed_is_not_taken_for_none() -> Result<(), Box<dyn std::error::Error>> {
        let root = tempfile::tempdir()?;
        let files = MemberFiles::of(&Config::parse_flags([format!("--data-dir={}", root.path().display())])?);
        make_dir(&files.snap_dir)?;
        assert!(!files.has_log()?);
        // A link to itself cannot be listed, even by root.
        std::os::unix::fs::symlink("wal", &files.wal_dir)?;
        assert!(files.has_log().is_err() && files.set_aside().is_err());
        assert!(files.snap_dir.exists());
        Ok(())
    }
}
