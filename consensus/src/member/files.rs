//! A member's directory: the log in `wal/`, and the snapshot that it continues in `snap/`.
//!
//! **Every startup begins from a snapshot.** The new directory of an initial member gets a snapshot of its
//! initial state, and a member that joins applies nothing before it has the leader's snapshot. So even a
//! state that persists itself is replaced at startup, and no command is applied to it twice. The initial
//! members' states may differ. They later adopt the leader's state through the log; see `initial_state`.
//!
//! **An interrupted creation can be repeated.** The log is created before the first snapshot, because its
//! lock keeps other processes out. An initial member's log counts as new until it has the record of the first
//! snapshot. Until then the member has sent no message, so starting over breaks no promise.
//!
//! **A directory of format 1 stays readable by earlier releases until the membership changes.** After a
//! change, an earlier release must not run on it, because that release would take the initial members for the
//! voters. The format in the log's header cannot be changed. Instead, the earlier release stops at the entry
//! of the change, and cannot skip that entry because the later snapshots are in `snap2/`, where it does not
//! look.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use super::snapshot::{self, FIRST, Position};
use super::{MemberConfig, MemberError, Membership, Replicated};
use crate::disk::Disk;
use crate::node::RestoredLog;
use crate::pb::{raftpb::Snapshot, walpb};
use crate::replica::order::snapshot_record;
use crate::snap::{SnapError, SnapStore};
use crate::wal::{Wal, WalError};

/// The format version of new directories, and of their entries and snapshots.
const FORMAT: u32 = 2;

/// What to do with a directory that holds no member. `Member::reopen` fails, so that a member whose volume is
/// not mounted cannot start afresh. It gets `NotFound` even if only the log is lost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfMissing {
    Create,
    Fail,
}

pub(super) struct Files {
    pub(super) wal: Wal,
    snaps: SnapStore,
    /// The snapshots in `snap2/`. Present only in a directory that was created in format 1.
    extended_snaps: Option<SnapStore>,
    /// The highest snapshot index whose record is synced in the WAL. Only the assertion in `release` uses it.
    recorded_index: u64,
    is_purge_failing: bool,
}

impl Files {
    /// Opens or creates the directory. The returned log continues a snapshot, unless the member has yet to
    /// join.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: &MemberConfig,
        state: &impl Replicated,
        if_missing: IfMissing,
    ) -> Result<(Files, RestoredLog), MemberError> {
        let may_create = || match if_missing {
            IfMissing::Create => Ok(()),
            IfMissing::Fail => Err(MemberError::NotFound(dir.to_owned())),
        };
        // The log's header names its owner. A member must not run on another member's votes, or derive its
        // voters from other initial members.
        let members: Vec<_> = config.members.iter().map(u64::to_string).collect();
        let owner = |format| format!("member {} of {} in format {format}", config.id, members.join(","));
        let expected = owner(FORMAT);
        let wal_dir = dir.join("wal");
        let extended_dir = dir.join("snap2");
        let snaps = SnapStore::new(disk.clone(), &dir.join("snap"));
        // An I/O error is passed up, so that an unreadable log is not reported as lost.
        if !Wal::exists(&*disk, &wal_dir)? {
            may_create()?;
            // `snap/` is created before the log, because this branch does not run once the log exists.
            create_durably(&*disk, &dir.join("snap"))?;
            // Snapshots prove that this member has run. With a new log it would forget its votes and
            // acknowledgements. `snap2/` is usually missing, which `positions` would report as an error.
            if !snaps.positions()?.is_empty() || has_files(&*disk, &extended_dir)? {
                return Err(MemberError::MissingLog(dir.to_owned()));
            }
            Wal::create(disk.clone(), &wal_dir, expected.as_bytes(), config.wal)?.close()?;
        }
        let (mut wal, mut replay) = Wal::open_newest(disk.clone(), &wal_dir, config.wal)?;
        let mut extended_snaps = None;
        if replay.metadata == owner(1) {
            create_durably(&*disk, &extended_dir)?;
            extended_snaps = Some(SnapStore::new(disk.clone(), &extended_dir));
        } else if replay.metadata != expected {
            let found = replay.metadata.escape_ascii().to_string();
            return Err(MemberError::WrongDirectory { dir: dir.to_owned(), found, expected });
        }
        // The log's lock keeps other processes from saving a snapshot now. A failure costs only disk space.
        for store in extended_snaps.iter().chain([&snaps]) {
            if let Err(error) = store.remove_unfinished() {
                tracing::warn!(%error, "failed to remove an unfinished snapshot file");
            }
        }
        // An initial member's log has no snapshot record only if its creation is unfinished. A later snapshot
        // file shows that the log was replaced instead. A member that joins is exempt: it has no record until
        // the leader's snapshot arrives, and a crash may leave that snapshot's file without one.
        if replay.start.index() == 0 && config.is_initial_member() {
            for store in extended_snaps.iter().chain([&snaps]) {
                if store.positions()?.iter().any(|(_, index)| *index > FIRST.index) {
                    return Err(MemberError::MissingLog(dir.to_owned()));
                }
            }
            may_create()?;
            let first =
                snapshot::encode(state, FIRST, &Membership::initial(&config.members), &config.members)?;
            // The file must be durable before the record that names it.
            snaps.save(&first)?;
            wal.save_snapshot(&snapshot_record(&first))?;
            // The log is read again, so that this startup begins at the first snapshot as all later ones do.
            wal.close()?;
            (wal, replay) = Wal::open_newest(disk, &wal_dir, config.wal)?;
        }
        let recorded_index = replay.start.index();
        Ok((Files { wal, snaps, extended_snaps, recorded_index, is_purge_failing: false }, replay.into()))
    }

    /// Whether an earlier release created the directory. Such a release logs no common initial state, so this
    /// member's requests must not wait for one.
    pub(super) fn began_in_format_1(&self) -> bool {
        self.extended_snaps.is_some()
    }

    /// Writes a snapshot's file durably. A restart ignores the file until `record` has logged it. A snapshot
    /// is *extended* if it has a header, which an earlier release would take for a part of the state. Every
    /// snapshot has that header once the membership differs from the initial one.
    pub(super) fn save(&self, snapshot: &Snapshot) -> Result<(), SnapError> {
        match &self.extended_snaps {
            Some(store) if snapshot::is_extended(snapshot) => store.save(snapshot),
            _ => self.snaps.save(snapshot),
        }
    }

    /// Syncs the WAL record of a snapshot whose file is saved. A restart then begins from that snapshot.
    ///
    /// Records must come in ascending order of index, which the replica ensures. A restart uses the last
    /// record and not the highest, and `release` may have removed an older snapshot's file and log.
    pub(super) fn record(&mut self, record: &walpb::Snapshot) -> Result<(), WalError> {
        self.wal.save_snapshot(record)?;
        // `max` is only defensive: the replica never passes a lower index.
        self.recorded_index = self.recorded_index.max(record.index());
        Ok(())
    }

    pub(super) fn load(&self, Position { term, index }: Position) -> Result<Snapshot, SnapError> {
        match &self.extended_snaps {
            Some(store) if store.positions()?.contains(&(term, index)) => store.load(term, index),
            _ => self.snaps.load(term, index),
        }
    }

    /// Removes the WAL segments and snapshot files that the recorded snapshot at `index` has made obsolete. A
    /// failure costs only disk space: it is logged once, and the next snapshot tries again.
    ///
    /// Followers do not need those segments, because a `Member` serves them from memory. Newer snapshot files
    /// stay, since their records may be about to follow. The assertion is only defensive: the replica records
    /// each snapshot before it asks for the release.
    pub(super) fn release(&mut self, index: u64) {
        assert!(index <= self.recorded_index, "the log is released only up to a synced snapshot record");
        self.wal.release_to(index);
        // The 1 and the 0 are the numbers of files to keep in any case. They keep no spare file: the 1 is the
        // segment that is being written, and neither call removes a file that a restart needs.
        let mut failure = self.wal.purge(1).err().map(MemberError::from);
        for store in self.extended_snaps.iter().chain([&self.snaps]) {
            failure = failure.or(store.purge(index, 0).err().map(MemberError::from));
        }
        match &failure {
            Some(error) if !self.is_purge_failing => {
                tracing::warn!(%error, "failed to purge old files; will keep trying");
            }
            None if self.is_purge_failing => tracing::info!("purging old files works again"),
            _ => {}
        }
        self.is_purge_failing = failure.is_some();
    }
}

fn has_files(disk: &dyn Disk, dir: &Path) -> Result<bool, SnapError> {
    match disk.list(dir) {
        Ok(names) => Ok(!names.is_empty()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(source) => Err(SnapError::Io { action: "list", path: dir.to_owned(), source }),
    }
}

/// Creates `dir`, and syncs all its parents, any of which may be new.
fn create_durably(disk: &dyn Disk, dir: &Path) -> Result<(), SnapError> {
    disk.create_dir(dir).map_err(|source| SnapError::Io {
        action: "create",
        path: dir.to_owned(),
        source,
    })?;
    for parent in dir.ancestors().skip(1) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        // An existing ancestor may be unreadable, or lie above a mount point on a file system that cannot
        // sync directories. It is skipped so that startup succeeds, although a new name in it is then not
        // synced. The directories of the log and the snapshots themselves must support the sync.
        if let Err(source) = disk.sync_dir(parent)
            && ![ErrorKind::PermissionDenied, ErrorKind::InvalidInput].contains(&source.kind())
        {
            return Err(SnapError::Io { action: "sync", path: parent.to_owned(), source });
        }
    }
    Ok(())
}
