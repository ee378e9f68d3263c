//! Replaces the whole state of a running member with a snapshot from the leader.
//!
//! By now the received database is durable as `<index>.snap.db`, and the WAL has recorded the snapshot. If
//! the process dies during the installation, startup finds the engine behind the WAL, and installs that file
//! again. The file therefore stays until the engine has its data durably: the bolt engine renames it to `db`,
//! and for other engines it is removed last.
//!
//! The new state machine is built while the old one still serves reads, and replaces it atomically. Reads in
//! progress finish on the old one; its files are removed after the last of them.
//!
//! The commit loop and a compaction may still write to the old state machine meanwhile. They cannot touch the
//! new data: the old bolt engine keeps the file that the rename has unlinked, and other engines are built in
//! a new directory. Changes that stay in the old write buffer are dropped, since the snapshot covers them.

use crate::{
    FatalError,
    bootstrap::{install, members},
    cluster_view::ClusterView,
    database::Database,
    log::Snapshot,
};
use oxetcd_consensus::raftpb::SnapshotMetadata;
use oxetcd_datadir::{EngineDir, checksum_file};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::Machine;
use oxetcd_mvcc::{Compaction, internal::IndexBuilder};
use oxetcd_storage::{Buffer, UnlinkedFile};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// How often to check whether the old state still has readers.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Builds a new state machine from a received snapshot.
pub(crate) struct SnapshotInstall {
    pub(crate) home: EngineDir,
    /// The directory of the current engine.
    pub(crate) dir: Option<PathBuf>,
    pub(crate) leases: LeaseConfig,
    /// The size of the parts in which the new store reads large ranges.
    pub(crate) part_bytes: usize,
}

impl SnapshotInstall {
    /// Replaces the current state by the snapshot's. Returns a compaction that was in progress on its sender.
    ///
    /// # Errors
    /// When the snapshot's database is missing or damaged, or the engine fails. Both are fatal.
    pub(crate) fn restore(
        &mut self,
        database: &Database,
        cluster: &ClusterView,
        snapshot: &Snapshot,
    ) -> Result<Option<Compaction>, FatalError> {
        // If the data directory was replaced under this member, its paths now lead to files that are not its
        // own.
        database.check_files()?;
        let conf_state = snapshot.conf_state.as_deref().map(oxetcd_datadir::decode_conf_state).transpose()?;
        let metadata =
            &SnapshotMetadata { index: Some(snapshot.index), term: Some(snapshot.term), conf_state };
        // The bolt engine builds the key index while it installs the file, which saves a second pass.
        let mut keys = IndexBuilder::default();
        let installed = install::install_snapshot(&self.home, snapshot.index, Some(&mut keys))?;
        // A new directory gets the Unix owner and mode of the one that it replaces.
        install::keep_ownership(self.dir.as_deref(), &installed);
        let buffer = Arc::new(Buffer::new(installed.engine));
        // The sender may be etcd, which lets its stored membership go stale. The records are corrected before
        // the state machine loads them. They are not committed here: the installation has marked the database
        // as stale, so a startup after a crash corrects them again.
        members::establish_received(&buffer, self.home.snap_dir(), metadata)?;
        let (machine, compaction) =
            Machine::open(buffer, self.leases, |buffer, leased| keys.open(buffer, leased))?;
        machine.store().set_part_bytes(self.part_bytes);
        if !self.home.is_volatile() {
            checksum_file::keep(machine.store(), self.home.snap_dir())?;
        }
        let old = database.replace_machine(machine);
        // The role is cached from the member list, which has just been replaced.
        cluster.update_role();
        let old_dir = std::mem::replace(&mut self.dir, installed.dir);
        retire(&old, old_dir);
        if !self.home.is_volatile() {
            // The engine has synced the data. A volatile engine has no files, and needs this one at the next
            // startup.
            let received = install::snapshot_path(self.home.snap_dir(), metadata.index());
            if let Err(error) = remove_gradually(&received) {
                tracing::warn!(path = %received.display(), %error, "cannot remove an installed database");
            }
        }
        Ok(compaction)
    }
}

/// Removes the files of a replaced state machine once its last reader is done. If the process ends first, the
/// next startup removes them.
fn retire(machine: &Arc<Machine>, dir: Option<PathBuf>) {
    let Some(dir) = dir else { return };
    let mut buffer = machine.buffer().clone();
    let wait = move || {
        // This thread closes the engine, so that it is closed before its files are deleted.
        while let Err(in_use) = Arc::try_unwrap(buffer) {
            buffer = in_use;
            std::thread::sleep(POLL_INTERVAL);
        }
        if let Err(error) = remove_gradually(&dir) {
            tracing::warn!(path = %dir.display(), %error, "cannot remove the replaced database");
        }
    };
    if let Err(error) = crate::tasks::job_thread("retire", wait) {
        tracing::warn!(%error, "the replaced database will be removed at the next start");
    }
}

/// Removes a file or directory. The files are kept open until the unlink is durable, and their blocks are
/// then freed gradually in the background, because freeing a large file at once can stall the syncs of the
/// WAL.
fn remove_gradually(path: &Path) -> io::Result<()> {
    let _files = if path.is_file() {
        vec![UnlinkedFile::unlink(path)?]
    } else if path.is_symlink() {
        Vec::new()
    } else {
        UnlinkedFile::unlink_all(path)
    };
    oxetcd_datadir::remove(path)?;
    oxetcd_fs::sync_name(path)
}

#[cfg(test)]
mod tests {
    use oxetcd_testkit::syncs::{Trace, step};

    #[test]
    fn the_removal_of_an_installed_database_is_synced() {
        let trace = Trace::of(|root| {
            std::fs::write(root.join("received"), "data")?;
            step("remove");
            Ok(super::remove_gradually(&root.join("received"))?)
        });
        let Some(trace) = trace else { return };
        trace.assert_starts_with("remove", &["remove received", "sync ."]);
    }
}
