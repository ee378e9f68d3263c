//! One member of a test cluster: testkit's member behind a peer proxy.

use super::{
    network::{Index, Network},
    proxy::Proxy,
};
use oxetcd_testkit::{READY, Scrape, Signal, WaitError, free_address, http::probe};
use std::{
    fs,
    ops::{Deref, DerefMut},
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::ExitStatus,
    time::Duration,
};

/// Timeout for a cluster to reach an expected state on a busy machine.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);
/// Counts the snapshots that a member received from peers.
pub(crate) const SNAPSHOTS_RECEIVED: &str = "etcd_network_snapshot_receive_success";

/// A member, running or not. It dereferences to its settings and process.
pub(crate) struct Member {
    pub(crate) index: Index,
    inner: oxetcd_testkit::Member,
    /// Lets only members through.
    proxy: Proxy,
    /// Kept so that no other program binds an address that peers may still dial.
    former_proxies: Vec<Proxy>,
    network: Network,
    paused: bool,
}

impl Deref for Member {
    type Target = oxetcd_testkit::Member;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

impl Member {
    /// A member that has never run, with a directory of its own below `dir`.
    pub(crate) async fn new(index: Index, dir: &Path, program: &Path, network: &Network) -> Member {
        let proxy = Proxy::start(index, network.clone()).await;
        let mut inner = oxetcd_testkit::Member::new(program, &format!("m{index}"), dir);
        inner.data_dir.push("data");
        inner.peer_relay = Some(proxy.address());
        Member { index, inner, proxy, former_proxies: Vec::new(), network: network.clone(), paused: false }
    }

    /// Advertises its own socket, which closes with its process. Its links then cannot be cut.
    pub(crate) fn bypass_proxy(&mut self) {
        self.peer_relay = None;
    }

    /// Sets whether its proxy refuses the dials of all peers. Otherwise it accepts them even when the member
    /// is dead.
    pub(crate) async fn refuse_dials(&self, refuses: bool) {
        self.proxy.refuse_dials(refuses).await;
    }

    /// Its data directory.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.data_dir.clone()
    }

    /// Whether its process is running and not paused.
    pub(crate) fn can_answer(&self) -> bool {
        self.is_running() && !self.paused
    }

    /// Spawns the process without waiting for it to be ready.
    pub(crate) fn launch(&mut self) {
        fs::create_dir_all(self.data_dir.with_file_name("")).expect("a folder can be made");
        self.network.introduce(self.index, || {
            self.inner.spawn().expect("the member can be spawned");
            self.inner.process().pid()
        });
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
        let is_ready = || self.log().contains(READY) && self.is_serving();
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
        self.peer_relay = self.peer_relay.and(Some(proxy.address()));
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
        let scrape = Scrape::parse(&probe(self.probed(), "/metrics").unwrap_or_default());
        scrape.sum(|series| series.split('{').next() == Some(name) && series[name.len()..].contains(labels))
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
}
