//! The members of one side, with relays between them.

use super::scenario::Scenario;
use crate::{link::Traffic, target};
use anyhow::Result;
use oxetcd_testkit::{Member, start_cluster};
use std::{net::SocketAddr, path::Path};
use tempfile::TempDir;

/// The client and peer addresses of three members.
pub(super) type Ports = [[SocketAddr; 2]; 3];

pub(super) struct Members {
    servers: Vec<Member>,
    _dir: TempDir,
}

impl Members {
    /// Blocks its thread until they are healthy. Also returns the address that the clients use.
    pub(super) async fn start(
        scenario: &Scenario,
        program: &Path,
        ports: &Ports,
    ) -> Result<(Members, SocketAddr)> {
        let dir = TempDir::with_prefix("judge-")?;
        let size = if scenario.peers.is_some() { ports.len() } else { 1 };
        let mut servers = Vec::new();
        for (n, at) in ports[..size].iter().enumerate() {
            let mut server = Member::at(program, &format!("m{n}"), dir.path(), *at).quiet();
            // A variable, because the official server would refuse the flag.
            server.env.push(("ETCD_MEMORY_BUDGET_BYTES", scenario.budget_bytes.to_string()));
            server.flags.push(format!("--max-request-bytes={}", scenario.max_request_bytes));
            if let Some(link) = scenario.peers {
                server.peer_relay = Some(Traffic::start(server.peer, link).0);
                // A busy machine must not cause an election.
                server.flags.push("--election-timeout=3000".to_owned());
            }
            servers.push(server);
        }
        start_cluster(&mut servers)?;
        let chosen = target::leader(&servers).await? + usize::from(scenario.at_follower);
        let address = servers[chosen % size].client;
        Ok((Members { servers, _dir: dir }, address))
    }

    /// The end of the log of a member that has exited.
    pub(super) fn crash(&self) -> Option<String> {
        self.servers.iter().find_map(|server| {
            Some(format!("{}:\n{}", server.process().status()?, server.process().log_tail()))
        })
    }
}
