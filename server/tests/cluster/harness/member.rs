//! One member of a test cluster: its process, data directory, addresses and peer proxy.

use super::{
    network::{Index, Network},
    proxy::Proxy,
};
use oxetcd_testkit::{
    Process, READY, Signal, WaitError, free_address,
    http::{is_serving, probe},
};
use std::{
    fs,
    net::SocketAddr,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::Duration,
};

/// Timeout for a cluster to reach an expected state on a busy machine.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);
/// Counts the snapshots that a member received from peers.
pub(crate) const SNAPSHOTS_RECEIVED: &str = "etcd_network_snapshot_receive_success";

/// A member, running or not.
pub(crate) struct Member {
    pub(crate) index: Index,
    pub(crate) name: String,
    /// The program that is started next.
    pub(crate) program: PathBuf,
    /// `--initial-cluster` and `--initial-cluster-state`.
    pub(crate) initial: (String, &'static str),
    pub(crate) flags: Vec<String>,
    pub(crate) env: Vec<(&'static str, String)>,
    /// `--listen-metrics-urls`, which is probed instead of the client URL.
    pub(super) metrics: Option<SocketAddr>,
    dir: PathBuf,
    proxy: Proxy,
    bypasses_proxy: bool,
    /// Kept so that no other program binds an address that peers may still dial.
    former_proxies: Vec<Proxy>,
    network: Network,
    client: SocketAddr,
    /// Behind the proxy, which lets only members through.
    pub(crate) peer: SocketAddr,
    /// The latest process, kept after its exit for its log.
    process: Option<Process>,
    paused: bool,
}

impl Member {
    /// A member that has never run, with a folder of its own below `dir`.
    pub(crate) async fn new(index: Index, dir: &Path, program: &Path, network: &Network) -> Member {
        let name = format!("m{index}");
        Member {
            index,
            dir: dir.join(&name),
            name,
            program: program.to_owned(),
            initial: (String::new(), "new"),
            flags: Vec::new(),
            env: Vec::new(),
            metrics: None,
            proxy: Proxy::start(index, network.clone()).await,
            bypasses_proxy: false,
            former_proxies: Vec::new(),
            network: network.clone(),
            client: free_address(),
            peer: free_address(),
            process: None,
            paused: false,
        }
    }

    /// Its client URL.
    pub(crate) fn url(&self) -> String {
        let scheme = if self.flags.iter().any(|flag| flag == "--cert-file") { "https" } else { "http" };
        format!("{scheme}://{}", self.client)
    }

    /// Where it answers plain HTTP.
    pub(super) fn probed(&self) -> SocketAddr {
        self.metrics.unwrap_or(self.client)
    }

    /// Its advertised peer URL, which is usually its proxy's.
    pub(crate) fn peer_url(&self) -> String {
        let address = if self.bypasses_proxy { self.peer } else { self.proxy.address() };
        format!("{}://{address}", self.peer_scheme())
    }

    /// Advertises its own socket, which closes with its process. Its links then cannot be cut.
    pub(crate) fn bypass_proxy(&mut self) {
        self.bypasses_proxy = true;
    }

    /// Sets whether its proxy refuses the dials of all peers. Otherwise it accepts them even when the member is dead.
    pub(crate) async fn refuse_dials(&self, refuses: bool) {
        self.proxy.refuse_dials(refuses).await;
    }

    fn peer_scheme(&self) -> &'static str {
        if self.flags.iter().any(|flag| flag == "--peer-cert-file") { "https" } else { "http" }
    }

    /// Its data directory.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Whether its process is running or paused.
    pub(crate) fn is_running(&self) -> bool {
        self.process.as_ref().is_some_and(Process::is_running)
    }

    /// Whether its process is running and not paused.
    pub(crate) fn can_answer(&self) -> bool {
        self.is_running() && !self.paused
    }

    /// Spawns the process without waiting for it to be ready.
    pub(crate) fn launch(&mut self) {
        assert!(!self.is_running(), "{} is already running", self.name);
        fs::create_dir_all(&self.dir).expect("a folder can be made");
        let peer = format!("{}://{}", self.peer_scheme(), self.peer);
        // Members on a database have none.
        let initial = ["--initial-cluster", &self.initial.0, "--initial-cluster-state", self.initial.1];
        let mut command = Command::new(&self.program);
        command
            .args(["--name", &self.name, "--data-dir"])
            .arg(self.data_dir())
            .args(["--listen-client-urls", &self.url(), "--advertise-client-urls", &self.url()])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &self.peer_url()])
            .args(initial.iter().filter(|_| !self.initial.0.is_empty()))
            .args(self.metrics.map(|address| format!("--listen-metrics-urls=http://{address}")))
            .args(&self.flags)
            .envs(self.env.clone());
        let process = self.process.insert(Process::spawn(command));
        self.network.introduce(process.pid(), self.index);
        self.proxy.set_target(self.peer);
    }

    /// Waits until it serves clients, whatever its alarms.
    pub(crate) async fn ready(&mut self) {
        if let Err(status) = self.ready_or_ended().await {
            panic!("{} exited instead of serving ({status})", self.name);
        }
    }

    /// [`Member::ready`] for a member that may refuse to start.
    pub(crate) async fn ready_or_ended(&mut self) -> Result<(), ExitStatus> {
        let is_ready = || self.log().contains(READY) && is_serving(self.probed());
        match self.process().wait_until_async(|| is_ready().then_some(())).await {
            Ok(()) => Ok(()),
            Err(WaitError::Exited(exited)) => Err(exited.status),
            Err(error) => panic!("{} is not ready: {error}", self.name),
        }
    }

    /// Assigns new addresses for its next start.
    pub(crate) async fn relocate(&mut self) {
        (self.client, self.peer) = (free_address(), free_address());
        let proxy = Proxy::start(self.index, self.network.clone()).await;
        self.former_proxies.push(std::mem::replace(&mut self.proxy, proxy));
    }

    /// Sends SIGKILL and waits for the exit.
    pub(crate) fn kill(&mut self) {
        self.process().kill();
    }

    /// Sends SIGTERM and waits for a clean exit.
    pub(crate) async fn terminate(&mut self) {
        self.process().signal(Signal::TERM);
        let status = self.end().await;
        // The official server re-raises the signal after its shutdown.
        let clean = status.success() || status.signal() == Some(Signal::TERM.as_raw());
        assert!(clean, "{} exited with {status}", self.name);
    }

    /// Waits for the process to exit by itself.
    pub(crate) async fn end(&mut self) -> ExitStatus {
        self.process().wait_async().await
    }

    /// Waits until its log contains `words` at least `times` times.
    pub(crate) async fn logs(&self, words: &str, times: usize) {
        let check = || (self.log().matches(words).count() >= times).then_some(());
        if let Err(error) = self.process().wait_until_async(check).await {
            panic!("{} has not logged {words:?}: {error}", self.name);
        }
    }

    /// Sends SIGSTOP. Its connections stay open.
    pub(crate) fn pause(&mut self) {
        self.paused = true;
        self.process().signal(Signal::STOP);
    }

    /// Sends SIGCONT.
    pub(crate) fn resume(&mut self) {
        self.paused = false;
        self.process().signal(Signal::CONT);
    }

    /// The sum of this metric's samples whose labels contain `labels`; zero when there are none.
    pub(crate) fn metric(&self, name: &str, labels: &str) -> f64 {
        let text = probe(self.probed(), "/metrics").unwrap_or_default();
        let samples = text.lines().filter_map(|line| line.strip_prefix(name)?.rsplit_once(' '));
        let samples = samples.filter(|(found, _)| found.is_empty() || found.starts_with('{'));
        samples
            .filter(|(found, _)| found.contains(labels))
            .filter_map(|(_, value)| value.parse::<f64>().ok())
            .sum()
    }

    /// The raw response to a GET.
    pub(crate) fn get(&self, path: &str) -> String {
        probe(self.client, path).expect("a member that serves")
    }

    /// The cluster version that it reports.
    pub(crate) fn cluster_version(&self) -> String {
        let answer = probe(self.client, "/version").expect("a member that serves");
        let version = answer.split_once("\"etcdcluster\":\"").and_then(|(_, rest)| rest.split_once('"'));
        version.map(|(version, _)| version.to_owned()).unwrap_or_else(|| panic!("no version in {answer}"))
    }

    /// Its log since its last start.
    pub(crate) fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    pub(crate) fn process(&self) -> &Process {
        self.process.as_ref().expect("the member was launched")
    }
}
