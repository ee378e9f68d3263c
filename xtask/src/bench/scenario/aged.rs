//! A store as it is after use, and Kubernetes' requests on it.
//!
//! Its keys are written in random order and with mixed sizes, then updated and compacted. Neighbouring keys
//! therefore lie far apart on disk.

use crate::bench::{data, drive::Client};
use anyhow::{Context, Result};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    Compare, PutRequest, RangeRequest, TxnRequest,
    range_request::{SortOrder, SortTarget},
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use tonic::transport::Channel;

pub(super) const KEYS: usize = 50_000;
/// Keys in a page of a list, as kube-apiserver asks for them.
pub(super) const KEYS_PER_PAGE: usize = 500;
const PREFIX: &str = "/registry/pods/";
/// Written last, so that a store is aged only once.
const MARKER: &str = "/aged";
/// Each round updates half of the keys, and compacts.
const ROUNDS: usize = 2;

/// The keys sort by `number`.
pub(super) fn key(number: usize) -> Bytes {
    format!("{PREFIX}ns-{:03}/pod-{number:06}", number / KEYS_PER_PAGE).into()
}

/// Four in five values are below 1 KiB, and one in a hundred has up to 32 KiB.
fn value(seed: usize) -> Bytes {
    let mut random = fastrand::Rng::with_seed(!(seed as u64));
    data::value(match random.u8(..100) {
        0 => random.usize(8 << 10..32 << 10),
        1..20 => random.usize(1 << 10..8 << 10),
        _ => random.usize(100..1 << 10),
    })
}

/// A page of keys that begins anywhere.
pub(super) fn page(seed: usize) -> RangeRequest {
    let key = key(data::scattered(seed, KEYS - KEYS_PER_PAGE));
    RangeRequest { key, limit: KEYS_PER_PAGE as i64, ..RangeRequest::prefix(PREFIX) }
}

/// The ten keys that changed last.
pub(super) fn newest() -> RangeRequest {
    let sort_order = SortOrder::Descend.into();
    RangeRequest {
        limit: 10,
        sort_target: SortTarget::Mod.into(),
        sort_order,
        ..RangeRequest::prefix(PREFIX)
    }
}

/// Fills and ages the store, unless that was done.
pub(super) async fn prepare(channel: &Channel) -> Result<()> {
    let mut kv = KvClient::new(channel.clone());
    if kv.range(RangeRequest::key(MARKER)).await?.into_inner().count > 0 {
        return Ok(());
    }
    let mut order: Vec<usize> = (0..KEYS).collect();
    let mut random = fastrand::Rng::with_seed(1);
    for round in 0..=ROUNDS {
        random.shuffle(&mut order);
        let numbers = order.iter().take(if round == 0 { KEYS } else { KEYS / 2 });
        let puts = numbers.map(|number| PutRequest::new(key(*number), value(number + round * KEYS)));
        data::write_all(channel, puts, 25, 8).await?;
        data::compact(channel.clone()).await?;
    }
    kv.put(PutRequest::new(MARKER, "")).await?;
    Ok(())
}

/// Updates `key` as kube-apiserver does: it compares the revision, and after a conflict tries again with the
/// revision that came back.
pub(super) async fn update(client: &mut Client, key: Bytes, seed: usize) -> Result<()> {
    loop {
        let txn = TxnRequest::when([Compare::mod_revision_eq(key.clone(), client.revision)])
            .and_then(PutRequest::new(key.clone(), value(seed)))
            .or_else(RangeRequest::key(key.clone()));
        let response = client.kv.txn(txn).await?.into_inner();
        if response.succeeded {
            client.revision = response.revision();
            return Ok(());
        }
        let current = response.ranges().find_map(|range| range.kvs.first());
        client.revision = current.context("the key is missing")?.mod_revision;
    }
}
