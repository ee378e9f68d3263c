//! A dry run of startup, on files that are open only for reading. If it refuses a data directory that etcd
//! wrote last (a *takeover*), nothing has been written, and etcd can still start on it.
//!
//! The checks are those of [`boot`](super::boot), in its order.

use super::{
    install,
    log::{exists, open_error},
    members::MemberStart,
    open::{check_storage_version, check_wal_is_not_lost, check_wal_reaches_applied},
};
use crate::{DataError, FatalError};
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_config::Config;
use oxetcd_consensus::{OsDisk, RestoredLog, Wal, internal::WalEntries};
use oxetcd_datadir::{Database, EngineDir, Offline};
use oxetcd_machine::{Member, MemberId, meta};
use oxetcd_storage::{Buffer, Memory, Table};
use prost::Message;
use std::{path::PathBuf, sync::Arc, time::Duration};

/// How long to wait for the database's lock, which an exiting etcd may still hold.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// The settings for a dry run.
pub(crate) struct DryRun {
    data_dir: PathBuf,
    start: MemberStart,
}

/// The result of a dry run that has not failed.
pub(crate) enum DryRunOutcome {
    /// The files were accepted. `buffer` holds the corrected records, and cannot be committed.
    Passed { id: MemberId, members: Vec<Member>, buffer: Arc<Buffer> },
    /// There are no data yet.
    Empty,
    /// Nothing is known, because a start must write first: it opens another engine than bolt, or installs a
    /// leader's snapshot.
    NeedsWrites,
}

impl DryRun {
    pub(crate) fn of(config: &Config) -> Self {
        DryRun { data_dir: config.member.data_dir.clone(), start: MemberStart::of_config(config) }
    }

    /// Whether a process runs on the files.
    pub(crate) fn is_in_use(&self) -> bool {
        Wal::is_in_use(&OsDisk, &self.start.wal_dir)
    }

    /// Whether etcd wrote the files last.
    pub(crate) fn is_takeover(&self) -> bool {
        let file = install::etcd_db_path(&self.start.snap_dir);
        file.exists() && EngineDir::found_in(&self.start.snap_dir).is_none() && !Database::is_ours(&file)
    }

    /// Runs the dry run ahead of a real start, if that is a takeover. Returns the members if it passed.
    ///
    /// # Errors
    /// Only [`DataError::NotTakenOver`]. The real start meets any other failure again, and reports it with
    /// advice, or in the form by which autopilot decides on a replacement.
    pub(crate) fn refuse_early(&self) -> Result<Option<Vec<Member>>, FatalError> {
        match self.is_takeover().then(|| self.run()) {
            Some(Ok(DryRunOutcome::Passed { members, .. })) => Ok(Some(members)),
            Some(Err(refusal @ FatalError::Data(DataError::NotTakenOver(_)))) => Err(refusal),
            _ => Ok(None),
        }
    }

    /// Runs the dry run, up to the established membership.
    ///
    /// # Errors
    /// Whatever would stop a start up to there.
    pub(crate) fn run(&self) -> Result<DryRunOutcome, FatalError> {
        let MemberStart { snap_dir, wal_dir, .. } = &self.start;
        if EngineDir::found_in(snap_dir).is_some() {
            return Ok(DryRunOutcome::NeedsWrites);
        }
        let path = install::etcd_db_path(snap_dir);
        let buffer = match path.metadata().is_ok_and(|file| file.len() > 0) {
            true => Buffer::new(Offline::File(path.clone()).open_engine(LOCK_WAIT)?),
            false => Buffer::new(Arc::new(Memory::new())),
        };
        let has_wal = exists(&OsDisk, wal_dir, &self.data_dir)?;
        check_wal_is_not_lost(&buffer, has_wal, wal_dir)?;
        check_storage_version(&buffer)?;
        if !has_wal {
            return Ok(DryRunOutcome::Empty);
        }
        let (replay, entries) = WalEntries::open(Arc::new(OsDisk), wal_dir)
            .map_err(|error| open_error(error, wal_dir, &self.data_dir))?;
        let metadata = Metadata::decode(replay.metadata.clone())
            .map_err(|source| DataError::WalMetadata { dir: wal_dir.clone(), source })?;
        let log = RestoredLog::from(replay);
        let index = log.snapshot_index;
        let applied = meta::applied(&buffer)?.index;
        if applied < index {
            let snapshot = install::snapshot_path(snap_dir, index);
            return match snapshot.exists() {
                true => Ok(DryRunOutcome::NeedsWrites),
                false => Err(DataError::EngineBehindWal { path, applied, index, snapshot }.into()),
            };
        }
        check_wal_reaches_applied(entries.last_index().unwrap_or(index), applied, wal_dir)?;
        if self.is_takeover() {
            // The mark makes `establish` treat the data as etcd's.
            buffer.begin().put(Table::Meta, meta::V2_STALE, "");
        }
        let established = self.start.establish(&buffer, &log, &entries, MemberId::new(metadata.node_id()))?;
        let members = established.membership.members.into_values().collect();
        Ok(DryRunOutcome::Passed { id: MemberId::new(metadata.node_id()), members, buffer: Arc::new(buffer) })
    }
}
