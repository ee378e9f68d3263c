//! The keys and values of a client: random bytes that follow from the key, so that any response can be
//! checked.

use super::scenario::Plan;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_api::{
    etcdserverpb::{PutRequest, TxnRequest},
    mvccpb::KeyValue,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::LazyLock,
    time::Duration,
};
use tonic::{Status, transport::Channel};

/// The most that [`fill`] has in flight.
pub(super) const FILL_BYTES: usize = 4 << 20;
/// A client gives up after this long without progress, not counting its own pause.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Values are slices of this, and cost nothing to make.
static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
    let mut noise = vec![0; 5 << 20];
    fastrand::Rng::with_seed(0).fill(&mut noise);
    noise.into()
});

pub(super) fn value(name: impl Hash, bytes: usize) -> Bytes {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    let start = hasher.finish() as usize % (NOISE.len() - bytes);
    NOISE.slice(start..start + bytes)
}

pub(super) fn prefix(plan: &Plan, group: usize) -> String {
    format!("/{}/{group}/", plan.number)
}

/// The keys of a group in order, with the values that they have at first.
pub(super) fn puts(plan: &Plan, group: usize) -> impl Iterator<Item = PutRequest> {
    (0..plan.keys).map(move |number| {
        let key = format!("{}{number:04}", prefix(plan, group));
        PutRequest::new(key.clone(), value(key, plan.value_bytes))
    })
}

/// Writes all groups.
pub(super) async fn fill(plan: &Plan, channel: &Channel) -> Result<(), Status> {
    let all: Vec<_> = (0..plan.groups()).flat_map(|group| puts(plan, group)).collect();
    let per_txn = (1_000_000 / plan.value_bytes).clamp(1, 100);
    let write = async |puts: &[PutRequest]| {
        let txn = puts.iter().cloned().fold(TxnRequest::default(), TxnRequest::and_then);
        with_timeout(KvClient::new(channel.clone()).txn(txn)).await.map(drop)
    };
    let width = (FILL_BYTES / (per_txn * plan.value_bytes)).max(1);
    stream::iter(all.chunks(per_txn)).map(write).buffer_unordered(width).try_collect().await
}

/// `got` must be what [`puts`] wrote.
pub(super) fn check(plan: &Plan, group: usize, got: &[KeyValue]) -> Result<(), Status> {
    expect(got.len() == plan.keys, &format!("{} of {} values", got.len(), plan.keys))?;
    let same = puts(plan, group).zip(got).all(|(put, got)| put.key == got.key && put.value == got.value);
    expect(same, "other keys or values than were written")
}

/// Turns a wrong response into an error.
pub(super) fn expect(holds: bool, otherwise: &str) -> Result<(), Status> {
    if holds { Ok(()) } else { Err(Status::data_loss(format!("got {otherwise}"))) }
}

/// Limits a short call to [`STALL_TIMEOUT`].
pub(super) async fn with_timeout<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no response for {STALL_TIMEOUT:?}"));
    tokio::time::timeout(STALL_TIMEOUT, call).await.map_err(late)?
}
