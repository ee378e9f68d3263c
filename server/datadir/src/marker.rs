//! Marker files, which record facts that must survive a restart.
//!
//! A member with lost or wrong data refuses to run once a peer shows it the problem. A supervisor then
//! restarts it, and at some later startup that peer is down, or the leader has changed. The member would then
//! join with its bad data. So a refusal leaves a marker, a file whose existence is the record. Unlike a
//! [`Finding`](crate::Finding), a marker does not say that the data are damaged.

use oxetcd_fs::sync_name;
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};

/// A fact about an earlier run. All methods take the member's directory `member/snap`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Marker {
    /// The directory was empty, but a peer knew that this member had served.
    Wiped,
    /// A leader has shown that the log lacks entries which this member had acknowledged.
    LostEntries,
    /// This member took itself for the sole voter, but another member of its cluster addressed it.
    UnlistedPeer,
    /// A voter had other data, and too few others answered to say who is right.
    Disputed,
    /// The majority has another history, so these data may hold writes that exist nowhere else.
    Diverged,
    /// A committed entry differs from a leader's. No hash can disprove that: it covers neither leases, nor
    /// users, nor v2 keys.
    ConflictingLog,
    /// This member bootstrapped its cluster alone, and not from a backup.
    BootstrappedEmpty,
    /// The last start had `--force-new-cluster`.
    Forced,
    /// A forced start may have lost acknowledged writes, and has not yet bumped the revision.
    BumpPending,
    /// A restore of several members has left a provisional revision. The note is this member's vote on the final one.
    Restored,
    /// This member has served from an external database.
    OnDatastore,
    /// This member's data come from etcd, which could not start on them again after a v2 write.
    FromEtcd,
}

impl Marker {
    /// The path of the marker's file. The refusals that concern a log are in `snap_dir`, so they move with
    /// the data. The other markers are beside that directory, because any file inside it counts as data.
    pub fn path(self, snap_dir: &Path) -> PathBuf {
        match self {
            Marker::Wiped => snap_dir.with_file_name("refused.wiped"),
            Marker::LostEntries => snap_dir.join("refused.lost-entries"),
            Marker::UnlistedPeer => snap_dir.join("refused.unlisted-peer"),
            Marker::Disputed => snap_dir.join("refused.disputed"),
            Marker::Diverged => snap_dir.join("refused.diverged"),
            Marker::ConflictingLog => snap_dir.join("refused.conflicting-log"),
            Marker::BootstrappedEmpty => snap_dir.with_file_name("founded-empty"),
            Marker::Forced => snap_dir.with_file_name("forced-new-cluster"),
            Marker::BumpPending => snap_dir.with_file_name("bump-pending"),
            Marker::Restored => snap_dir.with_file_name("restored"),
            Marker::OnDatastore => snap_dir.with_file_name("on-datastore"),
            Marker::FromEtcd => snap_dir.with_file_name("from-etcd"),
        }
    }

    /// Whether it is stored.
    pub fn exists(self, snap_dir: &Path) -> bool {
        self.path(snap_dir).exists()
    }

    /// Stores the marker durably, and then tries to write `note` into it. The empty file comes first, so that
    /// the marker is stored even on a full disk.
    ///
    /// # Errors
    /// File system errors, except those of the note.
    pub fn store(self, snap_dir: &Path, note: &str) -> io::Result<()> {
        store_file(&self.path(snap_dir))?;
        if !note.is_empty()
            && let Ok(mut file) = File::create(self.path(snap_dir))
        {
            let _ = file.write_all(note.as_bytes()).and_then(|()| file.sync_all());
        }
        Ok(())
    }

    /// Its note, which is empty if it cannot be read; `None` if it is not stored.
    pub fn note(self, snap_dir: &Path) -> Option<String> {
        self.exists(snap_dir).then(|| fs::read_to_string(self.path(snap_dir)).unwrap_or_default())
    }

    /// Removes it durably, if it is stored.
    ///
    /// # Errors
    /// File system errors.
    pub fn clear(self, snap_dir: &Path) -> io::Result<()> {
        clear_file(&self.path(snap_dir))
    }
}

pub(crate) fn store_file(path: &Path) -> io::Result<()> {
    File::options().append(true).create(true).open(path)?.sync_all()?;
    sync_name(path)
}

pub(crate) fn clear_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| sync_name(path)),
    }
}
