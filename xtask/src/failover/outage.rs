//! What the clients of a follower see when the leader is killed or frozen.

use anyhow::Result;
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use oxetcd_testkit::{Member, Signal};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tonic::{Status, transport::Channel};

pub(super) const KEY: &str = "key";
const WRITERS: usize = 4;
/// Pause between two renewals, and between two new puts.
const INTERVAL: Duration = Duration::from_millis(20);
/// The old leader may still serve a call that is sent this soon after the signal.
const SIGNAL_DELAY: Duration = Duration::from_millis(20);

/// The times from the signal until each kind of client was served again.
pub(super) struct Outage {
    /// Puts that do not wait for each other.
    pub(super) first_put: Duration,
    /// The last of the writers that send one put after another.
    pub(super) writers: Duration,
    pub(super) renewals: Duration,
    /// Calls of the writers and renewals that ended with an error.
    pub(super) failed_calls: usize,
}

pub(super) async fn measure(leader: &Member, follower: &Channel, signal: Signal) -> Result<Outage> {
    let lease = grant(follower).await?;
    let clients = Clients::default();
    let writers =
        (0..WRITERS).map(|_| clients.call_until_served(Duration::ZERO, async || put(follower).await));
    let renewals = clients.call_until_served(INTERVAL, async || renew(follower, &[lease]).await);
    let first_put = async {
        // The signal comes at any point between two heartbeats.
        sleep(Duration::from_millis(fastrand::u64(500..600))).await;
        let signalled = Instant::now();
        leader.process().signal(signal);
        clients.signalled.set(Some(signalled));
        start_puts_until_one_succeeds(follower).await;
        signalled.elapsed()
    };
    let (writers, renewals, first_put) = tokio::join!(join_all(writers), renewals, first_put);
    let writers = writers.into_iter().max().unwrap_or_default();
    Ok(Outage { first_put, writers, renewals, failed_calls: clients.failed_calls.get() })
}

/// Clients that have no timeout of their own.
#[derive(Default)]
struct Clients {
    signalled: Cell<Option<Instant>>,
    failed_calls: Cell<usize>,
}

impl Clients {
    /// Repeats `call` until one that began after the signal succeeds. Returns the time since the signal.
    async fn call_until_served(
        &self,
        pause: Duration,
        call: impl AsyncFn() -> Result<(), Status>,
    ) -> Duration {
        loop {
            let signalled = self.signalled.get().filter(|at| at.elapsed() > SIGNAL_DELAY);
            match (call().await, signalled) {
                (Ok(()), Some(at)) => return at.elapsed(),
                (Ok(()), None) => {}
                (Err(_), _) => self.failed_calls.set(self.failed_calls.get() + 1),
            }
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
    }
}

async fn start_puts_until_one_succeeds(member: &Channel) {
    let mut puts = FuturesUnordered::new();
    let mut due = tokio::time::interval_at((Instant::now() + SIGNAL_DELAY).into(), INTERVAL);
    loop {
        tokio::select! {
            _ = due.tick() => puts.push(put(member)),
            Some(outcome) = puts.next() => if outcome.is_ok() { return },
        }
    }
}

pub(super) async fn put(member: &Channel) -> Result<(), Status> {
    KvClient::new(member.clone()).put(PutRequest::new(KEY, vec![b'v'; 256])).await.map(drop)
}

/// Grants a lease that outlasts the measurement.
pub(super) async fn grant(member: &Channel) -> Result<i64, Status> {
    Ok(LeaseClient::new(member.clone()).lease_grant(LeaseGrantRequest::new(600)).await?.into_inner().id)
}

/// Sends a renewal of each lease on one stream, and waits for all responses.
pub(super) async fn renew(member: &Channel, leases: &[i64]) -> Result<(), Status> {
    let requests: Vec<_> = leases.iter().map(|&id| LeaseKeepAliveRequest { id }).collect();
    let mut responses =
        LeaseClient::new(member.clone()).lease_keep_alive(tokio_stream::iter(requests)).await?;
    for id in leases {
        let renewed = responses.get_mut().message().await?.filter(|lease| lease.id == *id && lease.ttl > 0);
        renewed.ok_or_else(|| Status::not_found("the lease was not renewed"))?;
    }
    Ok(())
}
