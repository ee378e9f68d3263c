//! The advice to remove a member, with the precaution that etcd 3.6 needs.
//!
//! That release can list members from before a restore. They have no vote, and are missing from its v2 store,
//! so it crashes on their removal, and again at every start. A restart from a new raft snapshot fills the v2
//! store from the list.

use super::{
    super::{evidence::MemberState, release::Release, report::Finding},
    Cluster, members,
};

/// Adds the command that removes `node`, commented out.
pub(super) fn advise(cluster: &Cluster, node: &MemberState, finding: &mut Finding) {
    if may_be_former(cluster, node) {
        caution(cluster, finding);
        precaution(cluster, node, finding);
    }
    finding.note(cluster.command_without(node.id, format_args!("member remove {:x}", node.id)));
}

/// Whether etcd 3.6 runs here, and `node` may date from before a restore. It does not if a peer has ever
/// tried to send it a message, because raft sends only to its true members.
pub(super) fn may_be_former(cluster: &Cluster, node: &MemberState) -> bool {
    const SENT: [&str; 2] = ["etcd_network_peer_sent_bytes_total", "etcd_network_peer_sent_failures_total"];
    let to = format!("To=\"{:x}\"", node.id);
    let has_sent = |peer: &MemberState| {
        peer.is_official()
            && peer.metrics.is_some_and(|[_, last]| SENT.iter().any(|name| last.sum(name, &to) > 0.0))
    };
    let runs_3_6 = |peer: &MemberState| peer.release().map(Release::minor) == Some(Release(3, 6, 0));
    !node.answers() && cluster.nodes.iter().any(runs_3_6) && !cluster.nodes.iter().any(has_sent)
}

/// Names the members that may date from before a restore, if there are any. A finding shows it once, where it
/// is first added.
pub(super) fn caution(cluster: &Cluster, finding: &mut Finding) {
    let former = cluster.nodes.iter().filter(|node| may_be_former(cluster, node));
    let ids: Vec<_> = former.map(|node| format!("{:x}", node.id)).collect();
    if ids.is_empty() {
        return;
    }
    finding
        .note("Caution: etcd 3.6 crashes, and again at every start, on the removal of a member from before a restore.")
        .note(format!("These may be such members: {}. One that has run since the last restore is safe to remove.", ids.join(", ")));
}

fn precaution(cluster: &Cluster, removed: &MemberState, finding: &mut Finding) {
    let working = cluster.voters().filter(|node| node.answers() && !members::is_lost(cluster, node)).count();
    let survives_restart = |voters: usize| working > voters / 2 + 1;
    if !survives_restart(cluster.voters().filter(|node| !may_be_former(cluster, node)).count()) {
        finding.note(
            "Leave a member from before the restore listed for now: the precaution in docs/moving.md would cost the quorum.",
        );
        finding.note(format!(
            "Run this command only if {} was added or has run since the last restore:",
            removed.name()
        ));
        return;
    }
    if !survives_restart(cluster.voters().count()) {
        finding.note("Go on only if you know that all of these predate a restore, and so have no vote. A restart costs the quorum otherwise.");
    }
    finding
        .note("Before removing such a member, have every member write a raft snapshot: restart each in turn with")
        .note("--snapshot-count=1, write a key, wait for \"saved snapshot\" in its log, and restart it without the flag.");
}
