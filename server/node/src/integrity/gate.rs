//! Runs the checks of the [gate](oxetcd_gate) as a member starts and while it serves.

use super::{Integrity, deferred};
use crate::{FatalError, log::raft::PeerGate};
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_gate::{Sender, StartCheck, Stop};
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

/// Decides on each of `senders` until the member stops. Its own log is `committed` up to that index.
pub(crate) fn admit_peers(
    integrity: &Arc<Integrity>,
    gate: Arc<PeerGate>,
    committed: u64,
    mut senders: UnboundedReceiver<Sender>,
) {
    let host = integrity.clone();
    spawn(integrity, "peer-admission", async move {
        // After a crash, the last writes are only in the log.
        host.log.when_applied(committed).await;
        gate.core.open(&*host).await?;
        let senders = stream::poll_fn(|context| senders.poll_recv(context));
        senders.map(Ok).try_for_each_concurrent(None, |sender| gate.core.admit(&*host, sender)).await
    });
}

/// The part of the start check that needs no leader. Members on a database share their records, and have no gate.
pub(crate) async fn check_start(integrity: &Integrity) -> Result<StartCheck, FatalError> {
    let Some(gate) = &integrity.gate else {
        return Ok(StartCheck::Finished);
    };
    gate.core.check_start(integrity).await.map_err(|stop| integrity.error(stop))
}

/// The part between joining and serving. A task does what is left then.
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

/// Compares this member's hash with the voters', and stops the member if a majority differs.
pub(super) async fn check_again(integrity: &Integrity) {
    let Some(gate) = &integrity.gate else { return };
    if let Err(stop) = gate.core.check_again(integrity).await {
        integrity.tasks.shutdown().fail(integrity.error(stop));
    }
}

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
