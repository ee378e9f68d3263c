//! Starts the members that a benchmark or a test puts under load, and reads their use of CPU and memory.

use crate::{certs, command, dial::connect_with, official};
use anyhow::{Context, Result, bail, ensure};
use oxetcd_api::etcdserverpb::StatusRequest;
use oxetcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use oxetcd_testkit::{Member, Postgres, free_address, initial_cluster, start_cluster, usage};
use oxetcd_tls::{ClientTls, Protocol, TlsOptions};
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tonic::transport::Channel;

/// Responses of whole ranges exceed a client's default limit.
pub(crate) const MAX_RESPONSE_BYTES: usize = 2 << 30;
/// Ends a wait for a member with much data to start, become idle or stop.
pub(crate) const LARGE_STORE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// A server binary and its flags, from which any number of [`Target`]s can be started.
#[derive(Clone)]
pub(crate) struct Source {
    /// The name of its column in a table.
    pub(crate) name: String,
    pub(crate) program: PathBuf,
    /// Flags for every member.
    pub(crate) extra: Vec<String>,
    uses_postgres: bool,
}

impl Source {
    pub(crate) fn program(name: &str, program: impl Into<PathBuf>) -> Self {
        Source { name: name.to_owned(), program: program.into(), extra: Vec::new(), uses_postgres: false }
    }

    /// The official server of this release.
    pub(crate) fn official(version: &str) -> Result<Self> {
        Ok(Source::program(&format!("etcd {version}"), official::release(version)?.join("etcd")))
    }

    /// The same binary, with a new PostgreSQL database for each [`Target`].
    pub(crate) fn on_postgres(&self) -> Self {
        Source { name: format!("{} on PostgreSQL", self.name), uses_postgres: true, ..self.clone() }
    }
}

/// A running cluster. Requests go to its first member, which was the leader when the cluster was started.
pub(crate) struct Target {
    // Declared first, so that the members end before their files and their database are removed.
    servers: Vec<Member>,
    dir: TempDir,
    tls: Option<Arc<ClientTls>>,
    _database: Option<Postgres>,
}

impl Target {
    /// Starts `members` members, with their data below `dir` or else in the temporary directory.
    pub(crate) fn cluster(source: &Source, dir: Option<&Path>, members: usize) -> Result<Target> {
        Target::start(source, dir, members, |_, _| Ok(()))
    }

    /// Starts one member that serves its clients only over TLS. Its metrics are at [`Member::probed`].
    pub(crate) fn with_tls(source: &Source, dir: Option<&Path>) -> Result<Target> {
        let mut target = Target::start(source, dir, 1, |member, dir| {
            member.flags.extend(certs::server_flags(dir));
            member.metrics = Some(free_address());
            certs::write(dir)
        })?;
        let options = TlsOptions { trusted_ca_file: Some(target.ca_file()), ..TlsOptions::default() };
        target.tls = Some(Arc::new(ClientTls::new(options, Protocol::Grpc)?));
        Ok(target)
    }

    /// Like [`Target::cluster`], but `adjust` first gets each member, and the cluster's directory.
    pub(crate) fn start(
        source: &Source,
        dir: Option<&Path>,
        members: usize,
        adjust: impl Fn(&mut Member, &Path) -> Result<()>,
    ) -> Result<Target> {
        let parent = dir.map_or_else(std::env::temp_dir, Path::to_owned);
        let dir = TempDir::with_prefix_in("bench-", parent).context("cannot create the data directory")?;
        let database = source.uses_postgres.then(start_postgres).transpose()?;
        let datastore = database.as_ref().map(|database| format!("--datastore-endpoint={}", database.url()));
        let mut servers = Vec::new();
        for number in 1..=members {
            let mut member = Member::new(&source.program, &format!("m{number}"), dir.path()).quiet();
            member.flags.push(format!("--quota-backend-bytes={}", 8_u64 << 30));
            adjust(&mut member, dir.path())?;
            servers.push(member.with_flags(&source.extra).with_flags(&datastore));
        }
        start_cluster(&mut servers).with_context(|| format!("server {}", source.name))?;
        let leader = runtime()?.block_on(leader(&servers))?;
        servers.swap(0, leader);
        Ok(Target { servers, dir, tls: None, _database: database })
    }

    /// The member that gets the requests.
    pub(crate) fn first(&self) -> &Member {
        &self.servers[0]
    }

    pub(crate) fn members(&self) -> &[Member] {
        &self.servers
    }

    /// The CA certificate of a target that was started [`Target::with_tls`].
    pub(crate) fn ca_file(&self) -> PathBuf {
        self.dir.path().join("ca.crt")
    }

    /// Opens a new connection to the first member.
    pub(crate) async fn connect(&self) -> Result<Channel> {
        connect_with(&format!("http://{}", self.first().client), self.tls.clone()).await
    }

    /// Kills the first member and starts it again. Returns the time until it is healthy.
    pub(crate) fn restart(&mut self) -> Result<Duration> {
        let server = &mut self.servers[0];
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
        self.servers[0].process().kill();
        Ok(self.servers[0].spawn()?)
    }

    /// A further member with the settings of the first. Add it to the cluster, and then start it.
    pub(crate) fn next_member(&self) -> Result<Member> {
        let first = self.first();
        let name = format!("m{}", self.servers.len() + 1);
        let mut member = Member::new(&first.program, &name, self.dir.path()).with_flags(&first.flags);
        member.initial = (initial_cluster(self.servers.iter().chain([&member])), "existing");
        member.timeout = LARGE_STORE_TIMEOUT;
        Ok(member)
    }

    /// Starts `member` as the last member, without waiting for it.
    pub(crate) fn spawn(&mut self, mut member: Member) -> Result<()> {
        member.spawn()?;
        self.servers.push(member);
        Ok(())
    }

    fn pids(&self) -> impl Iterator<Item = u32> {
        self.servers.iter().map(|server| server.process().pid())
    }

    /// The CPU time of all members.
    pub(crate) fn cpu_time(&self) -> Result<Duration> {
        self.pids().map(|pid| usage::cpu_time(pid).context("a member has exited")).sum()
    }

    /// The sum of the members' peaks of resident memory since [`Target::reset_peak`].
    pub(crate) fn peak_memory_mib(&self) -> Result<f64> {
        let peaks = self.pids().map(|pid| usage::peak_resident_kib(pid).context("a member has exited"));
        Ok(peaks.sum::<Result<u64>>()? as f64 / 1024.0)
    }

    pub(crate) fn reset_peak(&self) {
        for pid in self.pids() {
            // Not every kernel permits it.
            let _ = usage::reset_peak(pid);
        }
    }

    /// The last lines of the first member's log, as the end of an error message.
    pub(crate) fn log_tail(&self) -> String {
        format!("; its log:\n{}", self.first().process().log_tail())
    }
}

/// The position of the leader among `servers`.
pub(crate) async fn leader(servers: &[Member]) -> Result<usize> {
    if servers.len() == 1 {
        return Ok(0);
    }
    for (position, server) in servers.iter().enumerate() {
        let channel = connect_with(&server.url(), None).await?;
        let status = MaintenanceClient::new(channel).status(StatusRequest {}).await?.into_inner();
        if status.header.is_some_and(|header| header.member_id == status.leader) {
            return Ok(position);
        }
    }
    bail!("the cluster has no leader")
}

/// The database of `OXETCD_TEST_POSTGRES_URL`, or else a new server. Its data are removed on drop.
pub(crate) fn start_postgres() -> Result<Postgres> {
    const MISSING: &str = "PostgreSQL is not installed: apt-get install postgresql";
    ensure!(Postgres::is_installed(), MISSING);
    Postgres::any().context(MISSING)
}

/// A runtime that runs all its tasks on the calling thread.
pub(crate) fn runtime() -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// Runs `work` on a thread of its own, which gets a core only when one is idle. So do the processes that it
/// starts. That simulates another machine, whose work must not count against the server.
pub(crate) async fn at_idle_priority<T: Send + 'static>(
    work: impl AsyncFnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().name("idle".into()).spawn(move || {
        // A nice value is not enough: the scheduler lets even the nicest thread finish its time slice.
        let thread = rustix::thread::gettid().as_raw_nonzero().to_string();
        let idle = command::output_of(Command::new("chrt").args(["--idle", "--pid", "0", &thread]));
        // The send fails only if the receiver is gone.
        let _ = done.send(idle.and_then(|_| runtime()?.block_on(work())));
    })?;
    result.await?
}
