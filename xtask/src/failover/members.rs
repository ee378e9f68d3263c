//! Three members with default timeouts, and connections to the leader and a follower.

use crate::{
    dial::connect,
    process::{Addresses, Plan, Server},
    relay::{Link, Relay},
    target,
};
use anyhow::Result;
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tonic::{Status, transport::Channel};

pub(super) const KEY: &str = "key";

pub(super) struct Members {
    pub(super) at_leader: Channel,
    pub(super) at_follower: Channel,
    servers: Vec<Server>,
    leader: usize,
    dir: TempDir,
}

impl Members {
    /// Blocks its thread until they are healthy. With a `link`, they reach each other through relays.
    pub(super) async fn start(program: &Path, link: Option<Link>) -> Result<Members> {
        let dir = TempDir::with_prefix("failover-")?;
        let addresses = [(); 3].map(|()| Addresses::free());
        let mut peer_urls = Vec::new();
        for at in addresses {
            let relay = link.map(|link| Relay::start(at.peer, link)).transpose()?;
            peer_urls.push(format!("http://{}", relay.map_or(at.peer, |relay| relay.address)));
        }
        let initial: Vec<_> = peer_urls.iter().enumerate().map(|(n, url)| format!("m{n}={url}")).collect();
        let mut servers = Vec::new();
        for (n, url) in peer_urls.iter().enumerate() {
            let extra = [format!("--initial-advertise-peer-urls={url}")];
            let plan = Plan { program, name: &format!("m{n}"), dir: dir.path(), extra: &extra };
            servers.push(Server::spawn(&plan, addresses[n], &initial.join(","))?);
        }
        servers.iter_mut().try_for_each(Server::wait_healthy)?;
        let leader = target::leader(&servers).await?;
        let url = |n: usize| format!("http://{}", addresses[n % addresses.len()].client);
        let at_leader = connect(&url(leader)).await?;
        // Either follower, since one of them is more likely to succeed the leader.
        let at_follower = connect(&url(leader + fastrand::usize(1..=2))).await?;
        put(&at_follower).await?;
        Ok(Members { at_leader, at_follower, servers, leader, dir })
    }

    /// The first leader.
    pub(super) fn leader(&self) -> &Server {
        &self.servers[self.leader]
    }

    /// The first file of its write-ahead log.
    pub(super) fn leader_wal(&self) -> PathBuf {
        self.dir.path().join(format!("m{}/member/wal/{:016}-{:016}.wal", self.leader, 0, 0))
    }
}

impl Drop for Members {
    /// A frozen member would not stop cleanly.
    fn drop(&mut self) {
        self.servers.iter_mut().for_each(Server::kill);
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
