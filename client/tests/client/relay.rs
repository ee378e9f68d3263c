//! `etcd grpc-proxy` or `etcd gateway` in front of some members.

use oxetcd_testkit::{Process, free_address, server_program};
use std::{net::TcpStream, process::Command};

/// A running proxy. Killed on drop.
pub(crate) struct Relay {
    process: Process,
    address: String,
}

impl Relay {
    /// Starts `etcd <subcommand> start`, and waits until it listens.
    pub(crate) async fn start(subcommand: &str, endpoints: &[String], flags: &[&str]) -> Relay {
        let address = free_address().to_string();
        let mut command = Command::new(server_program());
        command.args([subcommand, "start", "--listen-addr", &address, "--endpoints", &endpoints.join(",")]);
        command.args(flags);
        if subcommand == "grpc-proxy" {
            command.args(["--advertise-client-url", &address]);
        }
        let relay = Relay { process: Process::spawn(command), address };
        relay.ready().await;
        relay
    }

    pub(crate) fn endpoints(&self) -> Vec<String> {
        vec![self.address.clone()]
    }

    /// Restarts it at the same address after a crash.
    pub(crate) async fn kill_and_restart(&mut self) {
        assert!(self.process.is_running(), "the proxy has exited by itself");
        self.process.restart().expect("the proxy can be started");
        self.ready().await;
    }

    async fn ready(&self) {
        if let Err(error) = self.process.wait_until_async(|| TcpStream::connect(&self.address).ok()).await {
            panic!("the proxy does not listen: {error}");
        }
    }
}
