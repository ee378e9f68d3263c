//! Three members with default timeouts, and connections to the leader and a follower.

use crate::{
    dial::connect,
    relay::{Link, Relay},
    target,
};
use anyhow::Result;
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use oxetcd_testkit::{Member, start_cluster};
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tonic::{Status, transport::Channel};

pub(super) const KEY: &str = "key";

pub(super) struct Members {
    pub(super) at_leader: Channel,
    pub(super) at_follower: Channel,
    servers: [Member; 3],
    leader: usize,
    dir: TempDir,
}

impl Members {
    /// Blocks its thread until they are healthy. With a `link`, they reach each other through relays.
    pub(super) async fn start(program: &Path, link: Option<Link>) -> Result<Members> {
        let dir = TempDir::with_prefix("failover-")?;
        let mut servers = ["m0", "m1", "m2"].map(|name| Member::new(program, name, dir.path()).quiet());
        if let Some(link) = link {
            for server in &mut servers {
                server.peer_relay = Some(Relay::start(server.peer, link)?.address);
            }
        }
        start_cluster(&mut servers)?;
        let leader = target::leader(&servers).await?;
        let url = |n: usize| servers[n % servers.len()].url();
        let at_leader = connect(&url(leader)).await?;
        // Either follower, since one of them is more likely to succeed the leader.
        let at_follower = connect(&url(leader + fastrand::usize(1..=2))).await?;
        put(&at_follower).await?;
        Ok(Members { at_leader, at_follower, servers, leader, dir })
    }

    /// The first leader.
    pub(super) fn leader(&self) -> &Member {
        &self.servers[self.leader]
    }

    /// The first file of its write-ahead log.
    pub(super) fn leader_wal(&self) -> PathBuf {
        self.dir.path().join(format!("m{}/member/wal/{:016}-{:016}.wal", self.leader, 0, 0))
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
