//! Runs the checks of the [integrity gate](oxetcd_gate) as a member starts and while it serves.
//!
//! The integrity gate keeps a member with wrong data out of its cluster. It holds back a peer's raft messages
//! until it has compared that peer's data with this member's, and it compares this member's hash with the
//! voters' at startup. Its core makes the decisions; this module gives it tasks, and stops the member when
//! the core says so.

use super::{Integrity, deferred};
use crate::{FatalError, raft_log::PeerGate};
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_gate::{Host, Sender, StartCheck, Stop};
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc::UnboundedReceiver;

/// The first and the longest pause between two attempts to compare a restored peer.
const RESTORED_PEER_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(5)];

/// Spawns the task that checks each of `senders`, the peers whose messages are being held back. `committed`
/// is the commit index in this member's own log at startup.
pub(crate) fn admit_peers(
    integrity: &Arc<Integrity>,
    gate: Arc<PeerGate>,
    committed: u64,
    mut senders: UnboundedReceiver<Sender>,
) {
    let host = integrity.clone();
    spawn(integrity, "peer-admission", async move {
        // After a crash, the last writes are only in the log. Until they are applied, the store would look as
        // if it had lost them.
        host.log.when_applied(committed).await;
        gate.core.open(&*host).await?;
        let senders = stream::poll_fn(|context| senders.poll_recv(context));
        senders.map(Ok).try_for_each_concurrent(None, |sender| gate.core.admit(&*host, sender)).await
    });
}

/// Runs the part of the startup check that needs no leader. Members on an external database share their
/// records, and have nothing to compare.
pub(crate) async fn check_start(integrity: &Integrity) -> Result<StartCheck, FatalError> {
    let Some(gate) = &integrity.gate else {
        return Ok(StartCheck::Finished);
    };
    gate.core.check_start(integrity).await.map_err(|stop| integrity.error(stop))
}

/// Runs the part of the startup check between joining the cluster and serving clients. Whatever is still
/// undecided then continues in a background task.
pub(crate) async fn check_joined(integrity: &Arc<Integrity>, check: StartCheck) -> Result<(), FatalError> {
    let Some(gate) = integrity.gate.clone().filter(|_| !integrity.tasks.shutdown().is_removed()) else {
        return Ok(());
    };
    let host = integrity.clone();
    let check = gate.core.check_joined(&*host, check).await.map_err(|stop| host.error(stop))?;
    if check != StartCheck::Finished {
        spawn(integrity, "start-check", async move {
            if check == StartCheck::Deferred && deferred::confirms(&gate.core, &host).await {
                tracing::info!("finished the repeated initial corruption check");
                return Ok(());
            }
            gate.core.finish_check(&*host, check).await
        });
    }
    Ok(())
}

/// Compares the revision of each other voter once, as soon as it connects, if the log begins with a restore. Even
/// after an agreed bump, a voter may return with the data of an earlier restore, whose log looks the same to raft.
/// A large store without a bump is left to the periodic checks, because etcd would stall for a scan.
pub(crate) async fn check_restored_peers(integrity: Arc<Integrity>) {
    let Some(gate) = integrity.gate.as_ref().filter(|gate| gate.is_restored) else { return };
    let host = &*integrity;
    if host.database.machine().store().bump_revision().is_none() && !host.has_small_store() {
        return;
    }
    let check = |id: u64| async move {
        let [first_pause, longest_pause] = RESTORED_PEER_PAUSES;
        let mut pause = first_pause;
        while let Some(peer) = host.members().into_iter().find(|peer| peer.id == id) {
            if host.cluster.transport().active_since(id).is_none() {
                pause = first_pause;
            } else if gate.core.check_restored_peer(host, &peer).await {
                return;
            } else {
                pause = longest_pause.min(pause * 2);
            }
            tokio::time::sleep(pause).await;
        }
    };
    let checks: Vec<_> = host.other_voters().0.into_iter().map(|peer| check(peer.id)).collect();
    futures::future::join_all(checks).await;
}

/// Compares this member's hash with the voters', and stops the member if a majority differs.
pub(super) async fn check_again(integrity: &Integrity) {
    let Some(gate) = &integrity.gate else { return };
    if let Err(stop) = gate.core.check_again(integrity).await {
        integrity.tasks.shutdown().fail(integrity.error(stop));
    }
}

/// Runs `check` as a task, and stops the member if the check fails.
fn spawn(
    integrity: &Arc<Integrity>,
    name: &'static str,
    check: impl Future<Output = Result<(), Stop>> + Send + 'static,
) {
    let host = integrity.clone();
    integrity.tasks.essential(name, async move {
        if let Err(stop) = check.await {
            host.tasks.shutdown().fail(host.error(stop));
        }
    });
}
