//! `--force-new-cluster`: one member's log is rewritten so that it forms a single-member cluster.
//!
//! For recovery from permanent quorum loss. Uncommitted entries are dropped; then entries that remove all other members
//! are appended and marked committed. That is safe only when the others are gone.
//!
//! The first start with the flag is an operator's decision: it consults no peer, and lifts the stored refusals of the log. But the
//! flag is easily forgotten in a unit or a manifest. So if the previous start had it too, it lifts nothing, and is ignored while the
//! cluster has a quorum.

use super::{BootOptions, findings, log::Log};
use crate::{Divergence, FatalError, MembershipError, log::raft::conf_change};
use oxetcd_consensus::raftpb::{Entry, EntryType};
use oxetcd_datadir::{Marker, members::Membership};
use oxetcd_machine::{Member, MemberChange};
use prost::Message;

/// This member's id, and its cluster's.
#[derive(Clone, Copy)]
pub(crate) struct Ids {
    pub(crate) member: u64,
    pub(crate) cluster: u64,
}

/// Asks these voters whether they have a quorum, with this member or without it. It may block.
pub(crate) type HasQuorum<'a> = &'a dyn Fn(Ids, Vec<Member>) -> bool;

/// Acts on the flag, or on its absence. Returns whether a new cluster was forced. `membership` is as of `applied`, the last applied
/// index, and `None` for a new log.
///
/// # Errors
/// When a stored refusal stands, or the log cannot be read or written.
pub(super) fn run(
    options: &BootOptions,
    log: &mut Log,
    applied: u64,
    membership: Option<Membership>,
    has_quorum: HasQuorum<'_>,
) -> Result<bool, FatalError> {
    let snap_dir = &options.data_dir.join("member/snap");
    let id = log.member_id;
    if !options.force_new_cluster {
        findings::clear(&[Marker::Forced], snap_dir)?;
        return findings::check_log(snap_dir, id, log.restored.snapshot_index).map(|()| false);
    }
    let is_repeated = Marker::Forced.exists(snap_dir);
    if is_repeated {
        tracing::warn!(
            "the previous start had --force-new-cluster too: remove the flag. To force another new cluster, delete {} first",
            Marker::Forced.path(snap_dir).display()
        );
        findings::check_log(snap_dir, id, log.restored.snapshot_index)?;
    }
    if let Some(membership) = membership {
        let membership = committed_membership(log, applied, membership, options.cluster.max_learners)?;
        let voters = membership.members.values().filter(|member| !member.is_learner);
        if is_repeated && has_quorum(Ids { member: id, cluster: log.cluster_id }, voters.cloned().collect()) {
            tracing::warn!("ignored --force-new-cluster, because the cluster has a quorum");
            return Ok(false);
        }
        // Outvoted data may be damaged, and no majority could tell afterwards.
        if let Some(evidence) = findings::stored_divergence(snap_dir)
            && (is_repeated || evidence == Divergence::Outvoted)
        {
            return Err(MembershipError::Diverged { id, evidence }.into());
        }
        rewrite(log, applied, &membership)?;
    }
    if !is_repeated {
        // In this order, so that a start which is killed in between is repeated as the first.
        findings::clear(&Marker::OF_LOG, snap_dir)?;
        if let Err(error) = Marker::Forced.store(snap_dir) {
            tracing::warn!(%error, "cannot store that this start was forced; remove --force-new-cluster before the next one");
        }
    }
    Ok(true)
}

/// The index of the last entry that is known to be committed.
fn last_committed(log: &Log, applied: u64) -> u64 {
    // The commit index is written lazily, but every applied entry was committed.
    log.restored.hard_state.commit().max(applied).min(log.last_index())
}

/// `membership` after the committed entries that are not applied yet.
fn committed_membership(
    log: &Log,
    applied: u64,
    mut membership: Membership,
    max_learners: usize,
) -> Result<Membership, FatalError> {
    let first_unapplied = applied.max(log.restored.snapshot_index) + 1;
    for entry in log.entries.read(first_unapplied..=last_committed(log, applied)) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange {
            membership.apply(&conf_change::decode(&entry)?.1, max_learners);
        }
    }
    Ok(membership)
}

/// Drops the uncommitted entries, and appends those that leave only this member of `membership`.
fn rewrite(log: &mut Log, applied: u64, membership: &Membership) -> Result<(), FatalError> {
    let logged = log.last_index();
    let kept = last_committed(log, applied);
    log.entries.truncate_after(kept);

    let changes = changes_to_leave_only(log.member_id, membership);
    let hard_state = &mut log.restored.hard_state;
    let term = hard_state.term();
    let added: Vec<Entry> =
        (kept + 1..).zip(changes).map(|(index, change)| change_entry(term, index, change)).collect();
    hard_state.commit = Some(kept + added.len() as u64);
    log.wal.append(&added, Some(hard_state), true)?;
    tracing::warn!(
        dropped = logged - kept,
        removed = membership.members.len().saturating_sub(1),
        "forced a new cluster of this member alone"
    );
    Ok(())
}

/// The changes that make member `me` the only member. It becomes a voter first, because a cluster must always have one.
fn changes_to_leave_only(me: u64, membership: &Membership) -> Vec<MemberChange> {
    let mut changes = Vec::new();
    match membership.members.get(&me) {
        None => {
            let peer_urls = vec!["http://localhost:2380".to_owned()];
            changes.push(MemberChange::Add(Member { id: me, peer_urls, ..Member::default() }));
        }
        Some(member) if member.is_learner => changes.push(MemberChange::Promote(me)),
        Some(_) => {}
    }
    let others = membership.members.keys().filter(|id| **id != me);
    changes.extend(others.map(|id| MemberChange::Remove(*id)));
    changes
}

/// The log entry for `change`. Its request id is 0, since no client waits for it.
fn change_entry(term: u64, index: u64, change: MemberChange) -> Entry {
    Entry {
        r#type: Some(EntryType::EntryConfChange.into()),
        term: Some(term),
        index: Some(index),
        data: Some(conf_change::encode(0, change).encode_to_vec().into()),
    }
}
