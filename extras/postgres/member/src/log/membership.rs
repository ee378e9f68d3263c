//! Membership changes in the log, and the identity of a member that has no disk.
//!
//! A change is stored as the learner limit of its proposer (four bytes, big-endian), followed by etcd's
//! encoding. All members therefore reach the same verdict, even if their own limits differ.

use bytes::{Buf, BufMut, Bytes};
use oxetcd_consensus::raftpb::{self, ConfState};
use oxetcd_datastore::Entry;
use oxetcd_machine::{ClusterId, Member, MemberChange, MemberId, MemberRefusal, MemberSet, Members};
use oxetcd_node::{ConfChangeError, FatalError, conf_change, log::DecidedChange};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn encode(id: u64, change: MemberChange, max_learners: usize) -> Entry {
    let mut data = Vec::new();
    data.put_u32(max_learners.try_into().unwrap_or(u32::MAX));
    data.extend(conf_change::encode(id, change).encode_to_vec());
    Entry::Change(data.into())
}

/// The id under which the member with these peer URLs registers as a reader, so that the database keeps the
/// old rows that it still needs.
pub(crate) fn reader_id(peer_urls: &[String]) -> u64 {
    oxetcd_datadir::member_id(peer_urls, "reader").get()
}

/// The members as of the last delivered entry. The state machine may be behind, and waiting for it would hold
/// up heartbeats.
#[derive(Clone)]
pub(crate) struct Membership {
    pub(super) members: BTreeMap<MemberId, Member>,
    pub(super) removed: BTreeSet<MemberId>,
}

impl Membership {
    pub(crate) fn of(members: &Members) -> Self {
        let removed = members.removed().into_iter().collect();
        Membership {
            members: members.list().into_iter().map(|member| (member.id, member)).collect(),
            removed,
        }
    }

    /// The id of the member that has one of `peer_urls`; otherwise one that was never used in this cluster.
    pub(crate) fn id_for(&self, peer_urls: &[String], cluster_id: ClusterId) -> MemberId {
        let known =
            self.members.values().find(|member| member.peer_urls.iter().any(|url| peer_urls.contains(url)));
        let is_unused =
            |id: &MemberId| id.get() != 0 && !self.members.contains_key(id) && !self.removed.contains(id);
        let mut ids = (0_u64..)
            .map(|attempt| oxetcd_datadir::member_id(peer_urls, &format!("{cluster_id:x}-{attempt}")));
        known.map(|member| member.id).or_else(|| ids.find(is_unused)).unwrap_or_default()
    }

    /// Validates the committed change at `index`, and applies it to this member list if it is valid.
    pub(crate) fn decide(&mut self, index: u64, mut data: Bytes) -> Result<DecidedChange, FatalError> {
        let cut_short = |_| FatalError::ConfChange { index, source: ConfChangeError::Truncated };
        let max_learners = data.try_get_u32().map_err(cut_short)? as usize;
        let entry = raftpb::Entry { index: Some(index), data: Some(data), ..Default::default() };
        let (encoded, change) = conf_change::decode(&entry)?;
        let mut verdict =
            MemberSet::new(self.members.values(), self.removed.iter().copied()).check(&change, max_learners);
        if verdict.is_ok() && matches!(change, MemberChange::Remove(id) if self.voters() == [id.get()]) {
            verdict = Err(MemberRefusal::LastVoter);
        }
        if verdict.is_ok() {
            self.make(change.clone());
        }
        let state = ConfState { voters: self.voters(), learners: self.learners(), ..Default::default() };
        let conf_state = conf_change::encode_state(&state);
        Ok(DecidedChange { id: encoded.id(), verdict: verdict.map(|()| change), conf_state })
    }

    fn voters(&self) -> Vec<u64> {
        self.members.values().filter(|member| !member.is_learner).map(|member| member.id.get()).collect()
    }

    fn learners(&self) -> Vec<u64> {
        self.members.values().filter(|member| member.is_learner).map(|member| member.id.get()).collect()
    }

    fn make(&mut self, change: MemberChange) {
        let id = change.id();
        match (change, self.members.get_mut(&id)) {
            (MemberChange::Add(member), _) => _ = self.members.insert(id, member),
            (MemberChange::Promote(_), Some(member)) => member.is_learner = false,
            (MemberChange::Update { peer_urls, .. }, Some(member)) => member.peer_urls = peer_urls,
            (MemberChange::Remove(_), Some(_)) => {
                self.members.remove(&id);
                self.removed.insert(id);
            }
            (_, None) => {}
        }
    }
}
