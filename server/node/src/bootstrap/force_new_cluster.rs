//! `--force-new-cluster`: one member's log is rewritten so that it forms a single-member cluster.
//!
//! For recovery from permanent quorum loss. Uncommitted entries are dropped; then entries that remove all other members
//! are appended and marked committed. No peer is consulted, so it is safe only when the others are gone.

use crate::{FatalError, log::raft::conf_change};
use oxetcd_consensus::{
    RestoredLog, Wal,
    raftpb::{ConfChange, ConfChangeType, Entry, EntryType},
};
use oxetcd_machine::{Member, MemberChange};
use prost::Message;
use std::collections::BTreeMap;

/// Appends the entries that leave only `me`. `log` has the configuration as of `applied`, the last applied index.
///
/// # Errors
/// When the log cannot be read or written.
pub(super) fn rewrite(wal: &mut Wal, log: &mut RestoredLog, me: u64, applied: u64) -> Result<(), FatalError> {
    // The commit index is written lazily, but every applied entry was committed.
    let committed = log.hard_state.commit().max(applied);
    let known = log.entries.len();
    log.entries.retain(|entry| entry.index() <= committed);
    let members = members(log, applied)?;
    let term = log.hard_state.term();
    let mut last = log.entries.last().map_or(log.snapshot_index, Entry::index);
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
        Some(false) => add(conf_change::encode(0, MemberChange::Promote(me))),
        Some(true) => {}
    }
    for id in members.keys().filter(|id| **id != me) {
        add(conf_change::encode(0, MemberChange::Remove(*id)));
    }
    log.hard_state.commit = Some(last);
    wal.append(&added, Some(&log.hard_state), true)?;
    tracing::warn!(
        dropped = known - log.entries.len(),
        removed = members.len().saturating_sub(1),
        "forced a new cluster of this member alone"
    );
    log.entries.extend(added);
    Ok(())
}

/// The members at the end of the log, and whether each votes.
fn members(log: &RestoredLog, applied: u64) -> Result<BTreeMap<u64, bool>, FatalError> {
    let state = &log.conf_state;
    let all = state.voters.iter().chain(&state.learners);
    let mut members: BTreeMap<u64, bool> = all.map(|id| (*id, state.voters.contains(id))).collect();
    let later = log.entries.iter().filter(|entry| entry.index() > applied);
    for entry in later.filter(|entry| entry.r#type() == EntryType::EntryConfChange) {
        let change = ConfChange::decode(entry.data.clone().unwrap_or_default());
        let change =
            change.map_err(|error| FatalError::ConfChange { index: entry.index(), source: error.into() })?;
        match change.r#type() {
            ConfChangeType::ConfChangeRemoveNode => drop(members.remove(&change.node_id())),
            ConfChangeType::ConfChangeUpdateNode => {}
            kind => drop(members.insert(change.node_id(), kind == ConfChangeType::ConfChangeAddNode)),
        }
    }
    Ok(members)
}
