//! A cluster of processes, each behind one proxy for clients and one for peers.
//!
//! The proxies keep their addresses across restarts of the members, and can be cut.

use crate::proxy::Proxy;
use oxetcd_api::etcdserverpb as pb;
use oxetcd_client::{Client, Config, Credentials};
use oxetcd_testkit::{Member, READY, Signal, free_address, server_program, set_initial_cluster};
use std::time::Duration;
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
    let caller = std::panic::Location::caller();
    let work = Box::pin(work);
    async move { tokio::time::timeout(PATIENCE, work).await.unwrap_or_else(|_| panic!("{caller} waits for ever")) }
}

/// A cluster. Dropping it kills the members and deletes their data.
pub(crate) struct Members {
    list: Vec<Member>,
    /// The proxies for clients.
    fronts: Vec<Proxy>,
    /// The proxies for peers.
    _backs: Vec<Proxy>,
    _dir: TempDir,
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
        let mut fronts = Vec::new();
        let mut backs = Vec::new();
        for number in 0..count {
            let front = Proxy::start(None).await;
            let back = Proxy::start(None).await;
            let mut member = Member::new(server_program(), &format!("m{number}"), dir.path());
            member.flags.push(format!("--advertise-client-urls=http://{}", front.address()));
            member.peer_relay = Some(back.address().parse().expect("an address"));
            back.point_at(&member.peer.to_string());
            list.push(member.with_flags(flags));
            fronts.push(front);
            backs.push(back);
        }
        set_initial_cluster(&mut list);
        list.iter_mut().try_for_each(Member::spawn).expect("the members can be spawned");
        let members = Members { list, fronts, _backs: backs, _dir: dir };
        for number in 0..count {
            members.admit_clients(number).await;
        }
        members
    }

    /// The addresses of the client proxies.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.fronts.iter().map(Proxy::address).collect()
    }

    /// A member's client proxy.
    pub(crate) fn front(&self, number: usize) -> &Proxy {
        &self.fronts[number]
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
        let process = self.list[number].process();
        process.signal(Signal::STOP);
        tokio::time::sleep(time).await;
        process.signal(Signal::CONT);
    }

    async fn restart_after(&mut self, signal: Signal, number: usize) {
        let member = &mut self.list[number];
        assert!(member.is_running(), "{} has exited by itself", member.name);
        member.process().signal(signal);
        member.process().wait_async().await;
        // With a new port, its proxy keeps failing until it is ready.
        member.client = free_address();
        member.spawn().expect("the member can be spawned");
        self.admit_clients(number).await;
    }

    /// Waits until a member is ready, and points its client proxy at it.
    async fn admit_clients(&self, number: usize) {
        self.list[number].logs(READY, 1).await;
        self.fronts[number].point_at(&self.list[number].client.to_string());
    }
}
