//! Restores a bump marker that an earlier release compacted away, from a peer that still has it.
//!
//! A *bump marker* is the record with which `etcdutl snapshot restore --bump-revision` raises the revision.
//! It is part of the store's hash.
//!
//! A compaction during a rolling upgrade leaves some members with the marker and some without. Our own checks
//! allow for that, but `etcdctl endpoint hashkv` and official members would see different hashes permanently.

use crate::{
    cluster_view::ClusterView,
    database::Database,
    overload::background,
    peer::{PeerRequest, routes::BUMP_REVISION_HEADER},
};
use futures::{StreamExt, stream::FuturesUnordered};
use std::sync::Arc;

/// Asks the peers once. Call it after the member has caught up.
pub(crate) async fn restore_bump_marker(database: Arc<Database>, cluster: &ClusterView) {
    if database.machine().store().bump_revision().is_some() || database.machine().store().compacted() <= 0 {
        return;
    }
    let Some(revision) = from_any_peer(cluster).await else { return };
    background::run(move || {
        let machine = database.machine();
        let restored = machine.store().restore_bump_marker(&machine.buffer().begin(), revision);
        match restored {
            Ok(true) => tracing::info!(revision, "restored the marker of a revision bump"),
            Ok(false) => {}
            Err(error) => drop(database.read_failed(error)),
        }
    })
    .await;
}

async fn from_any_peer(cluster: &ClusterView) -> Option<i64> {
    let peers = cluster.members().into_iter().filter(|peer| peer.id != cluster.member_id());
    let mut asked: FuturesUnordered<_> =
        peers.map(|peer| cluster.ask(peer.id, PeerRequest::get("/members"))).collect();
    let cluster_id = format!("{:x}", cluster.cluster_id());
    loop {
        let Ok(reply) = asked.next().await? else { continue };
        let header = |name| reply.headers.get(name)?.to_str().ok();
        if header("x-etcd-cluster-id") == Some(&cluster_id)
            && let Some(Ok(revision)) = header(BUMP_REVISION_HEADER).map(str::parse)
        {
            return Some(revision);
        }
    }
}
