//! The member list beside raft's configuration, and how the two can disagree.

use super::EstablishError;
use crate::decode_conf_state;
use oxetcd_consensus::raftpb::ConfState;
use oxetcd_machine::{Member, MemberChange, MemberId, MemberSet, Members, meta};
use oxetcd_storage::Buffer;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The ids of the voters and the learners.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roles {
    /// The voters.
    pub voters: BTreeSet<MemberId>,
    /// The learners.
    pub learners: BTreeSet<MemberId>,
}

impl Roles {
    /// The roles in a raft configuration. etcd never uses joint consensus.
    pub fn of(state: &ConfState) -> Self {
        Roles {
            voters: state.voters.iter().copied().map(MemberId::new).collect(),
            learners: state.learners.iter().copied().map(MemberId::new).collect(),
        }
    }

    /// As a raft configuration.
    pub fn to_conf_state(&self) -> ConfState {
        let ids = |ids: &BTreeSet<MemberId>| ids.iter().map(|id| id.get()).collect();
        ConfState {
            voters: ids(&self.voters),
            learners: ids(&self.learners),
            auto_leave: Some(false),
            ..Default::default()
        }
    }

    /// Whether `id` is a voter or a learner.
    pub fn has(&self, id: MemberId) -> bool {
        self.voters.contains(&id) || self.learners.contains(&id)
    }

    fn set(&mut self, id: MemberId, is_learner: bool) {
        self.remove(id);
        if is_learner { &mut self.learners } else { &mut self.voters }.insert(id);
    }

    fn remove(&mut self, id: MemberId) {
        self.voters.remove(&id);
        self.learners.remove(&id);
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the voters [{}]", hex(self.voters.iter().copied()))?;
        if self.learners.is_empty() {
            Ok(())
        } else {
            write!(f, " and the learners [{}]", hex(self.learners.iter().copied()))
        }
    }
}

pub(super) fn hex(ids: impl IntoIterator<Item = MemberId>) -> String {
    ids.into_iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().join(", ")
}

/// The membership as of one log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The member list, by id.
    pub members: BTreeMap<MemberId, Member>,
    /// The ids of removed members.
    pub removed: BTreeSet<MemberId>,
    /// Raft's configuration.
    pub raft: Roles,
}

impl Membership {
    /// Reads the membership from the database's tables.
    ///
    /// # Errors
    /// When they cannot be read or are damaged.
    pub fn stored(buffer: &Buffer) -> Result<Self, EstablishError> {
        let state = meta::conf_state(buffer)?.map(|json| decode_conf_state(&json)).transpose()?;
        Ok(Membership { raft: Roles::of(&state.unwrap_or_default()), ..Membership::listed_in(buffer)? })
    }

    /// The database's member list, with the configuration that follows from it.
    pub(super) fn listed_in(buffer: &Buffer) -> Result<Self, EstablishError> {
        let stored = Members::open(buffer)?;
        let members = stored.list().into_iter().map(|member| (member.id, member)).collect();
        let listed =
            Membership { members, removed: stored.removed().into_iter().collect(), raft: Roles::default() };
        Ok(Membership { raft: listed.listed_roles(), ..listed })
    }

    /// The roles according to the member list.
    pub fn listed_roles(&self) -> Roles {
        let mut roles = Roles::default();
        for member in self.members.values() {
            roles.set(member.id, member.is_learner);
        }
        roles
    }

    /// How the member list differs from raft's configuration, if it does.
    pub fn mismatch(&self) -> Option<Mismatch> {
        let listed = self.listed_roles();
        (listed != self.raft).then(|| Mismatch { listed, raft: self.raft.clone() })
    }

    /// Whether `id` is or was a member.
    pub fn knows(&self, id: MemberId) -> bool {
        self.members.contains_key(&id) || self.removed.contains(&id)
    }

    /// Applies a committed change to the list and to raft's configuration, unless etcd's rules refuse it.
    /// Returns whether it was applied.
    pub fn apply(&mut self, change: &MemberChange, max_learners: usize) -> bool {
        let id = change.id();
        if MemberSet::new(self.members.values(), self.removed.iter().copied())
            .check(change, max_learners)
            .is_err()
        {
            return false;
        }
        match change {
            MemberChange::Add(member) => {
                self.members.insert(id, member.clone());
                self.raft.set(id, member.is_learner);
            }
            MemberChange::Promote(_) => {
                self.members.entry(id).and_modify(|member| member.is_learner = false);
                self.raft.set(id, false);
            }
            MemberChange::Update { peer_urls, .. } => {
                self.members.entry(id).and_modify(|member| member.peer_urls.clone_from(peer_urls));
            }
            // Raft refuses to remove the last voter.
            MemberChange::Remove(_) if self.raft.voters.iter().eq([&id]) => return false,
            MemberChange::Remove(_) => {
                self.members.remove(&id);
                self.removed.insert(id);
                self.raft.remove(id);
            }
        }
        true
    }
}

/// A member list and a raft configuration that disagree. Quorums are counted by the configuration; peers,
/// clients and operators go by the list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the member list has {listed}, but raft's configuration has {raft}")]
pub struct Mismatch {
    listed: Roles,
    raft: Roles,
}

impl Mismatch {
    /// Formats the ids that do not vote in raft, and whose listed role raft does not give them. Removing
    /// these members changes no quorum. `None` if the list and the configuration differ in any other way.
    pub fn surplus(&self) -> Option<String> {
        let Mismatch { listed, raft } = self;
        let surplus =
            listed.voters.difference(&raft.voters).chain(listed.learners.difference(&raft.learners));
        (raft.voters.is_subset(&listed.voters) && raft.learners.iter().all(|id| listed.has(*id)))
            .then(|| hex(surplus.copied()))
    }
}
