//! Reads and renewals in a cluster whose members are far apart.

use super::members::{KEY, grant, renew};
use crate::relay::Link;
use anyhow::Result;
use futures::future::try_join_all;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::time::{Duration, Instant};
use tonic::transport::Channel;

pub(super) const LINK: Link = Link { bytes_per_s: 100_000_000, rtt_ms: 50 };
pub(super) const LEASES: usize = 30;
const GETS_PER_S: usize = 100;

/// The latencies of gets that arrive at random times within a second.
pub(super) async fn gets(member: &Channel) -> Result<Vec<Duration>> {
    let get = async |_| {
        tokio::time::sleep(Duration::from_secs_f64(fastrand::f64())).await;
        let began = Instant::now();
        KvClient::new(member.clone()).range(RangeRequest::key(KEY)).await.map(|_| began.elapsed())
    };
    Ok(try_join_all((0..GETS_PER_S).map(get)).await?)
}

/// The time to renew [`LEASES`] new leases on one stream.
pub(super) async fn renewals(member: &Channel) -> Result<Duration> {
    let leases = try_join_all((0..LEASES).map(|_| grant(member))).await?;
    let began = Instant::now();
    renew(member, &leases).await?;
    Ok(began.elapsed())
}
