//! Bumps the revision after `--force-new-cluster`, if the other members may have acknowledged writes that this
//! one lacks. Clients may have seen the revisions of those writes; see [`oxetcd_machine::bump`].
//!
//! etcd's log has no entry for a bump, so it happens before the member runs. The log is applied to its end, and
//! a snapshot replaces it. A member that joins later therefore receives the bumped database, and does not replay
//! the log to another revision. A marker file outlives a crash in between, after which all of this is repeated.

use crate::{FatalError, raft_log::conf_change};
use oxetcd_consensus::{SnapStore, Wal, driver::snapshot_record, internal::WalEntries, raftpb::EntryType};
use oxetcd_datadir::{Export, bump, encode_state, members::Membership};
use oxetcd_machine::{Machine, MemberId, meta::Applied};
use oxetcd_mvcc::{Compaction, Progress};
use oxetcd_storage::{Buffer, Durability};
use std::time::SystemTime;

/// The write buffer is committed after this many entries, or records of a compaction.
const BATCH: usize = 1000;

/// The state of a member that has not run since its log was rewritten.
pub(super) struct ForcedData {
    pub(super) member_id: MemberId,
    pub(super) committed: u64,
    pub(super) machine: Machine,
    /// A compaction that was interrupted.
    pub(super) compaction: Option<Compaction>,
    /// The revision that a restore has left, if the members have not replaced it. The bump replaces it too, because
    /// it may be ahead of the clock, at which a later restore would continue.
    pub(super) provisional: Option<i64>,
}

impl ForcedData {
    /// Applies the committed `entries`, bumps the revision, and closes everything.
    pub(super) fn bump(
        self,
        mut wal: Wal,
        entries: WalEntries,
        snapshots: &SnapStore,
        max_learners: usize,
    ) -> Result<(), FatalError> {
        let ForcedData { member_id, committed, machine, compaction, provisional } = self;
        let buffer = machine.buffer();
        let mut membership = Membership::stored(buffer)?;
        // The compaction of a provisional revision is dropped. That of the bump covers the same records.
        finish(compaction.filter(|_| provisional.is_none()), buffer)?;
        for entry in entries.read(machine.applied()?.index + 1..=committed) {
            let entry = entry?;
            let at = Applied { index: entry.index(), term: entry.term() };
            if entry.r#type() == EntryType::EntryConfChange {
                let (_, change) = conf_change::decode(&entry)?;
                let accepted = membership.apply(&change, max_learners).then_some(change);
                machine.begin(0).apply_conf_change(
                    at,
                    accepted,
                    encode_state(&membership.raft.to_conf_state()),
                );
            } else {
                let (_, _, effects) =
                    machine.begin(0).apply(at, entry.data.unwrap_or_default(), &|_| false)?;
                finish(effects.compaction, buffer)?;
            }
            if at.index.is_multiple_of(BATCH as u64) {
                buffer.commit(Durability::Buffered)?;
            }
        }
        // The process that stored the marker may have died before it rewrote the log.
        if membership.members.keys().eq([&member_id]) {
            let mut newest = machine.store().revision();
            if provisional == Some(newest) {
                bump::withdraw(buffer, newest)?;
                newest -= bump::MARGIN;
            }
            let revision = bump::safe_revision(newest, bump::clock(SystemTime::now()));
            bump::in_place(buffer, revision)?;
            replace_log(buffer, snapshots, &mut wal)?;
            tracing::warn!(
                revision,
                "bumped the revision and compacted the history, because the removed members may have had later writes"
            );
        }
        Ok(wal.close()?)
    }
}

/// Replaces the applied entries by a snapshot, so that any other member needs a copy of the database.
pub(super) fn replace_log(buffer: &Buffer, snapshots: &SnapStore, wal: &mut Wal) -> Result<(), FatalError> {
    let snapshot = Export::new(buffer.checkpoint()?)?.raft_snapshot()?;
    snapshots.save(&snapshot)?;
    Ok(wal.save_snapshot(&snapshot_record(&snapshot))?)
}

fn finish(compaction: Option<Compaction>, buffer: &Buffer) -> Result<(), FatalError> {
    let Some(mut compaction) = compaction else { return Ok(()) };
    // No peer is left to compare the hash with.
    compaction.skip_hash();
    buffer.prepare_compaction()?;
    while compaction.run_batch(BATCH)? != Progress::Done {
        buffer.commit(Durability::Buffered)?;
    }
    Ok(())
}
