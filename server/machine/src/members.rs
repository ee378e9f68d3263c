//! The replicated list of members.
//!
//! A member is added by a configuration change with its id and peer URLs, and publishes its name and client
//! URLs once it serves. Both are stored as in etcd: JSON in table `members` under the id in hex.

use crate::{Downgrade, Member, MemberChange, MemberId, MemberSet, meta};
use oxetcd_storage::{Buffer, Result, Step, Table};
use parking_lot::RwLock;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

/// The members of the cluster, its removed ones, and its version.
#[derive(Debug, Default)]
pub struct Members {
    state: RwLock<State>,
}

#[derive(Debug, Default)]
struct State {
    members: BTreeMap<MemberId, Member>,
    removed: BTreeSet<MemberId>,
    cluster_version: Option<String>,
    storage_version: Option<String>,
    downgrade: Downgrade,
}

impl State {
    /// Changes and stores the member `id`, if it exists.
    fn alter(&mut self, step: &Step<'_>, id: MemberId, change: impl FnOnce(&mut Member)) -> bool {
        let member = self.members.get_mut(&id).map(|member| {
            change(member);
            store(step, member);
        });
        member.is_some()
    }
}

impl Members {
    /// Loads the stored members.
    ///
    /// # Errors
    /// When the engine cannot be read, or a record is not JSON.
    pub fn open(buffer: &Buffer) -> Result<Self> {
        let mut state = State::default();
        let mut damaged = None;
        buffer.scan(Table::Members, &[], None, &mut |key, value| {
            match serde_json::from_slice::<Member>(value) {
                Ok(member) => state.members.insert(member.id, member),
                Err(error) => {
                    damaged = Some(format!("member {}: {error}", String::from_utf8_lossy(key)));
                    return ControlFlow::Break(());
                }
            };
            ControlFlow::Continue(())
        })?;
        if let Some(damaged) = damaged {
            return Err(oxetcd_storage::Error::Corrupt(damaged));
        }
        buffer.scan(Table::MembersRemoved, &[], None, &mut |key, _| {
            let id = std::str::from_utf8(key).ok().and_then(MemberId::from_hex);
            state.removed.extend(id);
            ControlFlow::Continue(())
        })?;
        let version = buffer.get(Table::Cluster, meta::CLUSTER_VERSION)?;
        state.cluster_version = version.map(|v| String::from_utf8_lossy(&v).into_owned());
        state.storage_version = meta::storage_version(buffer)?;
        state.downgrade = Downgrade::read(buffer)?;
        Ok(Members { state: RwLock::new(state) })
    }

    /// All members in order of their ids.
    pub fn list(&self) -> Vec<Member> {
        self.state.read().members.values().cloned().collect()
    }

    /// The member `id`.
    pub fn get(&self, id: MemberId) -> Option<Member> {
        self.state.read().members.get(&id).cloned()
    }

    /// Whether `id` belongs to a removed member.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.state.read().removed.contains(&id)
    }

    /// The subset needed to validate membership changes.
    pub fn member_set(&self) -> MemberSet {
        let state = self.state.read();
        MemberSet::new(state.members.values(), state.removed.iter().copied())
    }

    /// Ids of the members that were removed.
    pub fn removed(&self) -> Vec<MemberId> {
        self.state.read().removed.iter().copied().collect()
    }

    /// Applies a change that has passed [`MemberSet::check`]. Published names and client URLs are kept.
    pub fn make(&self, step: &Step<'_>, change: MemberChange) {
        let mut state = self.state.write();
        match change {
            MemberChange::Add(member) => {
                store(step, &member);
                state.members.insert(member.id, member);
            }
            MemberChange::Promote(id) => {
                state.alter(step, id, |member| member.is_learner = false);
            }
            MemberChange::Update { id, peer_urls } => {
                state.alter(step, id, |member| member.peer_urls = peer_urls);
            }
            MemberChange::Remove(id) => {
                step.delete(Table::Members, key(id));
                store_removed(step, id);
                state.members.remove(&id);
                state.removed.insert(id);
            }
        }
    }

    /// Replaces the members and the removed ids.
    pub fn replace(&self, step: &Step<'_>, members: BTreeMap<MemberId, Member>, removed: BTreeSet<MemberId>) {
        let mut state = self.state.write();
        for id in state.members.keys() {
            step.delete(Table::Members, key(*id));
        }
        for id in &state.removed {
            step.delete(Table::MembersRemoved, key(*id));
        }
        for member in members.values() {
            store(step, member);
        }
        for id in &removed {
            store_removed(step, *id);
        }
        (state.members, state.removed) = (members, removed);
    }

    /// Stores a member's name and client URLs. Returns `false` for an unknown member.
    pub fn set_attributes(
        &self,
        step: &Step<'_>,
        id: MemberId,
        name: String,
        client_urls: Vec<String>,
    ) -> bool {
        self.state.write().alter(step, id, |member| {
            member.name = name;
            member.client_urls = client_urls;
        })
    }

    /// The cluster version (`3.7.0`), once it has been set.
    pub fn cluster_version(&self) -> Option<String> {
        self.state.read().cluster_version.clone()
    }

    /// Stores the cluster version.
    pub fn set_cluster_version(&self, step: &Step<'_>, version: String) {
        step.put(Table::Cluster, meta::CLUSTER_VERSION, version.clone().into_bytes());
        self.state.write().cluster_version = Some(version);
    }

    /// As [`meta::storage_version`], without reading the engine.
    pub fn storage_version(&self) -> Option<String> {
        self.state.read().storage_version.clone()
    }

    /// Stores the cluster version, and the storage version that follows from it.
    pub fn set_versions(&self, step: &Step<'_>, version: String) {
        meta::follow_cluster_version(step, &version);
        self.state.write().storage_version = Some(meta::storage_version_under(&version).to_owned());
        self.set_cluster_version(step, version);
    }

    /// The downgrade in progress, if any.
    pub fn downgrade(&self) -> Option<Downgrade> {
        Some(self.state.read().downgrade.clone()).filter(|downgrade| downgrade.enabled)
    }

    /// Stores the start or end of a downgrade.
    pub fn set_downgrade(&self, step: &Step<'_>, downgrade: Downgrade) {
        downgrade.store(step);
        self.state.write().downgrade = downgrade;
    }
}

fn store(step: &Step<'_>, member: &Member) {
    // A struct of strings and numbers always has a JSON form.
    let json = serde_json::to_vec(member).unwrap_or_default();
    step.put(Table::Members, key(member.id), json);
}

fn store_removed(step: &Step<'_>, id: MemberId) {
    step.put(Table::MembersRemoved, key(id), &b"removed"[..]);
}

fn key(id: MemberId) -> Vec<u8> {
    format!("{id:x}").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_storage::Memory;
    use std::sync::Arc;

    #[test]
    fn members_are_persisted_in_etcd_format() -> Result<()> {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        let members = Members::open(&buffer)?;
        let member =
            Member { id: MemberId::new(0xab), peer_urls: vec!["http://a:1".into()], ..Member::default() };
        members.make(&buffer.begin(), MemberChange::Add(member));
        let stored = buffer.get(Table::Members, b"ab")?;
        assert_eq!(stored.as_deref(), Some(&br#"{"id":171,"peerURLs":["http://a:1"]}"#[..]));
        members.set_attributes(&buffer.begin(), MemberId::new(0xab), "m".into(), vec!["http://a:2".into()]);
        members.set_attributes(&buffer.begin(), MemberId::new(1), "unknown".into(), vec![]);
        members.set_cluster_version(&buffer.begin(), "3.7.0".into());
        let reopened = Members::open(&buffer)?;
        assert_eq!(reopened.list(), members.list());
        assert_eq!(reopened.get(MemberId::new(0xab)).map(|m| m.name), Some("m".into()));
        assert_eq!(reopened.cluster_version().as_deref(), Some("3.7.0"));
        let update = MemberChange::Update { id: MemberId::new(0xab), peer_urls: vec!["http://b:1".into()] };
        reopened.make(&buffer.begin(), update);
        let updated = Members::open(&buffer)?.get(MemberId::new(0xab)).map(|m| (m.name, m.peer_urls));
        assert_eq!(updated, Some(("m".into(), vec!["http://b:1".into()])));
        reopened.make(&buffer.begin(), MemberChange::Remove(MemberId::new(0xab)));
        let again = Members::open(&buffer)?;
        assert!(again.list().is_empty() && again.is_removed(MemberId::new(0xab)));
        assert_eq!(again.member_set(), MemberSet::new([], [MemberId::new(0xab)]));
        Ok(())
    }
}
