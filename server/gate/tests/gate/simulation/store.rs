//! A member's files, and a state machine with just what the gate looks at.

use oxetcd_consensus::{
    RestoredLog,
    raftpb::{ConfChange, ConfChangeType, ConfState},
};
use oxetcd_gate::{CURRENT, NO_RECORDS, NoSample, Peer, Sample, Stored};
use oxetcd_sim::mix;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug)]
pub(super) enum Command {
    Put,
    /// As a lease's grant, it changes no revision.
    Other,
    Compact(i64),
    Publish(u64),
    Alarm,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    /// The id of each put, by revision.
    pub(super) records: Vec<u64>,
    pub(super) compacted: i64,
    /// Whether each voter and learner has served.
    pub(super) members: BTreeMap<u64, bool>,
    pub(super) learners: BTreeSet<u64>,
    pub(super) removed: BTreeSet<u64>,
    /// The index and term of the last applied entry.
    pub(super) applied: (u64, u64),
    /// What has changed the oldest record; 0 for nothing.
    pub(super) damage: u64,
    pub(super) has_alarm: bool,
}

impl Store {
    pub(super) fn revision(&self) -> i64 {
        self.records.len() as i64 + 1
    }

    pub(super) fn members(&self) -> Vec<Peer> {
        self.members
            .iter()
            .map(|(id, has_served)| Peer {
                id: *id,
                has_served: *has_served,
                is_learner: self.learners.contains(id),
                ..Peer::default()
            })
            .collect()
    }

    pub(super) fn conf_state(&self) -> ConfState {
        let (learners, voters) = self.members.keys().partition(|id| self.learners.contains(id));
        ConfState { voters, learners, ..ConfState::default() }
    }

    pub(super) fn change_members(&mut self, change: &ConfChange) {
        let id = change.node_id();
        self.members.entry(id).or_default();
        self.learners.remove(&id);
        match change.r#type() {
            ConfChangeType::ConfChangeAddLearnerNode => drop(self.learners.insert(id)),
            ConfChangeType::ConfChangeRemoveNode => {
                self.members.remove(&id);
                self.removed.insert(id);
            }
            _ => {}
        }
    }

    /// Whether one of the two has all records of the other.
    pub(super) fn shares_history(&self, other: &Store) -> bool {
        self.records.starts_with(&other.records) || other.records.starts_with(&self.records)
    }

    /// As etcd's, a hash depends on the compacted revision.
    pub(super) fn hash(&self, revision: i64) -> Result<Sample, NoSample> {
        let count = match revision {
            NO_RECORDS => 0,
            CURRENT => self.records.len(),
            _ if revision > self.revision() => return Err(NoSample::Behind),
            _ if revision < self.compacted => return Err(NoSample::Compacted),
            _ => revision as usize - 1,
        };
        let salt = if count == 0 { 0 } else { mix(mix(1, self.damage), self.compacted as u64) };
        let hash = self.records[..count].iter().copied().fold(salt, mix) as u32;
        Ok(Sample { hash, compact_revision: self.compacted, revision: self.revision() })
    }
}

#[derive(Clone, Default)]
pub(super) struct Disk {
    pub(super) log: Option<RestoredLog>,
    pub(super) store: Store,
    pub(super) stored: Stored,
    /// The checker's own note that these data were refused, which only a majority can lift.
    pub(super) is_refused: bool,
}

impl Disk {
    /// What `etcdutl snapshot restore` makes of `backup`.
    pub(super) fn restored(backup: &Store, voters: &[u64]) -> Disk {
        let index = voters.len() as u64;
        let members = voters.iter().map(|id| (*id, false)).collect();
        let store = Store { members, learners: BTreeSet::new(), applied: (index, 1), ..backup.clone() };
        let mut log = RestoredLog { snapshot_index: index, snapshot_term: 1, ..RestoredLog::default() };
        (log.hard_state.term, log.hard_state.commit) = (Some(1), Some(index));
        Disk { log: Some(log), store, ..Disk::default() }
    }

    /// Drops the entries that are applied.
    pub(super) fn release_log(&mut self) {
        let log = self.log.as_mut().unwrap();
        let (index, term) = self.store.applied;
        log.entries.retain(|entry| entry.index() > index);
        (log.snapshot_index, log.snapshot_term) = (index, term);
    }
}
