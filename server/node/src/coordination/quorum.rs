//! Finds out whether peers have a leader, by making them read linearizably.

use crate::peer::{AskError, PeerClient, PeerRequest, PeerResponse};
use futures::{StreamExt, stream::FuturesUnordered};
use http::StatusCode;
use oxetcd_machine::Member;
use std::{future::ready, sync::mpsc, time::Duration};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

/// The pause before a failed read is repeated.
const PAUSE: Duration = Duration::from_millis(100);

async fn read(client: &PeerClient, peer: &Member) -> Result<PeerResponse, AskError> {
    // The only route of etcd's peer port that reads linearizably.
    client.ask_any(&peer.peer_urls, &PeerRequest::get("/downgrade/enabled")).await
}

/// Whether `peer` completes a linearizable read, and so has applied every entry that was committed before this call.
pub(super) async fn catches_up(client: &PeerClient, peer: &Member) -> bool {
    read(client, peer).await.is_ok_and(|reply| reply.status == StatusCode::OK)
}

/// As [`catches_up`] for a peer of this cluster, but waits through elections. The caller sets the time limit.
pub(super) async fn gets_leader(client: &PeerClient, peer: &Member, cluster_id: u64) -> bool {
    loop {
        match read(client, peer).await {
            Ok(reply) if reply.status == StatusCode::OK => {
                return reply
                    .headers
                    .get("x-etcd-cluster-id")
                    .is_some_and(|id| *id == format!("{cluster_id:x}"));
            }
            Ok(_) | Err(AskError::TimedOut(_)) => sleep(PAUSE).await,
            Err(_) => return false,
        }
    }
}

/// For a blocking thread: a function that says whether any of a cluster's voters has a leader within `limit`.
pub(crate) fn blocking_probe(client: PeerClient, limit: Duration) -> impl Fn(u64, Vec<Member>) -> bool {
    let runtime = Handle::current();
    move |cluster_id, voters| {
        let client = client.clone();
        let (sender, receiver) = mpsc::channel();
        runtime.spawn(async move {
            let asked: FuturesUnordered<_> =
                voters.iter().map(|peer| gets_leader(&client, peer, cluster_id)).collect();
            sender.send(timeout(limit, asked.any(ready)).await == Ok(true))
        });
        // No answer means that the start was cancelled, which must not pass for a lost quorum.
        receiver.recv().unwrap_or(true)
    }
}
