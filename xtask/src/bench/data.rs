//! The keys and values of the benchmarks, and the requests that prepare a store.

use super::drive::Client;
use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_api::etcdserverpb::{CompactionRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use tonic::transport::Channel;

/// Values are slices of this array, so they cost nothing to make.
static FILLER: [u8; 1 << 20] = [b'v'; 1 << 20];

/// A value of at most 1 MiB.
pub(super) fn value(bytes: usize) -> Bytes {
    Bytes::from_static(&FILLER[..bytes])
}

/// The key with this number, 8 bytes long.
pub(super) fn key(number: usize) -> String {
    format!("{number:08}")
}

/// A put of 256 bytes to the [`key`] with this number.
pub(super) fn put(number: usize) -> PutRequest {
    PutRequest::new(key(number), value(256))
}

/// A pseudo-random number below `limit`, which depends only on `seed`.
pub(super) fn scattered(seed: usize, limit: usize) -> usize {
    fastrand::Rng::with_seed(seed as u64).usize(..limit)
}

/// A transaction without conditions.
pub(super) fn txn(operations: impl IntoIterator<Item: Into<RequestOp>>) -> TxnRequest {
    operations.into_iter().fold(TxnRequest::default(), TxnRequest::and_then)
}

/// Applies `operations` in transactions of `per_txn` each, with up to `in_flight` transactions at once.
pub(super) async fn write_all(
    channel: &Channel,
    operations: impl Iterator<Item: Into<RequestOp>>,
    per_txn: usize,
    in_flight: usize,
) -> Result<()> {
    let write = async |operations| KvClient::new(channel.clone()).txn(txn(operations)).await.map(drop);
    Ok(stream::iter(operations).chunks(per_txn).map(write).buffer_unordered(in_flight).try_collect().await?)
}

/// Compacts all history, and waits until its records are gone.
pub(super) async fn compact(channel: Channel) -> Result<()> {
    let mut kv = KvClient::new(channel);
    let revision = kv.range(RangeRequest::key("any")).await?.get_ref().revision();
    kv.compact(CompactionRequest { revision, physical: true }).await?;
    Ok(())
}

/// Waits until the disk has stored all earlier writes, and freed all deleted files. It would otherwise do that
/// during the next measurement, and delay every program's syncs by hundreds of milliseconds.
pub(super) fn settle_disk() {
    rustix::fs::sync();
}

/// Reads a range, which must return `expected` keys.
pub(super) async fn read(client: &mut Client, request: RangeRequest, expected: usize) -> Result<()> {
    let found = client.kv.range(request).await?.into_inner().kvs.len();
    ensure!(found == expected, "found {found} of {expected} keys");
    Ok(())
}
