//! `--force-new-cluster`: one member's log is rewritten so that it forms a single-member cluster.
//!
//! For recovery from permanent quorum loss. Uncommitted entries are dropped; then entries that remove all other members
//! are appended and marked committed. No peer is consulted, so it is safe only when the others are gone.

use super::log::Log;
use crate::{FatalError, log::raft::conf_change};
use oxetcd_consensus::raftpb::{ConfChange, Entry, EntryType};
use oxetcd_datadir::members::Membership;
use oxetcd_machine::{Member, MemberChange};
use prost::Message;

/// Appends the entries that leave only this member. `membership` is as of `applied`, the last applied index.
///
/// # Errors
/// When the log cannot be read or written.
pub(super) fn rewrite(
    log: &mut Log,
    applied: u64,
    mut membership: Membership,
    max_learners: usize,
) -> Result<(), FatalError> {
    let logged = log.last_index();
    let Log { member_id: me, wal, restored: log, entries, .. } = log;
    let me = *me;
    // The commit index is written lazily, but every applied entry was committed.
    let committed = log.hard_state.commit().max(applied);
    let kept = committed.min(logged);
    entries.truncate_after(kept);
    for entry in entries.read(applied.max(log.snapshot_index) + 1..=kept) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange {
            membership.apply(&conf_change::decode(&entry)?.1, max_learners);
        }
    }
    let members = membership.members;
    let term = log.hard_state.term();
    let mut last = kept;
    let mut added = Vec::new();
    let mut add = |change: ConfChange| {
        last += 1;
        added.push(Entry {
            r#type: Some(EntryType::EntryConfChange.into()),
            term: Some(term),
            index: Some(last),
            data: Some(change.encode_to_vec().into()),
        });
    };
    // This member becomes a voter first: a cluster must always have one.
    match members.get(&me) {
        None => {
            let peer_urls = vec!["http://localhost:2380".to_owned()];
            add(conf_change::encode(0, MemberChange::Add(Member { id: me, peer_urls, ..Member::default() })));
        }
        Some(member) if member.is_learner => add(conf_change::encode(0, MemberChange::Promote(me))),
        Some(_) => {}
    }
    for id in members.keys().filter(|id| **id != me) {
        add(conf_change::encode(0, MemberChange::Remove(*id)));
    }
    log.hard_state.commit = Some(last);
    wal.append(&added, Some(&log.hard_state), true)?;
    tracing::warn!(
        dropped = logged - kept,
        removed = members.len().saturating_sub(1),
        "forced a new cluster of this member alone"
    );
    Ok(())
}
