//! When a member may let go of its log: commit, sync, write the snapshot's file, and only then release.
//!
//! The engine itself is a raft snapshot's content. Until it has synced an entry, the log holds the only durable copy.

use crate::FatalError;
use oxetcd_datadir::Export;
use oxetcd_storage::Buffer;
use std::{ops::Deref, sync::Arc};

/// The member's files and its log.
pub trait SnapshotHost {
    /// The write buffer of the current state machine.
    fn buffer(&self) -> Arc<Buffer>;

    /// Commits the write buffer without a sync, and opens a consistent view of the engine.
    fn view(&self) -> Result<Box<dyn Deref<Target = Export>>, FatalError>;

    /// Writes and syncs the snapshot file that describes `view`.
    fn save_file(&mut self, view: &Export) -> Result<(), FatalError>;

    /// Lets the log discard the entries that the file just saved covers.
    fn release_log(&mut self) -> Result<(), FatalError>;
}

/// Decides when a snapshot is due, and takes it.
#[derive(Debug)]
pub struct Snapshots {
    /// The index of the newest snapshot.
    pub index: u64,
    /// Entries between two snapshots (`--snapshot-count`).
    pub interval: u64,
    /// Whether the newest snapshot is unreadable or names the wrong members, so that etcd could not start from it.
    pub is_outdated: bool,
    /// A volatile engine is rebuilt from the whole log at each start, so no snapshot is saved.
    pub is_engine_volatile: bool,
}

impl Snapshots {
    /// Whether a snapshot is due once the entry at `applied` is applied.
    pub fn is_due(&self, applied: u64, is_log_large: bool) -> bool {
        let interval = if is_log_large || self.is_outdated { 1 } else { self.interval };
        applied >= self.index.saturating_add(interval)
    }

    /// Saves a snapshot of all that is applied, and releases the log before it.
    ///
    /// # Errors
    /// When the engine or the host fails. The log is then kept.
    pub fn save(&mut self, host: &mut impl SnapshotHost) -> Result<(), FatalError> {
        if self.is_engine_volatile {
            return Ok(());
        }
        // The view comes before the sync, because applying goes on: a later one could name entries that the sync missed.
        let view = host.view()?;
        host.buffer().engine().sync()?;
        let index = view.applied().index;
        if index <= self.index {
            return Ok(());
        }
        // The file comes before the log's record of it, from which the next start replays.
        host.save_file(&view)?;
        (self.index, self.is_outdated) = (index, false);
        host.release_log()
    }
}
