//! Three members with their own certificate files, and TLS on all connections.

use crate::rotation::PATIENCE;
use oxetcd_testkit::{
    Process, Server, free_address, poll,
    relay::{Connection, Relay},
};
use std::{path::Path, process::Command, time::Duration};

pub(crate) const MEMBERS: usize = 3;
/// Long, so that a member that waits for a core causes no election.
const ELECTION_MS: &str = "5000";

/// Killed on drop.
pub(crate) struct Cluster {
    _members: Vec<Server>,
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
        let initial: Vec<String> =
            (0..MEMBERS).map(|index| format!("{}=https://{}", name(index), wires[index].address())).collect();
        let spawn = |index| Process::spawn(command(dir, &name(index), &wires[index], &initial.join(",")));
        let processes: Vec<Process> = (0..MEMBERS).map(spawn).collect();
        let members: Vec<Server> =
            processes.into_iter().map(|process| Server::ready(process).expect("the member starts")).collect();
        let endpoints = members.iter().map(|member| format!("https://{}", member.endpoint())).collect();
        Cluster { _members: members, wires, endpoints }
    }

    /// Breaks all connections between members.
    pub(crate) fn cut_peers(&self) {
        self.wires.iter().for_each(Relay::cut);
    }
}

/// Builds a member's command, and points `wire` at the member's peer port.
fn command(dir: &Path, name: &str, wire: &Relay, initial: &str) -> Command {
    let (dir, any) = (dir.join(name), "https://127.0.0.1:0");
    let mut command = Server::command(&dir.join("data"), &["--name", name]);
    command.args(["--listen-client-urls", any, "--advertise-client-urls", any]);
    let peer = free_address();
    wire.set_target(peer);
    command.arg(format!("--listen-peer-urls=https://{peer}"));
    command.arg(format!("--initial-advertise-peer-urls=https://{}", wire.address()));
    command.args(["--initial-cluster", initial, "--election-timeout", ELECTION_MS]);
    for prefix in ["--", "--peer-"] {
        for (flag, file) in [("cert-file", "own.crt"), ("key-file", "own.key"), ("trusted-ca-file", "ca.crt")]
        {
            command.arg(format!("{prefix}{flag}")).arg(dir.join(file));
        }
        command.arg(format!("{prefix}client-cert-auth"));
    }
    command
}
