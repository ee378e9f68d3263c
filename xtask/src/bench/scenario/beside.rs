//! A polite client beside a greedy one, on the aged store. Of the greedy one only the rate is measured.
//!
//! The polite client puts, gets and renews a short lease in turn, at a fixed rate. The greedy client has many
//! calls in flight, and runs at idle priority to simulate a separate machine.

use super::{
    Sample, Target, aged, data,
    greed::{self, Greed},
    logins,
};
use crate::{bench::drive::Meter, dial::connect, paced::pace, target::in_background};
use anyhow::{Context, Result, ensure};
use futures::{
    future::{join_all, try_join_all},
    stream,
};
use oxetcd_api::etcdserverpb::{
    AuthDisableRequest, LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RangeRequest,
};
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status, metadata::AsciiMetadataValue, transport::Channel};

const POLITE_PER_S: u32 = 500;
const LEASE_TTL_S: i64 = 2;
/// How long the greedy client runs before the measurement.
const LEAD_IN: Duration = Duration::from_millis(500);

/// Returns the rate of its successful calls, if it makes calls that end.
fn flood(uri: &str, greed: Greed, over: &CancellationToken) -> Result<Option<f64>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let channels = try_join_all((0..greed.connections()).map(|_| connect(uri))).await?;
        let width = greed.width();
        let (began, served) = (Instant::now(), Cell::new(0));
        let repeat = async |first: usize| {
            for ticket in (first..).step_by(width) {
                // The server may refuse the call.
                if greed.call(channels[first % channels.len()].clone(), ticket).await.is_ok() {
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
        greed.prepare(&polite.channel).await?;
        if greed == Greed::Logins {
            polite.token = Some(logins::prepare(&polite.channel, 2).await?.parse()?);
        }
        let grant = polite.request(LeaseGrantRequest::new(LEASE_TTL_S));
        let granted = LeaseClient::new(polite.channel.clone()).lease_grant(grant).await?.into_inner();
        polite.lease = granted.id;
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
        greed::clean_up(&polite.channel).await?;
        let after =
            KvClient::new(polite.channel.clone()).range(RangeRequest::key("polite")).await?.into_inner();
        let [first_term, last_term] =
            [granted.header, after.header].map(|header| header.unwrap_or_default().raft_term);
        ensure!(first_term == last_term, "there was an election: term {first_term} became {last_term}");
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
