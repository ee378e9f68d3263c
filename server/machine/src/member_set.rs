//! The subset of the membership needed to validate changes.
//!
//! A membership change is validated twice. The proposer validates it to give a prompt response. Every member
//! validates it again when it is committed, because an earlier change may have invalidated it, and only this
//! check is authoritative. It runs once all earlier entries are applied, and before raft applies the change
//! to its own configuration.
//!
//! The rules are exactly etcd's: a member that accepted a change which another rejects would have different
//! voters.

use crate::{Member, MemberChange, MemberId, MemberRefusal};
use std::collections::{BTreeMap, BTreeSet};

/// The members by id, and the ids of removed members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberSet {
    members: BTreeMap<MemberId, Entry>,
    removed: BTreeSet<MemberId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Entry {
    peer_urls: Vec<String>,
    is_learner: bool,
}

impl MemberSet {
    /// Builds a member set from the current members and the ids of removed members.
    pub fn new<'a>(
        members: impl IntoIterator<Item = &'a Member>,
        removed: impl IntoIterator<Item = MemberId>,
    ) -> Self {
        let entry = |member: &Member| (member.id, entry(member));
        let members = members.into_iter().map(entry).collect();
        MemberSet { members, removed: removed.into_iter().collect() }
    }

    /// Whether `id` is a member.
    pub fn has(&self, id: MemberId) -> bool {
        self.members.contains_key(&id)
    }

    /// Whether `id` belongs to a removed member.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.contains(&id)
    }

    /// Validates `change`, allowing at most `max_learners` learners.
    ///
    /// # Errors
    /// The reason why it is invalid.
    pub fn check(&self, change: &MemberChange, max_learners: usize) -> Result<(), MemberRefusal> {
        let id = change.id();
        if self.removed.contains(&id) {
            return Err(MemberRefusal::Removed);
        }
        let known = self.members.get(&id);
        if let MemberChange::Add(member) = change {
            return if known.is_some() {
                Err(MemberRefusal::Exists)
            } else {
                self.may_add(member, max_learners)
            };
        }
        let known = known.ok_or(MemberRefusal::NotFound)?;
        match change {
            MemberChange::Promote(_) if !known.is_learner => Err(MemberRefusal::NotLearner),
            MemberChange::Update { peer_urls, .. } => self.urls_free(id, peer_urls),
            _ => Ok(()),
        }
    }

    fn may_add(&self, member: &Member, max_learners: usize) -> Result<(), MemberRefusal> {
        self.urls_free(member.id, &member.peer_urls)?;
        let learners = self.members.values().filter(|entry| entry.is_learner).count();
        if member.is_learner && learners >= max_learners {
            return Err(MemberRefusal::TooManyLearners);
        }
        Ok(())
    }

    /// Checks that no other member has one of `urls`.
    fn urls_free(&self, id: MemberId, urls: &[String]) -> Result<(), MemberRefusal> {
        let mut others = self.members.iter().filter(|(other, _)| **other != id);
        match others.any(|(_, entry)| entry.peer_urls.iter().any(|url| urls.contains(url))) {
            true => Err(MemberRefusal::PeerUrlExists),
            false => Ok(()),
        }
    }

    /// Applies a validated change.
    pub fn make(&mut self, change: &MemberChange) {
        match change {
            MemberChange::Add(member) => {
                self.members.insert(member.id, entry(member));
            }
            MemberChange::Remove(id) => {
                self.members.remove(id);
                self.removed.insert(*id);
            }
            MemberChange::Promote(id) => {
                if let Some(entry) = self.members.get_mut(id) {
                    entry.is_learner = false;
                }
            }
            MemberChange::Update { id, peer_urls } => {
                if let Some(entry) = self.members.get_mut(id) {
                    entry.peer_urls.clone_from(peer_urls);
                }
            }
        }
    }
}

fn entry(member: &Member) -> Entry {
    Entry { peer_urls: member.peer_urls.clone(), is_learner: member.is_learner }
}
