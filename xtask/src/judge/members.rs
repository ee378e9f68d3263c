//! The members of one side, with relays between them.

use super::scenario::Scenario;
use crate::{
    process::{Addresses, Server},
    relay::Relay,
    target,
};
use anyhow::Result;
use std::{net::SocketAddr, path::Path, process::Command};
use tempfile::TempDir;

pub(super) struct Members {
    servers: Vec<Server>,
    dir: TempDir,
}

impl Members {
    /// Blocks its thread until they are healthy. Also returns the address that the clients use.
    pub(super) async fn start(
        scenario: &Scenario,
        program: &Path,
        ports: &[Addresses; 3],
    ) -> Result<(Members, SocketAddr)> {
        let mut members = Members { servers: Vec::new(), dir: TempDir::with_prefix("judge-")? };
        let mut peer_urls = Vec::new();
        match scenario.peers {
            None => peer_urls.push(format!("http://{}", ports[0].peer)),
            Some(link) => {
                for at in ports {
                    peer_urls.push(format!("http://{}", Relay::start(at.peer, link)?.address));
                }
            }
        }
        let initial: Vec<_> = peer_urls.iter().enumerate().map(|(n, url)| format!("m{n}={url}")).collect();
        for (n, (at, peer_url)) in ports.iter().zip(&peer_urls).enumerate() {
            let (data, url) = (members.dir.path().join(format!("m{n}")), format!("http://{}", at.client));
            let mut command = Command::new(program);
            command
                // A variable, because the official server would refuse the flag.
                .env("ETCD_MEMORY_BUDGET_BYTES", scenario.budget_bytes.to_string())
                .args([&format!("--name=m{n}"), "--log-level=error", "--data-dir"])
                .arg(&data)
                .args(["--listen-client-urls", &url, "--advertise-client-urls", &url])
                .arg(format!("--listen-peer-urls=http://{}", at.peer))
                .args(["--initial-advertise-peer-urls", peer_url, "--initial-cluster", &initial.join(",")])
                .arg(format!("--max-request-bytes={}", scenario.max_request_bytes))
                // A busy machine must not cause an election.
                .args(scenario.peers.map(|_| "--election-timeout=3000"));
            members.servers.push(Server::run(command, *at, data.with_extension("log"))?);
        }
        members.servers.iter_mut().try_for_each(Server::wait_healthy)?;
        let chosen = target::leader(&members.servers).await? + usize::from(scenario.at_follower);
        Ok((members, ports[chosen % peer_urls.len()].client))
    }

    /// The end of the log of a member that has exited.
    pub(super) fn crash(&self) -> Option<String> {
        self.servers.iter().find_map(|server| Some(format!("{}:\n{}", server.ended()?, server.log_tail())))
    }
}

impl Drop for Members {
    /// The data is thrown away, so a clean stop would only take time.
    fn drop(&mut self) {
        self.servers.iter_mut().for_each(Server::kill);
    }
}
