//! A cluster of processes, each behind one proxy for clients and one for peers.
//!
//! The proxies keep their addresses across restarts of the members, and can be cut.

use crate::proxy::Proxy;
use oxetcd_api::etcdserverpb as pb;
use oxetcd_client::{Client, Config, Credentials};
use oxetcd_testkit::{Process, Server, Signal, free_address};
use std::{path::PathBuf, time::Duration};
use tempfile::TempDir;

/// Timeout for anything that must happen, on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// A client without credentials, which waits for members that are slow to come.
pub(crate) async fn client(endpoints: Vec<String>) -> Client {
    let mut config = Config::new(endpoints);
    config.first_connection_timeout = Some(PATIENCE);
    Client::connect(config).await.expect("there are no credentials to refuse")
}

/// Adds a user whose password and only role have the same name.
pub(crate) async fn add_user(client: &Client, name: &str) {
    let user = pb::AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
    client.user_add(user).await.expect("added");
    client.role_add(pb::AuthRoleAddRequest { name: name.into() }).await.expect("added");
    client
        .user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
        .await
        .expect("granted");
}

/// A client of the user root, as [`add_user`] makes it.
pub(crate) async fn root(endpoints: Vec<String>) -> Client {
    let mut config = Config::new(endpoints);
    config.first_connection_timeout = Some(PATIENCE);
    config.credentials = Some(Credentials::Password { user: "root".into(), password: "root".into() });
    Client::connect(config).await.expect("logged in")
}

/// Awaits `work` with a timeout.
#[track_caller]
pub(crate) fn soon<T>(work: impl Future<Output = T>) -> impl Future<Output = T> {
    let (caller, work) = (std::panic::Location::caller(), Box::pin(work));
    async move { tokio::time::timeout(PATIENCE, work).await.unwrap_or_else(|_| panic!("{caller} waits for ever")) }
}

/// A cluster. Dropping it kills the members and deletes their data.
pub(crate) struct Members {
    servers: Vec<Server>,
    list: Vec<Member>,
    initial_cluster: String,
    _dir: TempDir,
}

/// The settings of a member, which outlast its processes.
struct Member {
    name: String,
    data_dir: PathBuf,
    flags: Vec<String>,
    front: Proxy,
    back: Proxy,
}

impl Members {
    /// Starts `count` members and waits until they serve.
    pub(crate) async fn start(count: usize) -> Members {
        Members::start_with(count, &[]).await
    }

    /// [`Members::start`] with additional flags.
    pub(crate) async fn start_with(count: usize, flags: &[&str]) -> Members {
        let dir = TempDir::with_prefix("client-").expect("a folder can be made");
        let mut list = Vec::new();
        for number in 0..count {
            let name = format!("m{number}");
            let (front, back) = (Proxy::start(None).await, Proxy::start(None).await);
            let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
            list.push(Member { data_dir: dir.path().join(&name), name, flags, front, back });
        }
        let peers: Vec<_> = list.iter().map(|m| format!("{}=http://{}", m.name, m.back.address())).collect();
        let initial_cluster = peers.join(",");
        let processes: Vec<_> = list.iter().map(|member| member.spawn(&initial_cluster)).collect();
        let mut servers = Vec::new();
        for (member, process) in list.iter().zip(processes) {
            servers.push(member.ready(process).await);
        }
        Members { servers, list, initial_cluster, _dir: dir }
    }

    /// The addresses of the client proxies.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.list.iter().map(|member| member.front.address()).collect()
    }

    /// A member's client proxy.
    pub(crate) fn front(&self, number: usize) -> &Proxy {
        &self.list[number].front
    }

    /// Restarts a member after a graceful shutdown.
    pub(crate) async fn restart(&mut self, number: usize) {
        self.restart_after(Signal::TERM, number).await;
    }

    /// Restarts a member after a crash.
    pub(crate) async fn kill_and_restart(&mut self, number: usize) {
        self.restart_after(Signal::KILL, number).await;
    }

    /// Suspends a member's process for `time`.
    pub(crate) async fn pause(&self, number: usize, time: Duration) {
        let process = self.servers[number].process();
        process.signal(Signal::STOP);
        tokio::time::sleep(time).await;
        process.signal(Signal::CONT);
    }

    async fn restart_after(&mut self, signal: Signal, number: usize) {
        let (member, process) = (&self.list[number], self.servers[number].process());
        assert!(process.is_running(), "{} has exited by itself", member.name);
        process.signal(signal);
        process.wait_async().await;
        self.servers[number] = member.ready(member.spawn(&self.initial_cluster)).await;
    }
}

impl Member {
    fn spawn(&self, initial_cluster: &str) -> Process {
        let peer = free_address().to_string();
        self.back.point_at(&peer);
        let url = |proxy: &Proxy| format!("http://{}", proxy.address());
        let mut command = Server::command(&self.data_dir, &["--name", &self.name]);
        command
            .args(["--advertise-client-urls", &url(&self.front)])
            .args(["--listen-peer-urls", &format!("http://{peer}")])
            .args(["--initial-advertise-peer-urls", &url(&self.back)])
            .args(["--initial-cluster", initial_cluster])
            .args(&self.flags);
        Process::spawn(command)
    }

    async fn ready(&self, process: Process) -> Server {
        let server = Server::ready_async(process).await;
        let server = server.unwrap_or_else(|exited| panic!("{} did not start: {exited:?}", self.name));
        self.front.point_at(server.endpoint());
        server
    }
}
