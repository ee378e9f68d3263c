//! Requests at a fixed rate, and their data.

use super::report::Part;
use crate::{
    dial::connect,
    paced::{Waits, pace, pace_while},
    target::{MAX_ANSWER_BYTES, Target, in_background},
};
use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{FutureExt, future::try_join_all};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, StatusRequest, TxnRequest,
    request_op::Request,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, maintenance_client::MaintenanceClient};
use oxetcd_testkit::Scrape;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

const CONNECTIONS: usize = 20;
/// Values of one transaction while data is prepared.
const PREPARE_BYTES: usize = 8 << 10;
/// Keys that one transaction deletes.
const DELETES: usize = 100;
/// Longer than one interval of the commit loop.
pub(super) const SETTLE: Duration = Duration::from_secs(3);

/// The connections and their request mix.
pub(super) struct Load {
    channels: Vec<Channel>,
    /// A connection apart from the load's, so that a response that fills it does not delay the load's requests.
    apart: Channel,
    metrics: std::net::SocketAddr,
    keys: usize,
    value: Bytes,
    per_s: u32,
}

impl Load {
    /// Connects to `target`.
    pub(super) async fn new(target: &Target, keys: usize, value_bytes: usize, per_s: u32) -> Result<Load> {
        let mut channels = Vec::new();
        for _ in 0..CONNECTIONS {
            channels.push(target.connect().await?);
        }
        let metrics = target.address().context("a server of our own")?;
        Ok(Load {
            channels,
            apart: target.connect().await?,
            metrics,
            keys,
            value: vec![b'v'; value_bytes].into(),
            per_s,
        })
    }

    /// A connection for the background work.
    pub(super) fn own_channel(&self) -> Channel {
        self.apart.clone()
    }

    /// Runs a client of large responses with its own connection, on a thread of the lowest priority: its work must not
    /// count as the server's.
    pub(super) async fn apart<T: Send + 'static>(
        &self,
        client: impl AsyncFnOnce(Channel) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let uri = format!("http://{}", self.metrics);
        in_background(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async { client(connect(&uri).await?).await })
        })
        .await
    }

    fn kv(&self, number: usize) -> KvClient<Channel> {
        let channel = self.channels[number % self.channels.len()].clone();
        KvClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
    }

    fn put(&self, number: usize) -> PutRequest {
        PutRequest { key: key(number), value: self.value.clone(), ..Default::default() }
    }

    /// Puts all keys.
    pub(super) async fn fill(&self) -> Result<()> {
        let per_txn = (PREPARE_BYTES / self.value.len().max(1)).clamp(1, 100);
        let worker = async |first: usize| -> Result<()> {
            let mut kv = self.kv(first);
            for start in (first * per_txn..self.keys).step_by(CONNECTIONS * per_txn) {
                let puts = (start..self.keys.min(start + per_txn)).map(|number| self.put(number));
                kv.txn(puts.fold(TxnRequest::default(), TxnRequest::and_then)).await?;
            }
            Ok(())
        };
        try_join_all((0..CONNECTIONS).map(worker)).await.map(drop)
    }

    /// Deletes a percentage of the keys, spread over the key space.
    pub(super) async fn delete(&self, percent: usize) -> Result<()> {
        let gone: Vec<usize> = (0..self.keys).filter(|number| number % 100 < percent).collect();
        let worker = async |first: usize| -> Result<()> {
            let mut kv = self.kv(first);
            for part in gone.chunks(DELETES).skip(first).step_by(CONNECTIONS) {
                let delete = |number: &usize| DeleteRangeRequest { key: key(*number), ..Default::default() };
                let op = |number| RequestOp { request: Some(Request::RequestDeleteRange(delete(number))) };
                let success = part.iter().map(op).collect();
                kv.txn(TxnRequest { success, ..Default::default() }).await?;
            }
            Ok(())
        };
        try_join_all((0..CONNECTIONS).map(worker)).await.map(drop)
    }

    /// Compacts all history, and waits until its records are gone.
    pub(super) async fn compact(&self) -> Result<()> {
        let now = self.kv(0).range(RangeRequest { key: key(0), ..Default::default() }).await?.into_inner();
        let revision = now.header.context("a header")?.revision;
        self.kv(0).compact(CompactionRequest { revision, physical: true }).await?;
        Ok(())
    }

    /// The size of the member's files.
    pub(super) async fn room(&self) -> Result<String> {
        let mut maintenance = MaintenanceClient::new(self.own_channel());
        let status = maintenance.status(StatusRequest {}).await?.into_inner();
        let mib = |bytes: i64| bytes >> 20;
        Ok(format!("{} MiB, {} in use", mib(status.db_size), mib(status.db_size_in_use)))
    }

    /// Sends puts for as long as `work` takes, and at least one.
    pub(super) async fn puts_during<T>(&self, work: impl Future<Output = Result<T>>) -> Result<(Waits, T)> {
        let over = CancellationToken::new();
        let puts = pace_while(
            |number| number == 0 || !over.is_cancelled(),
            self.per_s,
            |number| {
                let (mut kv, put) = (self.kv(number), self.put(scattered(number, self.keys)));
                async move { kv.put(put).await.map(drop) }
            },
        );
        let (waits, done) = tokio::join!(puts, work.inspect(|_| over.cancel()));
        done.map(|done| (waits, done))
    }

    /// Sends requests for `length` while `work` runs. Open-ended work stops when the token is cancelled;
    /// its result is printed.
    pub(super) async fn run(
        &self,
        length: Duration,
        work: impl AsyncFnOnce(CancellationToken) -> Result<String>,
    ) -> Result<Part> {
        let total = (length.as_secs_f64() * f64::from(self.per_s)) as usize;
        let (over, began, before) = (CancellationToken::new(), Instant::now(), Scrape::of(self.metrics)?);
        let puts = pace(total, self.per_s, |number| {
            let (mut kv, put) = (self.kv(number), self.put(scattered(number, self.keys)));
            async move { kv.put(put).await.map(drop) }
        });
        let reads = pace(total, self.per_s, |number| {
            let range = RangeRequest { key: key(scattered(number + total, self.keys)), ..Default::default() };
            let mut kv = self.kv(number + 1);
            async move { kv.range(range).await.map(drop) }
        });
        let requests = async {
            let both = tokio::join!(puts, reads);
            over.cancel();
            Ok::<_, anyhow::Error>(both)
        };
        let ((puts, reads), note) = tokio::try_join!(requests, work(over.clone()))?;
        let fsync_ms = Scrape::of(self.metrics)?.longest_ms(&before, "etcd_disk_wal_fsync_duration_seconds");
        Ok(Part { began, puts, reads, note, fsync_ms })
    }
}

fn key(number: usize) -> Bytes {
    Bytes::from(format!("key/{number:010}"))
}

/// A number that looks random and is the same in every run.
fn scattered(number: usize, space: usize) -> usize {
    fastrand::Rng::with_seed(number as u64).usize(..space.max(1))
}
