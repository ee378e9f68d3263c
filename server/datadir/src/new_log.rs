//! The initial WAL of a restored member: its identity, one entry per initial member, and a snapshot record at
//! the last of these entries.

use crate::{DatadirError, cluster_id, encode_state, new_dir::NewDir, v2_membership};
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_consensus::{
    OsDisk, SnapStore,
    driver::snapshot_record,
    node::bootstrap,
    raftpb::{HardState, Snapshot, SnapshotMetadata},
};
use oxetcd_machine::{Member, MemberChange, MemberId, Members, meta::Applied};
use oxetcd_storage::{Buffer, Memory};
use oxetcd_v2::Tree;
use prost::Message;
use std::sync::Arc;

/// The initial members of a cluster, as log entries.
pub(crate) struct InitialCluster {
    members: Vec<Member>,
    me: MemberId,
    /// The applied position of the data: the last of the members' entries.
    pub(crate) applied: Applied,
    /// The voters as JSON.
    pub(crate) conf_state: Vec<u8>,
}

impl InitialCluster {
    /// A cluster of `members`; `me` is the id of the local one.
    pub(crate) fn new(mut members: Vec<Member>, me: MemberId) -> Self {
        members.sort_by_key(|member| member.id);
        let applied = Applied { index: members.len() as u64, term: 1 };
        let conf_state = encode_state(&bootstrap(&peers(&members)).conf_state);
        InitialCluster { members, me, applied, conf_state }
    }

    /// Writes the WAL, and the snapshot file that etcd 3.6 and older start from. `tree` is the data's v2
    /// tree.
    ///
    /// # Errors
    /// When a WAL exists, or a file cannot be written.
    pub(crate) fn write(&self, new: &mut NewDir, tree: &Tree) -> Result<(), DatadirError> {
        let ids: Vec<MemberId> = self.members.iter().map(|member| member.id).collect();
        let metadata = Metadata { node_id: Some(self.me.get()), cluster_id: Some(cluster_id(&ids).get()) };
        let first = bootstrap(&peers(&self.members));
        let hard_state = HardState { vote: ids.first().map(|id| id.get()), ..first.hard_state };
        let mut wal = new.create_wal(&metadata.encode_to_vec())?;
        wal.append(&first.entries, Some(&hard_state), true)?;
        let snapshot = Snapshot {
            data: Some(self.membership(tree)?.into()),
            metadata: Some(SnapshotMetadata {
                conf_state: Some(first.conf_state),
                index: Some(self.applied.index),
                term: Some(self.applied.term),
            }),
        };
        SnapStore::new(Arc::new(OsDisk), &new.snap_dir()).save(&snapshot)?;
        wal.save_snapshot(&snapshot_record(&snapshot))?;
        Ok(wal.close()?)
    }

    /// The v2 store for the snapshot file. It omits the old cluster version: etcd 3.5 would refuse to start
    /// with a newer one, although it can read the data.
    fn membership(&self, tree: &Tree) -> Result<Vec<u8>, DatadirError> {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        let members = Members::open(&buffer)?;
        let step = buffer.begin();
        for member in &self.members {
            members.make(&step, MemberChange::Add(member.clone()));
        }
        if tree.is_in_use() {
            let (cluster, _) = v2_membership::cluster(&members);
            return v2_membership::save(tree, &cluster);
        }
        v2_membership::encode_store(&members)
    }

    /// The members as the records of their table.
    pub(crate) fn records(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.members.iter().map(|member| (format!("{:x}", member.id).into_bytes(), json(member)))
    }
}

fn peers(members: &[Member]) -> Vec<(u64, bytes::Bytes)> {
    members.iter().map(|member| (member.id.get(), json(member).into())).collect()
}

pub(crate) fn json(member: &Member) -> Vec<u8> {
    // A struct of strings and numbers always has a JSON form.
    serde_json::to_vec(member).unwrap_or_default()
}
