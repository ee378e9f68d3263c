//! Applies v2 requests: those of the v2 API, and the cluster updates of etcd 3.5 and older.

use crate::{
    ApplyError, Machine, MemberChange, MemberId, Outcome, Response,
    v2_records::V2Records,
    v2_request::{self, V2Change},
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::Request;
use oxetcd_storage::Step;
use oxetcd_v2::{Elsewhere, Tree};

/// Applies the request of the entry at `log_index`.
pub(crate) fn request(machine: &Machine, step: &Step<'_>, log_index: u64, request: &Request) -> Outcome {
    match v2_request::change(request) {
        V2Change::Attributes { id, name, client_urls } => {
            set_attributes(machine, step, log_index, id, name, client_urls)
        }
        V2Change::ClusterVersion(version) => set_cluster_version(machine, step, log_index, version),
        V2Change::None => {
            let mut tree = machine.v2().lock();
            let done = tree.apply(request);
            // The tree is stored even if the request failed, because failures are counted.
            V2Records::store(step, &mut tree);
            machine.sample_v2(log_index, &tree);
            return done.map(Response::V2).map_err(ApplyError::V2);
        }
    }
    Ok(Response::Done)
}

/// Stores the name and client URLs that a member has published. An unknown member is ignored, because it may
/// have been removed since it proposed the request.
pub(crate) fn set_attributes(
    machine: &Machine,
    step: &Step<'_>,
    log_index: u64,
    id: MemberId,
    name: String,
    client_urls: Vec<String>,
) {
    if machine.members().set_attributes(step, id, name, client_urls) {
        members_changed(machine, step, log_index, &[Elsewhere::Set]);
    }
}

/// Stores the cluster version. etcd also keeps it in the v2 tree, so the v2 index advances.
pub(crate) fn set_cluster_version(machine: &Machine, step: &Step<'_>, log_index: u64, version: String) {
    machine.members().set_versions(step, version);
    members_changed(machine, step, log_index, &[Elsewhere::Set]);
}

/// Advances the v2 index for membership changes. etcd stores its members in the v2 tree, so its index counts
/// them. The index names in-order keys, which would otherwise differ between the members of a mixed cluster.
pub(crate) fn members_changed(machine: &Machine, step: &Step<'_>, log_index: u64, changes: &[Elsewhere]) {
    let mut tree = machine.v2().lock();
    for change in changes {
        tree.count_elsewhere(*change);
    }
    V2Records::store(step, &mut tree);
    machine.sample_v2(log_index, &tree);
}

/// Replays a normal log entry on a tree that was loaded from an earlier snapshot. For configuration changes
/// see [`of_change`].
pub fn replay(tree: &mut Tree, data: &Bytes, is_member: impl Fn(MemberId) -> bool) {
    let counted = match v2_request::cluster_change(data) {
        V2Change::Attributes { id, .. } => is_member(id),
        V2Change::ClusterVersion(_) => true,
        V2Change::None => {
            // Requests that failed originally fail again.
            let _ = v2_request::v2_request(data).map(|request| tree.apply(&request));
            false
        }
    };
    if counted {
        tree.count_elsewhere(Elsewhere::Set);
    }
}

/// The v2 operations that etcd performs for a membership change.
pub fn of_change(change: &MemberChange) -> &'static [Elsewhere] {
    match change {
        MemberChange::Add(_) => &[Elsewhere::Made],
        MemberChange::Promote(_) | MemberChange::Update { .. } => &[Elsewhere::Updated],
        // etcd deletes the member and adds it to the list of removed ones.
        MemberChange::Remove(_) => &[Elsewhere::Removed, Elsewhere::Made],
    }
}
