//! `--force-new-cluster`: one member's log is rewritten so that it forms a single-member cluster.
//!
//! For recovery from permanent quorum loss. The member keeps every request in its log, also beyond the commit
//! index: that index is stored lazily, so the old cluster may have acknowledged any of them. A request that it
//! has not answered may take effect anyway. Then entries that remove all other members are appended and marked
//! committed. That is safe only when the others are gone.
//!
//! Operators forget to remove the flag, and copy data directories. Forcing again beside a working cluster
//! would split it, so [`boot::decide`] says whether the flag is obeyed, ignored or refused. It also says
//! whether a stored *refusal*, a marker file that an earlier run left when it found lost or diverged data,
//! stops this startup. So this module runs at every startup, with or without the flag.

use super::{BootOptions, log::Log, markers};
use crate::{FatalError, MembershipError, raft_log::conf_change};
use oxetcd_config::{Config, Url};
use oxetcd_consensus::raftpb::{Entry, EntryType};
use oxetcd_datadir::{Marker, members::Membership};
use oxetcd_fs::DataDir;
use oxetcd_gate::boot::{self, ForceFlag, Start};
use oxetcd_machine::{ClusterId, Member, MemberChange, MemberId};
use prost::Message;
use std::{collections::BTreeSet, ops::RangeInclusive};

/// The peer URL of a member whose flags name none.
const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// This member's id, and its cluster's.
#[derive(Clone, Copy)]
pub(crate) struct Ids {
    pub(crate) member: MemberId,
    pub(crate) cluster: ClusterId,
}

/// The evidence that distinguishes a forgotten `--force-new-cluster` from an intended one.
pub(crate) struct Forcing<'a> {
    pub(crate) address: Address,
    /// Asks these voters whether they have a quorum, with this member or without it. It may block.
    pub(crate) has_quorum: &'a dyn Fn(Ids, Vec<Member>) -> bool,
}

impl Default for Forcing<'_> {
    /// For a start that reaches no peer.
    fn default() -> Self {
        Forcing { address: Address::default(), has_quorum: &|_, _| false }
    }
}

/// The settings by which a member that runs on a copy of a data directory differs from the original member.
/// The advertised peer URLs do not suffice: a restart ignores them, so they are often left out or left
/// unchanged.
#[derive(Default)]
pub(crate) struct Address {
    name: String,
    client_urls: BTreeSet<String>,
    peer_urls: [BTreeSet<String>; 2],
}

impl Address {
    pub(crate) fn of(config: &Config) -> Self {
        let texts = |urls: &Vec<Url>| urls.iter().map(ToString::to_string).collect();
        let peer_urls = [&config.cluster.advertise_peer, &config.listen.peer].map(texts);
        Address {
            name: config.member.name.clone(),
            client_urls: texts(&config.cluster.advertise_client),
            peer_urls,
        }
    }

    /// Whether `member` has published this name and these client URLs, or none. It is the fallback for a
    /// previous forced startup whose address was not stored. A member that has published nothing gives no
    /// evidence of a copy.
    fn is_listed(&self, member: &Member) -> bool {
        member.client_urls.is_empty()
            || member.name == self.name && BTreeSet::from_iter(member.client_urls.clone()) == self.client_urls
    }

    /// A JSON array of the name, the client URLs, and the advertised and the listened peer URLs.
    fn to_line(&self) -> String {
        serde_json::json!([self.name, self.client_urls, self.peer_urls[0], self.peer_urls[1]]).to_string()
    }
}

/// Acts on the flag, or on its absence. Returns whether a new cluster was forced. `membership` is as of
/// `applied`, the last applied index, and `None` for a new log. An engine that `is_durable` can keep a
/// [bump](super::forced_bump).
///
/// # Errors
/// When a stored refusal stands, or the log cannot be read or written.
pub(super) fn run(
    options: &BootOptions,
    log: &mut Log,
    applied: u64,
    membership: Option<Membership>,
    is_durable: bool,
    forcing: &Forcing<'_>,
) -> Result<bool, FatalError> {
    let snap_dir = &DataDir::at(&options.data_dir).snap();
    let id = log.member_id;
    let stored = markers::read(snap_dir);
    if options.force_new_cluster && stored.forced_at.is_some() {
        tracing::warn!(
            "the previous start had --force-new-cluster too: remove the flag. To force another new cluster, delete {} first",
            Marker::Forced.path(snap_dir).display()
        );
    }
    if let Some(membership) = &membership {
        refuse_nameless_restore(options, log, membership)?;
    }
    let committed = last_committed(log, applied);
    let max_learners = options.cluster.max_learners;
    // The decision needs the membership as of the commit index. Computing that reads the log, so it is
    // skipped when there is neither the flag nor a refusal.
    let membership = membership
        .filter(|_| options.force_new_cluster || !stored.refusals.is_empty())
        .map(|membership| membership_after(log, applied + 1..=committed, membership, max_learners))
        .transpose()?;
    let members = || membership.iter().flat_map(|membership| membership.members.values());
    let is_as_listed =
        members().filter(|member| member.id == id).all(|member| forcing.address.is_listed(member));
    let address = forcing.address.to_line();
    let pending_change = if options.force_new_cluster { first_change_after(log, committed)? } else { None };
    let flag = options.force_new_cluster.then_some(ForceFlag {
        address: &address,
        is_as_listed,
        has_pending_change: pending_change.is_some(),
    });
    let peers: Vec<_> = members().map(markers::peer).collect();
    let facts = boot::Log {
        id: id.get(),
        snapshot_index: log.restored.snapshot_index,
        last_index: log.last_index(),
        term_at: &|index| log.entries.term(index),
        members: &peers,
    };
    markers::update(snap_dir, |stored| boot::forget_replaced(stored, &facts))?;
    let stored = markers::read(snap_dir);
    let start = boot::decide(&stored, &facts, flag, || {
        let voters = members().filter(|member| !member.is_learner).cloned().collect();
        (forcing.has_quorum)(Ids { member: id, cluster: log.cluster_id }, voters)
    });
    // A new log is not rewritten, so it keeps all of its initial members. The startup still counts as forced,
    // and the same flag at the next startup counts as repeated.
    if let (Start::Forced, Some(membership)) = (start, membership) {
        // A restored member that has never had a leader may still have its provisional revision.
        let is_provisional =
            Marker::Restored.exists(snap_dir) && boot::is_fresh(log.restored.hard_state.term());
        // A refusal shows that the cluster had other data, however few voters it has.
        let may_lack_writes =
            !stored.refusals.is_empty() || flag.is_some_and(|flag| boot::may_lack_writes(&facts, flag));
        if is_durable && (is_provisional || may_lack_writes) {
            Marker::BumpPending.store(snap_dir, "")?;
        }
        rewrite(log, pending_change, &membership)?;
    }
    // The forced startup is recorded only after the log is rewritten. If the process dies in between, the
    // next startup forces again, instead of taking the flag for a forgotten one.
    markers::update(snap_dir, |stored| boot::note_start(stored, flag, start))?;
    match start {
        Start::Refused(refusal) => return Err(markers::error(id, refusal).into()),
        Start::ForcedCopy => return Err(MembershipError::ForcedCopy { id }.into()),
        Start::IgnoringFlag => {
            tracing::warn!(
                "ignored --force-new-cluster, because the cluster has a quorum, or other members may have newer writes"
            )
        }
        Start::Ordinary | Start::Forced => {}
    }
    Ok(start == Start::Forced)
}

/// Refuses the first start after a restore without names, if the flags name several members. Each member that
/// was restored in that way would serve as a cluster of its own.
fn refuse_nameless_restore(
    options: &BootOptions,
    log: &Log,
    membership: &Membership,
) -> Result<(), MembershipError> {
    let is_nameless =
        membership.members.values().map(|member| &member.peer_urls[..]).eq([[DEFAULT_PEER_URL]]);
    let is_restored = log.restored.snapshot_index > 0 && boot::is_fresh(log.restored.hard_state.term());
    let named = options.cluster.members().map_or(0, |members| members.len());
    match is_nameless && is_restored && named > 1 && !options.bootstraps_alone && !options.force_new_cluster {
        true => Err(MembershipError::NamelessRestore { named }),
        false => Ok(()),
    }
}

/// The index of the last entry that is known to be committed.
fn last_committed(log: &Log, applied: u64) -> u64 {
    // The commit index is written lazily, but every applied entry was committed.
    log.restored.hard_state.commit().max(applied).min(log.last_index())
}

/// `membership` after the entries at `indexes`.
fn membership_after(
    log: &Log,
    indexes: RangeInclusive<u64>,
    mut membership: Membership,
    max_learners: usize,
) -> Result<Membership, FatalError> {
    // `boot` has brought the engine up to the snapshot, so `membership` includes all changes before `first`.
    let first = (log.restored.snapshot_index + 1).max(*indexes.start());
    for entry in log.entries.read(first..=*indexes.end()) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange {
            membership.apply(&conf_change::decode(&entry)?.1, max_learners);
        }
    }
    Ok(membership)
}

/// The index of the first membership change after index `committed`.
fn first_change_after(log: &Log, committed: u64) -> Result<Option<u64>, FatalError> {
    for entry in log.entries.read(committed.max(log.restored.snapshot_index) + 1..=log.last_index()) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange {
            return Ok(Some(entry.index()));
        }
    }
    Ok(None)
}

/// Commits the whole log, and appends the entries that leave only this member of `membership`.
///
/// The uncommitted membership changes, from index `pending_change` on, become empty entries. One of them could
/// remove this very member.
fn rewrite(log: &mut Log, pending_change: Option<u64>, membership: &Membership) -> Result<(), FatalError> {
    let kept = log.last_index();
    let mut rewritten = Vec::new();
    if let Some(first) = pending_change {
        for entry in log.entries.read(first..=kept) {
            let entry = entry?;
            let is_change = entry.r#type() == EntryType::EntryConfChange;
            rewritten.push(if is_change { Entry { r#type: None, data: None, ..entry } } else { entry });
        }
        // This forgets the entries only in memory. The append below overwrites them.
        log.entries.truncate_after(first - 1);
    }

    let changes = changes_to_leave_only(log.member_id, membership);
    let hard_state = &mut log.restored.hard_state;
    // These entries keep the member's term, so the old members may hold other entries with the same index and
    // term. Raft would not detect that difference, which is why they must never rejoin with their old data.
    // A member that never heard from a leader is in term 0, in which raft allows no entry. It uses term 1.
    let term = hard_state.term().max(1);
    hard_state.term = Some(term);
    let added: Vec<Entry> =
        (kept + 1..).zip(changes).map(|(index, change)| change_entry(term, index, change)).collect();
    // The changes are marked as committed, because the quorum that could commit them is gone. The hard state
    // follows the entries in the WAL. If a crash tears the write, they are uncommitted, and the next forced
    // startup replaces them.
    hard_state.commit = Some(kept + added.len() as u64);
    rewritten.extend(added);
    log.wal.append(&rewritten, Some(hard_state), true)?;
    tracing::warn!(
        removed = membership.members.len().saturating_sub(1),
        "forced a new cluster of this member alone"
    );
    if kept == 0 {
        tracing::warn!(
            "the new cluster is empty, because this member had no data; another member may have them"
        );
    }
    Ok(())
}

/// The changes that make member `me` the only member. It becomes a voter first, because a cluster must always
/// have one.
fn changes_to_leave_only(me: MemberId, membership: &Membership) -> Vec<MemberChange> {
    let mut changes = Vec::new();
    match membership.members.get(&me) {
        None => {
            // The log does not list this member, so it gets the default peer URL.
            let peer_urls = vec![DEFAULT_PEER_URL.to_owned()];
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
