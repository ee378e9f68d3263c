//! The table "Maintenance": the latency of puts at a fixed rate during each kind of heavy work.

use super::{Record, table::Figure};
use crate::{
    bench::{Options, data},
    dial::connect,
    paced::pace_while,
    target::{MAX_RESPONSE_BYTES, Source, Target, at_idle_priority},
};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use futures::{FutureExt, future::try_join_all};
use http_body_util::{BodyExt, Full};
use oxetcd_api::etcdserverpb::{
    DefragmentRequest, DeleteRangeRequest, MemberAddRequest, MemberRemoveRequest, PutRequest, RangeRequest,
    SnapshotRequest,
};
use oxetcd_grpc::etcdserverpb::{
    cluster_client::ClusterClient, kv_client::KvClient, maintenance_client::MaintenanceClient,
};
use prost::Message;
use std::{
    future::poll_fn,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, http::Request},
    transport::Channel,
};

/// The number of keys, before `--scale`.
const KEYS: f64 = 1_000_000.0;
/// The measuring time for work that has no end of its own, before `--scale`.
const OPEN_ENDED_S: f64 = 8.0;
/// Gives the compaction and the defragmentation something to remove.
const DELETED_PERCENT: usize = 25;
const PUTS_PER_S: u32 = 2_000;
const CONNECTIONS: usize = 20;
/// Lets the server commit the keys before the measurement.
const SETTLE: Duration = Duration::from_secs(3);

pub(super) fn measure(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let mut target = Target::cluster(source, options.dir.as_deref(), 1)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime
        .block_on(measure_latencies(&target, options.scale, record))
        .with_context(|| format!("maintenance on {}{}", source.name, target.log_tail()))?;
    record("the whole run under puts", Figure::Memory, target.peak_memory_mib()?);

    let row = "restart after kill -9";
    record(row, Figure::Seconds, target.restart()?.as_secs_f64());
    record(row, Figure::Memory, target.peak_memory_mib()?);

    let row = "all keys in one response";
    target.reset_peak();
    let began = Instant::now();
    runtime.block_on(async { read_all_keys(target.connect().await?).await })?;
    record(row, Figure::Seconds, began.elapsed().as_secs_f64());
    record(row, Figure::Memory, target.peak_memory_mib()?);
    Ok(())
}

async fn measure_latencies(target: &Target, scale: f64, record: Record<'_>) -> Result<()> {
    let keys = (KEYS * scale).ceil() as usize;
    let length = Duration::try_from_secs_f64(OPEN_ENDED_S * scale)?;
    // The work has a connection of its own, so that its responses do not delay the puts.
    let channel = target.connect().await?;
    data::write_all(&channel, (0..keys).map(put), 32, CONNECTIONS).await?;
    let deleted = (0..keys).filter(|number| number % 100 < DELETED_PERCENT);
    let deletions = deleted.map(|number| DeleteRangeRequest { key: key(number), ..Default::default() });
    data::write_all(&channel, deletions, 100, CONNECTIONS).await?;
    sleep(SETTLE.min(length)).await;
    data::settle_disk();

    let channels = try_join_all((0..CONNECTIONS).map(|_| target.connect())).await?;
    let mut puts = Puts { channels, keys, record };
    puts.during("no other work", sleep(length).map(Ok)).await?;

    let url = target.first().url();
    puts.during_timed("snapshot", at_idle_priority(async move || read_snapshot(&url).await)).await?;
    puts.during_timed("compaction", data::compact(channel.clone())).await?;
    let mut maintenance = MaintenanceClient::new(channel.clone());
    let defragment = async { Ok(maintenance.defragment(DefragmentRequest {}).await?) };
    puts.during_timed("defragmentation", defragment).await?;

    let mut cluster = ClusterClient::new(channel);
    let mut learner = target.next_member()?;
    let request = MemberAddRequest { peer_ur_ls: vec![learner.peer_url()], is_learner: true };
    let id = cluster.member_add(request).await?.into_inner().member.context("no member was added")?.id;
    let join = at_idle_priority(async move || {
        learner.spawn()?;
        learner.wait_until_serving()?;
        Ok(learner)
    });
    puts.during_timed("a new member's snapshot", join).await?.process().kill();
    cluster.member_remove(MemberRemoveRequest { id }).await?;

    // The scans come last, because the server may continue the one that is cancelled.
    let url = target.first().url();
    let scans = at_idle_priority(async move || timeout(length, scan_forever(&url)).await.unwrap_or(Ok(())));
    puts.during("full scans", scans).await
}

/// The measured load.
struct Puts<'a> {
    channels: Vec<Channel>,
    keys: usize,
    record: Record<'a>,
}

impl Puts<'_> {
    /// Sends puts for as long as `work` takes, and at least one. Records their latencies in `row`.
    async fn during<T>(&mut self, row: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let done = CancellationToken::new();
        let send = |number: usize| {
            let mut kv = KvClient::new(self.channels[number % CONNECTIONS].clone());
            let request = put(data::scattered(number, self.keys));
            async move { kv.put(request).await.map(drop) }
        };
        let puts = pace_while(|number| number == 0 || !done.is_cancelled(), PUTS_PER_S, send);
        let (waits, outcome) = tokio::join!(puts, work.inspect(|_| done.cancel()));
        if let Some(error) = &waits.first_error {
            let failure = format!("{} puts failed during {row}, first: {error}", waits.errors);
            // etcd refuses puts once a long defragmentation has let 5,000 of them queue up.
            ensure!(error.contains("too many requests"), failure);
            eprintln!("{failure}");
        }
        (self.record)(row, Figure::P99, waits.quantile_ms(0.99));
        (self.record)(row, Figure::Longest, waits.quantile_ms(1.0));
        outcome.with_context(|| row.to_owned())
    }

    /// Like [`Puts::during`], and also records how long `work` took.
    async fn during_timed<T>(&mut self, row: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let began = Instant::now();
        let (outcome, took) = self.during(row, async { Ok((work.await?, began.elapsed())) }).await?;
        (self.record)(row, Figure::Seconds, took.as_secs_f64());
        Ok(outcome)
    }
}

fn key(number: usize) -> Bytes {
    format!("key/{number:010}").into()
}

fn put(number: usize) -> PutRequest {
    PutRequest::new(key(number), data::value(256))
}

async fn read_snapshot(url: &str) -> Result<()> {
    let mut client =
        MaintenanceClient::new(connect(url).await?).max_decoding_message_size(MAX_RESPONSE_BYTES);
    let mut chunks = client.snapshot(SnapshotRequest {}).await?.into_inner();
    while chunks.message().await?.is_some() {}
    Ok(())
}

async fn scan_forever(url: &str) -> Result<()> {
    let channel = connect(url).await?;
    loop {
        read_all_keys(channel.clone()).await?;
    }
}

/// Reads all keys in one response. Each chunk is discarded on arrival, because allocating and freeing
/// hundreds of megabytes would stall this process's other threads.
async fn read_all_keys(mut channel: Channel) -> Result<()> {
    let message = RangeRequest::prefix("").encode_to_vec();
    let framed = Bytes::from([&[0, 0, 0, 0, u8::try_from(message.len())?], &message[..]].concat());
    let request = Request::post("/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    poll_fn(|context| channel.poll_ready(context)).await?;
    let (head, mut body) = channel.call(request.body(Body::new(Full::new(framed)))?).await?.into_parts();
    let mut status = Status::from_header_map(&head.headers);
    while let Some(frame) = body.frame().await.transpose()? {
        status = frame.trailers_ref().and_then(Status::from_header_map).or(status);
    }
    ensure!(status.as_ref().is_some_and(|status| status.code() == Code::Ok), "a range ended with {status:?}");
    Ok(())
}
