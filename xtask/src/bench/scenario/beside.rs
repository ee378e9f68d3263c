//! A polite client beside a greedy one, on the aged store. Of the greedy one only the rate is measured.
//!
//! It puts, gets and renews a short lease in turn, at a fixed rate. The greedy one has one connection with many calls, and runs at
//! idle priority: it stands for another machine.

use super::{Sample, Target, aged, data, logins};
use crate::{
    bench::drive::Meter,
    dial::connect,
    paced::pace,
    target::{MAX_ANSWER_BYTES, in_background},
};
use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{StreamExt, future::join_all, stream};
use oxetcd_api::etcdserverpb::{
    AuthDisableRequest, AuthenticateRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest, WatchRequest,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{
    auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status, metadata::AsciiMetadataValue, transport::Channel};

pub(in crate::bench) const POLITE_PER_S: u32 = 500;
const LEASE_TTL_S: i64 = 2;
/// The lease whose keys a greedy client lists, and their number.
const LARGE_LEASE: i64 = 1;
const LEASED_KEYS: usize = 100_000;
/// How long the greedy client runs before the measurement.
const LEAD_IN: Duration = Duration::from_millis(500);

static MEGABYTE: [u8; 1 << 20] = [b'v'; 1 << 20];

/// What the greedy client does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Greed {
    Nothing,
    Puts,
    BigPuts,
    Gets,
    Ranges,
    Sorts,
    Txns,
    Logins,
    Watchers,
    LeaseKeys,
}

impl Greed {
    /// The number of its concurrent calls.
    fn width(self) -> usize {
        match self {
            Greed::Nothing => 0,
            Greed::Puts | Greed::Gets => 1000,
            Greed::BigPuts | Greed::Ranges | Greed::Sorts | Greed::Txns | Greed::Logins => 50,
            Greed::Watchers | Greed::LeaseKeys => 10,
        }
    }

    async fn call(self, channel: Channel, ticket: usize) -> Result<(), Status> {
        let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(MAX_ANSWER_BYTES);
        let put = |number| PutRequest::new(data::key(number), data::value());
        let scattered = data::scattered(ticket, aged::KEYS);
        match self {
            Greed::Nothing => Ok(()),
            Greed::Puts => kv.put(put(scattered)).await.map(drop),
            Greed::BigPuts => kv.put(PutRequest::new("big", Bytes::from_static(&MEGABYTE))).await.map(drop),
            Greed::Gets => kv.range(RangeRequest::key(aged::key(scattered))).await.map(drop),
            Greed::Ranges => kv.range(aged::page(ticket)).await.map(drop),
            Greed::Sorts => kv.range(aged::newest()).await.map(drop),
            Greed::Txns => {
                let puts = (scattered..scattered + 128).map(put);
                kv.txn(puts.fold(TxnRequest::default(), TxnRequest::and_then)).await.map(drop)
            }
            Greed::Logins => {
                // A wrong password cannot be answered from a cache.
                let password = if ticket.is_multiple_of(10) { "wrong" } else { logins::PASSWORD }.to_owned();
                AuthClient::new(channel)
                    .authenticate(AuthenticateRequest { name: logins::name(1), password })
                    .await
                    .map(drop)
            }
            Greed::Watchers => watch(channel).await,
            Greed::LeaseKeys => {
                let mut leases = LeaseClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES);
                leases
                    .lease_time_to_live(LeaseTimeToLiveRequest { id: LARGE_LEASE, keys: true })
                    .await
                    .map(drop)
            }
        }
    }
}

async fn grant_large_lease(channel: &Channel) -> Result<(), Status> {
    const PUTS_PER_TXN: usize = 100;
    LeaseClient::new(channel.clone()).lease_grant(LeaseGrantRequest { id: LARGE_LEASE, ttl: 3600 }).await?;
    for first in (0..LEASED_KEYS).step_by(PUTS_PER_TXN) {
        let put =
            |number| PutRequest { lease: LARGE_LEASE, ..PutRequest::new(format!("/leased/{number}"), "") };
        let txn = (first..first + PUTS_PER_TXN).map(put).fold(TxnRequest::default(), TxnRequest::and_then);
        KvClient::new(channel.clone()).txn(txn).await?;
    }
    Ok(())
}

/// Follows the polite client's key with a hundred watchers.
async fn watch(channel: Channel) -> Result<(), Status> {
    let create = WatchCreateRequest { key: "polite".into(), ..WatchCreateRequest::default() };
    let creates =
        stream::repeat(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }).take(100);
    let mut responses = WatchClient::new(channel).watch(creates.chain(stream::pending())).await?.into_inner();
    while responses.message().await?.is_some() {}
    Ok(())
}

/// Returns the rate of its successful calls, if it makes calls that end.
fn flood(uri: &str, greed: Greed, over: &CancellationToken) -> Result<Option<f64>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let (channel, width) = (connect(uri).await?, greed.width());
        let (began, served) = (Instant::now(), Cell::new(0));
        let repeat = async |first: usize| {
            for ticket in (first..).step_by(width) {
                // It may be refused.
                if greed.call(channel.clone(), ticket).await.is_ok() {
                    served.set(served.get() + 1u32);
                }
            }
        };
        over.run_until_cancelled(join_all((0..width).map(repeat))).await;
        let has_rate = !matches!(greed, Greed::Nothing | Greed::Watchers);
        Ok(has_rate.then(|| f64::from(served.get()) / began.elapsed().as_secs_f64()))
    })
}

#[derive(Clone)]
struct Polite {
    channel: Channel,
    token: Option<AsciiMetadataValue>,
    lease: i64,
}

impl Polite {
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    async fn call(self, number: usize) -> Result<(), Status> {
        let mut kv = KvClient::new(self.channel.clone());
        match number % 3 {
            0 => kv.put(self.request(PutRequest::new("polite", data::value()))).await.map(drop),
            1 => kv.range(self.request(RangeRequest::key("polite"))).await.map(drop),
            _ => {
                let renewal = self.request(stream::iter([LeaseKeepAliveRequest { id: self.lease }]));
                let mut responses =
                    LeaseClient::new(self.channel).lease_keep_alive(renewal).await?.into_inner();
                let is_alive = responses.message().await?.is_some_and(|response| response.ttl > 0);
                responses.message().await?;
                is_alive.then_some(()).ok_or_else(|| Status::not_found("the lease was lost"))
            }
        }
    }
}

/// Measures for `seconds`.
pub(super) fn run(target: &Target, greed: Greed, seconds: f64) -> Result<Sample> {
    aged::prepare(target)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut polite = Polite { channel: target.connect().await?, token: None, lease: 0 };
        if greed == Greed::Logins {
            polite.token = Some(logins::prepare(&polite.channel, 2).await?.parse()?);
        }
        if greed == Greed::LeaseKeys {
            grant_large_lease(&polite.channel).await?;
        }
        let grant = polite.request(LeaseGrantRequest::new(LEASE_TTL_S));
        polite.lease = LeaseClient::new(polite.channel.clone()).lease_grant(grant).await?.into_inner().id;
        let (uri, over) = (target.uri().to_owned(), CancellationToken::new());
        let ending = over.clone().drop_guard();
        let measure = async {
            let of = |seconds: f64| (f64::from(POLITE_PER_S) * seconds).max(1.0) as usize;
            let call = |number| polite.clone().call(number);
            pace(of(LEAD_IN.as_secs_f64()), POLITE_PER_S, call).await;
            let meter = Meter::start(target);
            let waits = pace(of(seconds), POLITE_PER_S, call).await;
            drop(ending);
            meter.stop().map(|times| (waits, times))
        };
        let (measured, flooded) = tokio::join!(measure, in_background(move || flood(&uri, greed, &over)));
        let greedy_rate = flooded.context("the greedy client")?;
        if polite.token.is_some() {
            AuthClient::new(polite.channel.clone())
                .auth_disable(polite.request(AuthDisableRequest {}))
                .await?;
        }
        if greed == Greed::LeaseKeys {
            LeaseClient::new(polite.channel.clone())
                .lease_revoke(LeaseRevokeRequest { id: LARGE_LEASE })
                .await?;
        }
        let (waits, (wall, cpu_us)) = measured?;
        let (requests, latencies_us, rss_kib) = (waits.all.len(), waits.sorted_us(), target.peak_rss_kib()?);
        Ok(Sample {
            requests,
            errors: waits.errors,
            first_error: waits.first_error,
            wall,
            latencies_us,
            cpu_us,
            rss_kib,
            greedy_rate,
        })
    })
}
