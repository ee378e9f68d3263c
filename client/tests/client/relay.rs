//! `etcd grpc-proxy` or `etcd gateway` as a process before some members. `OXETCD_PROXY_PROGRAM` names another `etcd` for it.

use crate::members::PATIENCE;
use std::{
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// A running proxy. It ends when it is dropped, or with the thread that started it.
pub(crate) struct Relay {
    command: Command,
    child: Child,
    address: String,
}

impl Relay {
    /// Starts `etcd <subcommand> start`, and waits until it listens.
    pub(crate) async fn start(subcommand: &str, endpoints: &[String], flags: &[&str]) -> Relay {
        let address = format!("127.0.0.1:{}", oxetcd_testkit::free_port());
        let given = std::env::var_os("OXETCD_PROXY_PROGRAM").map(PathBuf::from);
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL", "--"])
            .arg(given.unwrap_or_else(|| oxetcd_testkit::beside("oxetcd-server", "etcd")))
            .args([subcommand, "start", "--listen-addr", &address, "--endpoints", &endpoints.join(",")])
            .args(flags)
            .stdin(Stdio::null())
            .stderr(Stdio::null());
        if subcommand == "grpc-proxy" {
            command.args(["--advertise-client-url", &address]);
        }
        let child = command.spawn().expect("the proxy can be started");
        let mut relay = Relay { command, child, address };
        relay.ready().await;
        relay
    }

    pub(crate) fn endpoints(&self) -> Vec<String> {
        vec![self.address.clone()]
    }

    /// SIGKILL, and another start at the same address.
    pub(crate) async fn kill_and_restart(&mut self) {
        self.assert_running();
        self.kill();
        self.child = self.command.spawn().expect("the proxy can be started");
        self.ready().await;
    }

    async fn ready(&mut self) {
        let end = Instant::now() + PATIENCE;
        while tokio::net::TcpStream::connect(&self.address).await.is_err() {
            self.assert_running();
            assert!(Instant::now() < end, "{:?} does not listen", self.command);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn assert_running(&mut self) {
        assert_eq!(self.child.try_wait().expect("it is our child"), None, "{:?} has ended", self.command);
    }

    fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.kill();
    }
}
