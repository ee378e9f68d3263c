//! Measures a polite client beside a greedy one, on the aged store.
//!
//! The polite client puts, gets and renews a short lease in turn, at a fixed rate. The greedy client has many
//! calls in flight, and runs at idle priority to simulate a separate machine. Only its rate is measured.

use super::{aged, greedy};
use crate::{
    bench::{
        data,
        drive::{Meter, Sample},
    },
    dial::connect,
    paced::pace,
    target::{Target, at_idle_priority},
};
use anyhow::{Context, Result, ensure};
use futures::{
    future::{join_all, try_join_all},
    stream,
};
use oxetcd_api::etcdserverpb::{
    AuthDisableRequest, LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RangeRequest,
};
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient};
use std::{cell::Cell, time::Instant};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status, metadata::AsciiMetadataValue, transport::Channel};

const POLITE_PER_S: u32 = 500;
const LEASE_TTL_S: i64 = 2;
/// How long both clients run before the measurement.
const WARM_UP_S: f64 = 0.5;

/// Measures for `seconds`, while the greedy client has `in_flight` of its `call`s in flight.
pub(super) async fn measure(
    target: &Target,
    call: greedy::Call,
    in_flight: usize,
    seconds: f64,
) -> Result<Sample> {
    let channel = target.connect().await?;
    aged::prepare(&channel).await?;
    let token = call.prepare(&channel).await?.map(|token| token.parse()).transpose()?;
    let polite = Polite::new(channel.clone(), token).await?;
    let url = target.first().url();
    let sample =
        measure_beside(target, &polite, seconds, async move |stop| flood(&url, call, in_flight, &stop).await)
            .await?;

    if polite.token.is_some() {
        AuthClient::new(channel.clone()).auth_disable(polite.request(AuthDisableRequest {})).await?;
    }
    greedy::clean_up(&channel).await?;
    Ok(sample)
}

/// Measures `polite` for `seconds`, while `flood` runs until its token is cancelled. `flood` returns its rate.
pub(super) async fn measure_beside(
    target: &Target,
    polite: &Polite,
    seconds: f64,
    flood: impl AsyncFnOnce(CancellationToken) -> Result<Option<f64>> + Send + 'static,
) -> Result<Sample> {
    let stop = CancellationToken::new();
    let stops_on_drop = stop.clone().drop_guard();
    let measure = async {
        let requests_in = |seconds: f64| (f64::from(POLITE_PER_S) * seconds).max(1.0) as usize;
        let send = |number| polite.clone().send(number);
        pace(requests_in(WARM_UP_S), POLITE_PER_S, send).await;
        let meter = Meter::start(target)?;
        let waits = pace(requests_in(seconds), POLITE_PER_S, send).await;
        drop(stops_on_drop);
        meter.stop(waits)
    };
    let (sample, greedy_rate) = tokio::join!(measure, at_idle_priority(async move || flood(stop).await));
    let sample = Sample { greedy_rate: greedy_rate.context("the greedy client")?, ..sample? };

    let read = polite.request(RangeRequest::key(greedy::POLITE_KEY));
    let after = KvClient::new(polite.channel.clone()).range(read).await?.into_inner();
    let last_term = after.header.unwrap_or_default().raft_term;
    ensure!(
        polite.first_term == last_term,
        "there was an election: term {} became {last_term}",
        polite.first_term
    );
    Ok(sample)
}

/// Runs the greedy client until `stop`. Returns the rate of its successful calls, if it makes calls that end.
async fn flood(
    url: &str,
    call: greedy::Call,
    in_flight: usize,
    stop: &CancellationToken,
) -> Result<Option<f64>> {
    let channels = try_join_all((0..call.connections()).map(|_| connect(url))).await?;
    let began = Instant::now();
    let served = Cell::new(0_u32);
    let repeat = async |first: usize| {
        for number in (first..).step_by(in_flight) {
            // The server may refuse the call.
            if call.send(channels[first % channels.len()].clone(), number).await.is_ok() {
                served.set(served.get() + 1);
            }
        }
    };
    stop.run_until_cancelled(join_all((0..in_flight).map(repeat))).await;
    let has_rate = in_flight > 0 && call != greedy::Call::Watch;
    Ok(has_rate.then(|| f64::from(served.get()) / began.elapsed().as_secs_f64()))
}

#[derive(Clone)]
pub(super) struct Polite {
    channel: Channel,
    token: Option<AsciiMetadataValue>,
    lease: i64,
    first_term: u64,
}

impl Polite {
    /// Grants the client's lease, once the disk is idle.
    pub(super) async fn new(channel: Channel, token: Option<AsciiMetadataValue>) -> Result<Self> {
        // Before the grant, because the lease might not outlast it.
        data::settle_disk();
        let polite = Polite { channel, token, lease: 0, first_term: 0 };
        let grant = polite.request(LeaseGrantRequest::new(LEASE_TTL_S));
        let granted = LeaseClient::new(polite.channel.clone()).lease_grant(grant).await?.into_inner();
        Ok(Polite { lease: granted.id, first_term: granted.header.unwrap_or_default().raft_term, ..polite })
    }

    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    async fn send(self, number: usize) -> Result<(), Status> {
        let mut kv = KvClient::new(self.channel.clone());
        match number % 3 {
            0 => kv.put(self.request(PutRequest::new(greedy::POLITE_KEY, data::value(256)))).await.map(drop),
            1 => kv.range(self.request(RangeRequest::key(greedy::POLITE_KEY))).await.map(drop),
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
