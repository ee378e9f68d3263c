//! Three members with their own certificate files, and TLS on all connections.

use crate::rotation::PATIENCE;
use oxetcd_testkit::{
    Member, free_address, poll,
    relay::{Connection, Relay},
    server_program, start_cluster,
};
use std::{path::Path, time::Duration};

pub(crate) const MEMBERS: usize = 3;
/// Long, so that a member that waits for a core causes no election.
const ELECTION_MS: &str = "5000";

/// Killed on drop.
pub(crate) struct Cluster {
    _members: Vec<Member>,
    /// One in front of each member's peer port.
    wires: Vec<Relay>,
    pub(crate) endpoints: Vec<String>,
}

pub(crate) fn name(index: usize) -> String {
    format!("m{index}")
}

/// Polls `question` until it returns true.
pub(crate) async fn until<A: Future<Output = bool>>(question: impl Fn() -> A) {
    let holds = poll::until_async(PATIENCE, Duration::from_millis(20), async || question().await).await;
    assert!(holds, "it is not so after {PATIENCE:?}");
}

impl Cluster {
    /// Members with the files in `dir/NAME`.
    pub(crate) fn start(dir: &Path) -> Cluster {
        let wires: Vec<Relay> = (0..MEMBERS).map(|_| Relay::start_on_thread(Connection::forward)).collect();
        let mut members: Vec<_> =
            (0..MEMBERS).map(|index| member(dir, &name(index), &wires[index])).collect();
        start_cluster(&mut members).expect("the members start");
        let endpoints = members.iter().map(Member::url).collect();
        Cluster { _members: members, wires, endpoints }
    }

    /// Breaks all connections between members.
    pub(crate) fn cut_peers(&self) {
        for relay in &self.wires {
            relay.cut();
        }
    }
}

/// A member whose peers reach it through `wire`.
fn member(dir: &Path, name: &str, wire: &Relay) -> Member {
    let mut member = Member::new(server_program(), name, dir).with_flags(["--election-timeout", ELECTION_MS]);
    member.data_dir.push("data");
    member.metrics = Some(free_address());
    member.peer_relay = Some(wire.address());
    wire.set_target(member.peer);
    for prefix in ["--", "--peer-"] {
        for (flag, file) in [("cert-file", "own.crt"), ("key-file", "own.key"), ("trusted-ca-file", "ca.crt")]
        {
            member.flags.push(format!("{prefix}{flag}={}", dir.join(name).join(file).display()));
        }
        member.flags.push(format!("{prefix}client-cert-auth"));
    }
    member
}
