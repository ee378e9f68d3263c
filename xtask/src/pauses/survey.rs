//! The latency of puts during each kind of heavy work, once, for the page of performance.

use super::{
    load::{Load, SETTLE},
    neighbour::Neighbour,
    report::figures,
};
use crate::target::{MAX_ANSWER_BYTES, Source, Target};
use anyhow::{Result, ensure};
use oxetcd_api::etcdserverpb::SnapshotRequest;
use oxetcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

pub(crate) const PUTS_PER_S: u32 = 2_000;
const VALUE_BYTES: usize = 256;
/// Gives the compaction and the defragmentation something to remove.
const DELETED_PERCENT: usize = 25;

/// The latency of puts during one kind of work.
pub(crate) struct Latency {
    pub(crate) during: &'static str,
    pub(crate) p99_ms: f64,
    pub(crate) longest_ms: f64,
    /// The duration of the work, unless it is open-ended.
    pub(crate) took_s: Option<f64>,
}

/// Fills the server with `keys` and measures it. Open-ended work lasts for `length`.
pub(crate) async fn run(
    source: &Source,
    target: &Target,
    keys: usize,
    length: Duration,
) -> Result<Vec<Latency>> {
    let load = Load::new(target, keys, VALUE_BYTES, PUTS_PER_S).await?;
    load.fill().await?;
    load.delete(DELETED_PERCENT).await?;
    sleep(SETTLE.min(length)).await;
    let wait = async |over: CancellationToken| {
        sleep(length).await;
        over.cancel();
        Ok(())
    };
    let scans = async {
        let over = CancellationToken::new();
        tokio::try_join!(Neighbour::Scan.work(&load, over.clone()), wait(over))
    };
    let joining = async {
        let (waits, learner) = load.puts_during(target.catch_up_learner(source)).await?;
        target.remove_learner(learner).await.map(|()| waits)
    };
    let parts = [
        ("no other work", load.puts_during(wait(CancellationToken::new())).await?.0),
        ("snapshot", load.puts_during(load.apart(snapshot)).await?.0),
        ("compaction", load.puts_during(load.compact()).await?.0),
        (
            "defragmentation",
            load.puts_during(Neighbour::Defrag.work(&load, CancellationToken::new())).await?.0,
        ),
        ("a new member's snapshot", joining.await?),
        // Measured last, because the server may continue the cancelled scan.
        ("full scans", load.puts_during(scans).await?.0),
    ];
    let mut all = Vec::new();
    for (during, waits) in parts {
        if let Some(error) = &waits.first_error {
            let failure = format!("{} puts failed during {during}, first: {error}", waits.errors);
            // etcd refuses puts once a long defragmentation has let 5,000 of them queue up.
            ensure!(error.contains("too many requests"), failure);
            eprintln!("{failure}");
        }
        let [_, p99_ms, longest_ms] = figures(&waits);
        let has_end = !matches!(during, "no other work" | "full scans");
        let took_s = has_end.then(|| waits.all.len() as f64 / f64::from(PUTS_PER_S));
        all.push(Latency { during, p99_ms, longest_ms, took_s });
    }
    Ok(all)
}

async fn snapshot(channel: Channel) -> Result<()> {
    let mut client = MaintenanceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES);
    let mut pieces = client.snapshot(SnapshotRequest {}).await?.into_inner();
    while pieces.message().await?.is_some() {}
    Ok(())
}
