//! Rebuilds what etcd keeps only in memory, the v2 store and raft's configuration, from a `.snap` file and
//! the log after it.

use super::{Membership, Roles, decode_change};
use crate::{DatadirError, v2_membership};
use oxetcd_consensus::{
    OsDisk, RestoredLog, SnapStore,
    internal::WalEntries,
    raftpb::{Entry, EntryType},
    walpb,
};
use oxetcd_machine::{MemberChange, MemberId, V2Change, cluster_change, v2_counts, v2_replay, v2_request};
use oxetcd_v2::Tree;
use std::{collections::BTreeSet, path::Path, sync::Arc};

/// The term of the initial entries of a new or restored cluster. No leader is ever elected in it.
pub(super) const BOOTSTRAP_TERM: u64 = 1;

/// A member's log and snapshot files.
#[derive(Clone, Copy)]
pub struct RaftFiles<'a> {
    /// The log's newest snapshot record. Its field `entries` is not read.
    pub log: &'a RestoredLog,
    /// The entries after that record; none for a snapshot that has just arrived.
    pub entries: Option<&'a WalEntries>,
    /// The directory of the `.snap` files.
    pub snap_dir: &'a Path,
    /// The WAL's directory, if older snapshots may be used. Nothing may write there meanwhile.
    pub wal_dir: Option<&'a Path>,
}

/// The state after the last replayed entry.
#[derive(Default)]
pub(crate) struct Replayed {
    pub(crate) tree: Tree,
    pub(super) membership: Membership,
    pub(super) cluster_version: Option<String>,
    /// The index of the snapshot that it began with.
    pub(super) snapshot_index: u64,
    /// Whether a leader has changed the membership since that snapshot.
    pub(super) has_changed: bool,
    /// The members whose last start since that snapshot published their name in a v3 request. etcd 3.5 and
    /// older use a v2 request.
    pub(super) newer_than_3_5: BTreeSet<MemberId>,
    /// The members that got new peer URLs while they were learners.
    pub(super) updated_learners: BTreeSet<MemberId>,
}

impl RaftFiles<'_> {
    /// Replays the entries up to `last`. As etcd does, it begins with the newest snapshot that can be read
    /// and that the log continues, or else with the first entry. It also skips a snapshot if `usable` rejects
    /// the resulting membership, and returns `None` if that happens to the newest one and no other works.
    /// `stored` is the database's membership.
    ///
    /// # Errors
    /// If there is no such snapshot. The error says why the newest one was unusable.
    pub(crate) fn replay(
        &self,
        last: u64,
        stored: &Membership,
        usable: impl Fn(&Membership) -> bool,
    ) -> Result<Option<Replayed>, DatadirError> {
        let snapshots = SnapStore::new(Arc::new(OsDisk), self.snap_dir);
        let from = |(term, index): (u64, u64), entries: Option<&WalEntries>| {
            let mut replayed = Replayed::load(&snapshots, term, index)?;
            for entry in entries
                .iter()
                .flat_map(|entries| entries.read(index + 1..=last.min(entries.last_index().unwrap_or(index))))
            {
                replayed.apply(&entry?, stored);
            }
            Ok(Some(replayed).filter(|replayed| usable(&replayed.membership)))
        };
        let newest = from((self.log.snapshot_term, self.log.snapshot_index), self.entries);
        if matches!(newest, Ok(Some(_))) {
            return newest;
        }
        let older = snapshots.positions().unwrap_or_default().into_iter().rev().chain([(0, 0)]);
        let mut older = older.filter(|(_, index)| *index < self.log.snapshot_index);
        let found =
            older.find_map(|position| from(position, Some(&self.entries_after(position)?)).ok().flatten());
        if found.is_some() { Ok(found) } else { newest }
    }

    /// The entries after an older snapshot, if the WAL still has them all.
    fn entries_after(&self, (term, index): (u64, u64)) -> Option<WalEntries> {
        let start = walpb::Snapshot { index: Some(index), term: Some(term), conf_state: None };
        let entries = WalEntries::after(Arc::new(OsDisk), self.wal_dir?, &start).ok()?;
        // If the newest snapshot came from a leader, the entries before it may never have been committed.
        (entries.term(self.log.snapshot_index) == Some(self.log.snapshot_term)).then_some(entries)
    }
}

impl Replayed {
    fn load(snapshots: &SnapStore, term: u64, index: u64) -> Result<Self, DatadirError> {
        if index == 0 {
            return Ok(Replayed::default());
        }
        let snapshot = snapshots.load(term, index)?;
        let tree = Tree::from_snapshot(snapshot.data())
            .map_err(|source| DatadirError::V2Snapshot { index, source })?;
        let saved = v2_membership::Saved::decode(snapshot.data());
        // The WAL's snapshot records of etcd 3.4 and older lack the configuration, but every file has it.
        let raft = Roles::of(&snapshot.metadata.and_then(|metadata| metadata.conf_state).unwrap_or_default());
        Ok(Replayed {
            tree,
            membership: Membership { members: saved.members(), removed: saved.removed(), raft },
            cluster_version: saved.cluster_version(),
            snapshot_index: index,
            ..Replayed::default()
        })
    }

    fn apply(&mut self, entry: &Entry, stored: &Membership) {
        if entry.r#type() == EntryType::EntryConfChange {
            // An entry that cannot be decoded stops a member before it is applied.
            let Ok((_, change)) = decode_change(entry) else { return };
            // The learner limit is 1 unless a flag raised it, which no file records. But a learner that the
            // database knows must have been accepted, so no limit applies to it.
            let max_learners = if stored.knows(change.id()) { usize::MAX } else { 1 };
            if self.membership.apply(&change, max_learners) {
                for counted in v2_counts(&change) {
                    self.tree.count_elsewhere(*counted);
                }
                self.has_changed |= entry.term() > BOOTSTRAP_TERM;
                if matches!(change, MemberChange::Update { id, .. } if self.membership.raft.learners.contains(&id))
                {
                    self.updated_learners.insert(change.id());
                }
            }
        } else if let Some(data) = &entry.data {
            let members = &mut self.membership.members;
            v2_replay(&mut self.tree, data, |id| members.contains_key(&id));
            match cluster_change(data) {
                V2Change::Attributes { id, name, client_urls } => {
                    match v2_request(data) {
                        Some(_) => self.newer_than_3_5.remove(&id),
                        None => self.newer_than_3_5.insert(id),
                    };
                    members
                        .entry(id)
                        .and_modify(|member| (member.name, member.client_urls) = (name, client_urls));
                }
                V2Change::ClusterVersion(version) => self.cluster_version = Some(version),
                V2Change::None => {}
            }
        }
    }
}
