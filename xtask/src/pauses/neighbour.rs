//! The background work that runs beside the measured requests.

use super::load::Load;
use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use http_body_util::{BodyExt, Full};
use oxetcd_api::etcdserverpb::{DefragmentRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use prost::Message;
use std::{future::poll_fn, time::Instant};
use tokio_util::sync::CancellationToken;
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, http::Request},
    transport::Channel,
};

/// Work beside which requests are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Neighbour {
    /// One defragmentation.
    Defrag,
    /// One client that scans all keys repeatedly.
    Scan,
    /// The same scans against another server. This measures the load of the client itself on a machine that it
    /// shares with the server. Its share of `scan` is not caused by the server.
    ScanElsewhere,
}

impl Neighbour {
    pub(super) fn name(self) -> &'static str {
        match self {
            Neighbour::Defrag => "defrag",
            Neighbour::Scan => "scan",
            Neighbour::ScanElsewhere => "scan-elsewhere",
        }
    }

    /// The default number of keys.
    pub(super) fn usual_keys(self) -> usize {
        match self {
            Neighbour::Defrag => 1_000_000,
            Neighbour::Scan | Neighbour::ScanElsewhere => 100_000,
        }
    }

    /// Runs the work against the server of `load`. Returns a note for the report.
    pub(super) async fn work(self, load: &Load, over: CancellationToken) -> Result<String> {
        match self {
            Neighbour::Defrag => defragment(load).await,
            Neighbour::Scan | Neighbour::ScanElsewhere => scan(load, over).await,
        }
    }
}

async fn defragment(load: &Load) -> Result<String> {
    let (before, began) = (load.room().await?, Instant::now());
    MaintenanceClient::new(load.own_channel()).defragment(DefragmentRequest {}).await?;
    let took = began.elapsed().as_secs_f64();
    Ok(format!("took {took:.1} s, from {before} to {}", load.room().await?))
}

async fn scan(load: &Load, over: CancellationToken) -> Result<String> {
    let (scans, mib) = load.apart(async move |channel| read_all(channel, over).await).await?;
    Ok(format!("{scans} scans of {mib} MiB"))
}

/// Returns the number of scans, and the size of the last in MiB.
async fn read_all(channel: Channel, over: CancellationToken) -> Result<(usize, usize)> {
    let (mut scans, mut bytes) = (0, 0);
    while let Some(length) = over.run_until_cancelled(whole_range(channel.clone())).await {
        (scans, bytes) = (scans + 1, length?);
    }
    Ok((scans, bytes >> 20))
}

/// Reads all keys in one response, and returns the response's length. Each chunk is discarded on arrival,
/// because allocating and freeing hundreds of megabytes would stall this process's other threads.
pub(crate) async fn whole_range(mut channel: Channel) -> Result<usize> {
    let message = RangeRequest::prefix("").encode_to_vec();
    let framed = Bytes::from([&[0, 0, 0, 0, u8::try_from(message.len())?], &message[..]].concat());
    let request = Request::post("/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    poll_fn(|context| channel.poll_ready(context)).await?;
    let (head, mut body) = channel.call(request.body(Body::new(Full::new(framed)))?).await?.into_parts();
    let (mut bytes, mut status) = (0, Status::from_header_map(&head.headers));
    while let Some(frame) = body.frame().await.transpose()? {
        bytes += frame.data_ref().map_or(0, Bytes::len);
        status = frame.trailers_ref().and_then(Status::from_header_map).or(status);
    }
    ensure!(status.as_ref().is_some_and(|status| status.code() == Code::Ok), "a range ended with {status:?}");
    Ok(bytes)
}
