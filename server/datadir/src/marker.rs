//! What a start must remember of earlier ones, because a supervisor restarts whatever exits.
//!
//! A refusal needs a witness, and some later start will find none: a peer is down, or the leader has changed. So the refusal leaves a
//! marker. That is a file which counts by its existence, as a [`Finding`](crate::Finding) does, but it does not say that the data are damaged.

use crate::sync_name;
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};

/// A fact about an earlier start. All methods take the member's `member/snap`.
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
    /// A committed entry differs from a leader's. No hash can disprove that: it covers neither leases, nor users, nor v2 keys.
    ConflictingLog,
    /// This member has founded its cluster alone, and not from a backup.
    FoundedEmpty,
    /// The last start had `--force-new-cluster`.
    Forced,
}

impl Marker {
    /// The markers that concern one log, and end with it.
    pub const OF_LOG: [Marker; 6] = [
        Marker::Disputed,
        Marker::LostEntries,
        Marker::UnlistedPeer,
        Marker::Diverged,
        Marker::ConflictingLog,
        Marker::FoundedEmpty,
    ];

    /// The path of its file. A log's refusals are in `snap_dir`, and so move with the data. The others are beside it, because
    /// any file in there counts as data.
    pub fn path(self, snap_dir: &Path) -> PathBuf {
        match self {
            Marker::Wiped => snap_dir.with_file_name("refused.wiped"),
            Marker::LostEntries => snap_dir.join("refused.lost-entries"),
            Marker::UnlistedPeer => snap_dir.join("refused.unlisted-peer"),
            Marker::Disputed => snap_dir.join("refused.disputed"),
            Marker::Diverged => snap_dir.join("refused.diverged"),
            Marker::ConflictingLog => snap_dir.join("refused.conflicting-log"),
            Marker::FoundedEmpty => snap_dir.with_file_name("founded-empty"),
            Marker::Forced => snap_dir.with_file_name("forced-new-cluster"),
        }
    }

    /// Whether it is stored.
    pub fn exists(self, snap_dir: &Path) -> bool {
        self.path(snap_dir).exists()
    }

    /// Stores it durably.
    ///
    /// # Errors
    /// File system errors.
    pub fn store(self, snap_dir: &Path) -> io::Result<()> {
        store_file(&self.path(snap_dir))
    }

    /// Stores it durably, and then tries to add `note`. So a full disk still takes the marker.
    ///
    /// # Errors
    /// File system errors, except those of the note.
    #[doc(hidden)]
    pub fn store_noting(self, snap_dir: &Path, note: &str) -> io::Result<()> {
        self.store(snap_dir)?;
        if let Ok(mut file) = File::create(self.path(snap_dir)) {
            let _ = file.write_all(note.as_bytes()).and_then(|()| file.sync_all());
        }
        Ok(())
    }

    /// Its note, which is empty if it cannot be read; `None` if it is not stored.
    #[doc(hidden)]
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
