//! A server under load.

use crate::{
    certs, command,
    dial::{connect, connect_with},
    postgres,
};
use anyhow::{Context, Result, bail};
use oxetcd_api::etcdserverpb::{MemberAddRequest, MemberRemoveRequest, StatusRequest};
use oxetcd_grpc::etcdserverpb::{cluster_client::ClusterClient, maintenance_client::MaintenanceClient};
use oxetcd_testkit::{Member, Postgres, initial_cluster, start_cluster, usage};
use oxetcd_tls::{ClientTls, Protocol, TlsOptions};
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tonic::transport::Channel;

/// Responses of whole ranges exceed a client's default limit.
pub(crate) const MAX_ANSWER_BYTES: usize = 2 << 30;
/// Ends a wait for a member with much data to start, become idle or stop.
pub(crate) const LARGE_STORE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Where a server comes from.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) name: String,
    pub(crate) extra: Vec<String>,
    kind: Kind,
    uses_postgres: bool,
}

#[derive(Clone)]
enum Kind {
    Program(PathBuf),
    Endpoint { address: String, pid: Option<u32> },
}

impl Source {
    /// A program to start.
    pub(crate) fn program(name: &str, program: impl Into<PathBuf>) -> Self {
        Source {
            name: name.to_owned(),
            extra: Vec::new(),
            kind: Kind::Program(program.into()),
            uses_postgres: false,
        }
    }

    /// A server that is already running.
    pub(crate) fn endpoint(name: &str, address: &str, pid: Option<u32>) -> Self {
        let kind = Kind::Endpoint { address: address.to_owned(), pid };
        Source { name: name.to_owned(), extra: Vec::new(), kind, uses_postgres: false }
    }

    /// The same program, with a new PostgreSQL database for each [`Target`].
    pub(crate) fn on_postgres(&self) -> Self {
        Source { name: format!("{} on PostgreSQL", self.name), uses_postgres: true, ..self.clone() }
    }
}

/// A server or a cluster that can be driven.
pub(crate) struct Target {
    uri: String,
    /// The process of a server that was not started here.
    foreign_pid: Option<u32>,
    servers: Vec<Member>,
    dir: Option<TempDir>,
    tls: Option<Tls>,
    // After `servers`, so that it outlives them.
    _database: Option<Postgres>,
}

/// How clients connect if they use TLS.
struct Tls {
    port: u16,
    client: Arc<ClientTls>,
    _certificates: TempDir,
}

impl Target {
    /// Starts the server, unless the source is a running endpoint.
    pub(crate) fn open(source: &Source, dir: Option<&Path>) -> Result<Target> {
        Target::cluster(source, dir, 1)
    }

    /// The same, and [`Target::connect`] uses TLS.
    pub(crate) fn with_tls(source: &Source, dir: Option<&Path>) -> Result<Target> {
        let (certificates, port) = (TempDir::with_prefix("certs-")?, oxetcd_testkit::free_port());
        certs::run(&certs::Options::usual(certificates.path()))?;
        let file = |name: &str| certificates.path().join(name);
        let flags = |member: &Member| {
            // The last of two equal flags counts.
            vec![
                format!("--listen-client-urls=http://{},https://127.0.0.1:{port}", member.client),
                format!("--cert-file={}", file("server.crt").display()),
                format!("--key-file={}", file("server.key").display()),
            ]
        };
        let mut target = Target::start(source, dir, 1, &flags)?;
        let options = TlsOptions { trusted_ca_file: Some(file("ca.crt")), ..TlsOptions::default() };
        let client = Arc::new(ClientTls::new(options, Protocol::Grpc)?);
        target.tls = Some(Tls { port, client, _certificates: certificates });
        Ok(target)
    }

    /// The same with several members. Requests go to the leader, so that the election does not decide the result.
    pub(crate) fn cluster(source: &Source, dir: Option<&Path>, members: usize) -> Result<Target> {
        Target::start(source, dir, members, &|_| Vec::new())
    }

    fn start(
        source: &Source,
        dir: Option<&Path>,
        members: usize,
        flags: &dyn Fn(&Member) -> Vec<String>,
    ) -> Result<Target> {
        let program = match &source.kind {
            Kind::Program(program) => program,
            Kind::Endpoint { address, pid } => {
                let uri = format!("http://{address}");
                return Ok(Target {
                    uri,
                    foreign_pid: *pid,
                    servers: Vec::new(),
                    dir: None,
                    tls: None,
                    _database: None,
                });
            }
        };
        let dir = match dir {
            Some(dir) => TempDir::with_prefix_in("bench-", dir),
            None => TempDir::with_prefix("bench-"),
        }
        .context("cannot create the server's data directory")?;
        let database = source.uses_postgres.then(postgres::start).transpose()?;
        let datastore = database.as_ref().map(|database| format!("--datastore-endpoint={}", database.url()));
        let member = |number| {
            let mut member = Member::new(program, &format!("m{number}"), dir.path()).quiet();
            member.flags.push(format!("--quota-backend-bytes={}", 8_u64 << 30));
            let own = flags(&member);
            member.with_flags(&source.extra).with_flags(own).with_flags(&datastore)
        };
        let mut servers: Vec<_> = (1..=members).map(member).collect();
        start_cluster(&mut servers).with_context(|| format!("server {}", source.name))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let leader = runtime.block_on(leader(&servers))?;
        servers.swap(0, leader);
        Ok(Target {
            uri: servers[0].url(),
            foreign_pid: None,
            servers,
            dir: Some(dir),
            tls: None,
            _database: database,
        })
    }

    /// A new connection.
    pub(crate) async fn connect(&self) -> Result<Channel> {
        match &self.tls {
            Some(tls) => {
                connect_with(&format!("http://127.0.0.1:{}", tls.port), Some(tls.client.clone())).await
            }
            None => connect(&self.uri).await,
        }
    }

    /// Where clients connect without TLS.
    pub(crate) fn uri(&self) -> &str {
        &self.uri
    }

    /// Where a server that was started here listens.
    pub(crate) fn address(&self) -> Option<std::net::SocketAddr> {
        self.servers.first().map(|server| server.client)
    }

    /// Adds a learner to a single member, and waits until it serves. Returns its id and process.
    pub(crate) async fn catch_up_learner(&self, source: &Source) -> Result<(u64, Member)> {
        let (Kind::Program(program), [first], Some(dir)) = (&source.kind, &self.servers[..], &self.dir)
        else {
            bail!("this needs a single member started by this task")
        };
        let mut learner = Member::new(program, "learner", dir.path()).quiet().with_flags(&source.extra);
        learner.initial = (initial_cluster([first, &learner]), "existing");
        learner.timeout = LARGE_STORE_TIMEOUT;
        let request = MemberAddRequest { peer_ur_ls: vec![learner.peer_url()], is_learner: true };
        let added = ClusterClient::new(self.connect().await?).member_add(request).await?.into_inner();
        let learner = in_background(move || {
            learner.spawn()?;
            learner.wait_until_serving()?;
            Ok(learner)
        })
        .await?;
        Ok((added.member.context("no member was added")?.id, learner))
    }

    /// Undoes [`Target::catch_up_learner`].
    pub(crate) async fn remove_learner(&self, (id, learner): (u64, Member)) -> Result<()> {
        learner.process().kill();
        ClusterClient::new(self.connect().await?).member_remove(MemberRemoveRequest { id }).await?;
        Ok(())
    }

    /// Kills the server and starts it again. Returns the time until it is healthy.
    pub(crate) fn restart(&mut self) -> Result<Duration> {
        let server = self.servers.first_mut().context("the server was not started by this task")?;
        server.process().kill();
        let began = Instant::now();
        server.timeout = LARGE_STORE_TIMEOUT;
        server.spawn()?;
        server.wait_until_serving()?;
        Ok(began.elapsed())
    }

    /// Kills the current leader and starts it again, without waiting for it. It becomes the first member.
    pub(crate) async fn respawn_leader(&mut self) -> Result<()> {
        let leader = leader(&self.servers).await?;
        self.servers.swap(0, leader);
        self.uri = self.servers[0].url();
        self.servers[0].process().kill();
        Ok(self.servers[0].spawn()?)
    }

    /// A further member with the settings of the first. Add it to the cluster, and then [`Target::spawn`] it.
    pub(crate) fn next_member(&self) -> Result<Member> {
        let (Some(first), Some(dir)) = (self.servers.first(), &self.dir) else {
            bail!("the server was not started by this task")
        };
        let name = format!("m{}", self.servers.len() + 1);
        let mut member = Member::new(&first.program, &name, dir.path()).with_flags(&first.flags);
        member.initial = (initial_cluster(self.servers.iter().chain([&member])), "existing");
        Ok(member)
    }

    /// Starts `member` as the last member, without waiting for it.
    pub(crate) fn spawn(&mut self, mut member: Member) -> Result<()> {
        member.spawn()?;
        self.servers.push(member);
        Ok(())
    }

    /// The members that were started here.
    pub(crate) fn members(&self) -> &[Member] {
        &self.servers
    }

    /// The members' processes, the leader first.
    pub(crate) fn pids(&self) -> impl Iterator<Item = u32> {
        self.servers.iter().map(|server| server.process().pid()).chain(self.foreign_pid)
    }

    fn sum(&self, figure: fn(u32) -> std::io::Result<u64>) -> Result<Option<u64>> {
        self.pids().try_fold(None, |sum, pid| {
            Ok(Some(sum.unwrap_or(0) + figure(pid).context("the server has exited")?))
        })
    }

    /// CPU time of all members; `None` when their processes are not known.
    pub(crate) fn cpu_us(&self) -> Result<Option<u64>> {
        self.sum(|pid| Ok(usage::cpu_time(pid)?.as_micros() as u64))
    }

    /// The summed peak resident memory of the members since [`Target::reset_peak`].
    pub(crate) fn peak_rss_kib(&self) -> Result<Option<u64>> {
        self.sum(usage::peak_resident_kib)
    }

    pub(crate) fn reset_peak(&self) {
        // Not every kernel permits it.
        self.pids().for_each(|pid| drop(usage::reset_peak(pid)));
    }

    /// The last lines of a failed server's log.
    pub(crate) fn log_tail(&self) -> String {
        self.servers
            .first()
            .map_or_else(String::new, |server| format!("; its log:\n{}", server.process().log_tail()))
    }
}

/// Runs `work`, and the programs that it starts, only when a core is idle: it stands for another machine.
pub(crate) async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().name("neighbour".into()).spawn(move || {
        // A nice value is not enough: the scheduler lets even the nicest thread finish its time slice.
        let thread = rustix::thread::gettid().as_raw_nonzero().to_string();
        let idle = command::output_of(Command::new("chrt").args(["--idle", "--pid", "0", &thread]));
        // The send fails only if the receiver is gone.
        let _ = done.send(idle.and_then(|_| work()));
    })?;
    result.await?
}

/// The position of the leader.
pub(crate) async fn leader(servers: &[Member]) -> Result<usize> {
    for (at, server) in servers.iter().enumerate() {
        let channel = connect(&server.url()).await?;
        let status = MaintenanceClient::new(channel).status(StatusRequest {}).await?.into_inner();
        if status.header.is_some_and(|header| header.member_id == status.leader) {
            return Ok(at);
        }
    }
    bail!("the cluster has no leader")
}
