//! Runs the checks of the [gate](oxetcd_gate) as a member starts and while it serves.

use super::{GateHost, deferred};
use crate::{FatalError, log::raft::PeerGate, shared::Shared};
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_gate::{Sender, StartCheck, Stop};
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

/// Decides on each of `senders` until the member stops. Its own log is `committed` up to that index.
pub(crate) fn admit_peers(
    member: &Arc<Shared>,
    gate: Arc<PeerGate>,
    committed: u64,
    mut senders: UnboundedReceiver<Sender>,
) {
    let host = GateHost(member.clone());
    spawn(member, "peer-admission", async move {
        // After a crash, the last writes are only in the log.
        host.0.when_applied(committed).await;
        gate.core.open(&host).await?;
        let senders = stream::poll_fn(|context| senders.poll_recv(context));
        senders.map(Ok).try_for_each_concurrent(None, |sender| gate.core.admit(&host, sender)).await
    });
}

/// The part of the start check that needs no leader. Members on a database share their records, and have no gate.
pub(crate) async fn check_start(member: &Arc<Shared>) -> Result<StartCheck, FatalError> {
    let (Some(gate), host) = (&member.gate, GateHost(member.clone())) else {
        return Ok(StartCheck::Finished);
    };
    gate.core.check_start(&host).await.map_err(|stop| host.error(stop))
}

/// The part between joining and serving. A task does what is left then.
pub(crate) async fn check_joined(member: &Arc<Shared>, check: StartCheck) -> Result<(), FatalError> {
    let Some(gate) = member.gate.clone().filter(|_| !member.shutdown.is_removed()) else { return Ok(()) };
    let host = GateHost(member.clone());
    let check = gate.core.check_joined(&host, check).await.map_err(|stop| host.error(stop))?;
    if check != StartCheck::Finished {
        spawn(member, "start-check", async move {
            if check == StartCheck::Deferred && deferred::confirms(&gate.core, &host).await {
                tracing::info!("finished the repeated initial corruption check");
                return Ok(());
            }
            gate.core.finish_check(&host, check).await
        });
    }
    Ok(())
}

/// Compares this member's hash with the voters', and stops the member if a majority differs.
pub(super) async fn check_again(member: &Arc<Shared>) {
    let Some(gate) = &member.gate else { return };
    let host = GateHost(member.clone());
    if let Err(stop) = gate.core.check_again(&host).await {
        member.shutdown.fail(host.error(stop));
    }
}

fn spawn(
    member: &Arc<Shared>,
    name: &'static str,
    check: impl Future<Output = Result<(), Stop>> + Send + 'static,
) {
    let host = GateHost(member.clone());
    member.tasks.essential(name, async move {
        if let Err(stop) = check.await {
            host.0.shutdown.fail(host.error(stop));
        }
    });
}
