//! A store as it is after use, and Kubernetes' requests on it.
//!
//! Its keys are written in random order and with mixed sizes, then updated and compacted. Neighbouring keys therefore lie far
//! apart on disk.

use super::{Client, Load, Sample, Target, data, drive::drive};
use crate::target::MAX_ANSWER_BYTES;
use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, Compare, PutRequest, RangeRequest, TxnRequest,
    range_request::{SortOrder, SortTarget},
    response_op::Response,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use tonic::{Status, transport::Channel};

pub(super) const KEYS: usize = 50_000;
/// Keys in a page of a list, as kube-apiserver asks for them.
const PAGE: usize = 500;
const PREFIX: &str = "/registry/pods/";
/// Written last, so that a store is aged only once.
const MARKER: &str = "/aged";
const PUTS_PER_TXN: usize = 25;
/// Each round updates half of the keys, and compacts.
const ROUNDS: usize = 2;

static FILLER: [u8; 32 << 10] = [b'v'; 32 << 10];

/// The keys sort by `number`.
pub(super) fn key(number: usize) -> Bytes {
    format!("{PREFIX}ns-{:03}/pod-{number:06}", number / PAGE).into()
}

/// Four in five values are below 1 KiB, and one in a hundred has up to 32 KiB.
fn value(seed: usize) -> Bytes {
    let mut random = fastrand::Rng::with_seed(!(seed as u64));
    let length = match random.u8(..100) {
        0 => random.usize(8 << 10..FILLER.len()),
        1..20 => random.usize(1 << 10..8 << 10),
        _ => random.usize(100..1 << 10),
    };
    Bytes::from_static(&FILLER[..length])
}

/// A page of keys that begins anywhere.
pub(super) fn page(ticket: usize) -> RangeRequest {
    let key = key(data::scattered(ticket, KEYS - PAGE));
    RangeRequest { key, limit: PAGE as i64, ..RangeRequest::prefix(PREFIX) }
}

/// The ten keys that changed last.
pub(super) fn newest() -> RangeRequest {
    let (sort_target, sort_order) = (SortTarget::Mod.into(), SortOrder::Descend.into());
    RangeRequest { limit: 10, sort_target, sort_order, ..RangeRequest::prefix(PREFIX) }
}

/// Fills and ages the store, unless that was done.
pub(super) fn prepare(target: &Target) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut kv = KvClient::new(target.connect().await?);
        if kv.range(RangeRequest::key(MARKER)).await?.into_inner().count > 0 {
            return Ok(());
        }
        let (mut order, mut random): (Vec<usize>, _) = ((0..KEYS).collect(), fastrand::Rng::with_seed(1));
        for round in 0..=ROUNDS {
            random.shuffle(&mut order);
            let put = |number: &usize| PutRequest::new(key(*number), value(number + round * KEYS));
            let writes =
                order[..if round == 0 { KEYS } else { KEYS / 2 }].chunks(PUTS_PER_TXN).map(|numbers| {
                    let (mut kv, txn) = (
                        kv.clone(),
                        numbers.iter().map(put).fold(TxnRequest::default(), TxnRequest::and_then),
                    );
                    async move { kv.txn(txn).await.map(drop) }
                });
            stream::iter(writes).buffer_unordered(8).try_collect::<()>().await?;
            let revision =
                kv.range(RangeRequest::key(MARKER)).await?.into_inner().header.context("no header")?.revision;
            kv.compact(CompactionRequest { revision, physical: true }).await?;
        }
        kv.put(PutRequest::new(MARKER, "")).await?;
        Ok(())
    })
}

/// What the clients do.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Get,
    List,
    Sort,
    Create,
    Update,
}

struct Aged {
    kv: KvClient<Channel>,
    kind: Kind,
    /// The key that it updates, and the revision that it has last seen.
    own: Bytes,
    revision: i64,
    /// Keeps created keys apart from those of earlier runs.
    run: u32,
}

impl Aged {
    async fn read(&mut self, request: RangeRequest, expected: usize) -> Result<(), Status> {
        let found = self.kv.range(request).await?.into_inner().kvs.len();
        if found == expected {
            Ok(())
        } else {
            Err(Status::data_loss(format!("{found} keys, not {expected}")))
        }
    }

    /// As kube-apiserver: compare and swap, and on a conflict again with the revision that came back.
    async fn update(&mut self, ticket: usize) -> Result<(), Status> {
        loop {
            let txn = TxnRequest::when([Compare::mod_revision_eq(self.own.clone(), self.revision)])
                .and_then(PutRequest::new(self.own.clone(), value(ticket)))
                .or_else(RangeRequest::key(self.own.clone()));
            let response = self.kv.txn(txn).await?.into_inner();
            if response.succeeded {
                self.revision = response.header.map_or(0, |header| header.revision);
                return Ok(());
            }
            self.revision = match response.responses.first().and_then(|op| op.response.as_ref()) {
                Some(Response::ResponseRange(range)) => range.kvs.first().map_or(0, |kv| kv.mod_revision),
                _ => return Err(Status::data_loss("the failed transaction has no range")),
            };
        }
    }
}

impl Client for Aged {
    async fn call(&mut self, ticket: usize) -> Result<(), Status> {
        match self.kind {
            Kind::Get => self.read(RangeRequest::key(key(data::scattered(ticket, KEYS))), 1).await,
            Kind::List => self.read(page(ticket), PAGE).await,
            Kind::Sort => self.read(newest(), 10).await,
            Kind::Update => self.update(ticket).await,
            Kind::Create => {
                let key = format!("/registry/events/ns-{:03}/{:08x}.{ticket}", ticket % 100, self.run);
                let txn = TxnRequest::when([Compare::mod_revision_eq(key.clone(), 0)]);
                let response = self.kv.txn(txn.and_then(PutRequest::new(key, value(ticket)))).await?;
                response
                    .into_inner()
                    .succeeded
                    .then_some(())
                    .ok_or_else(|| Status::already_exists("a new key"))
            }
        }
    }
}

pub(super) fn run(target: &Target, threads: usize, load: Load, kind: Kind) -> Result<Sample> {
    prepare(target)?;
    let run = fastrand::u32(..);
    drive(target, threads, load, async |channel, number| {
        let kv = KvClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES);
        Ok(Aged { kv, kind, own: key(number * KEYS / load.clients), revision: 0, run })
    })
}
