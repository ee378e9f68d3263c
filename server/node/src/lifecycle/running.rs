//! The phases of a member whose threads run: joining the cluster, and the orderly stop.

use super::{Closer, closer::Threads};
use crate::{
    FatalError, Node,
    bootstrap::{StopExport, datastore},
    coordination::{
        contact,
        corruption::{check_joined, check_start, restore_bump_marker},
        downgrade,
        enrol::enrol,
        hand_over_before_stopping, lenient_peers,
        publish::publish,
        version_monitor,
    },
    shared::Shared,
    startup::Started,
    workers::{Watching, archiving, finish_downgrade_snapshot, write_leases_down},
};
use oxetcd_config::Config;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

/// How long a removed member keeps running, so that its peers learn that the removal is committed.
const LEAVE_AFTER: Duration = Duration::from_secs(1);

/// How many election timeouts a removed member waits for the last voter's campaign, which begins within two.
const VOTING_TIMEOUTS: u32 = 3;

/// How long a member keeps forwarding requests after it has transferred leadership.
const LINGER: Duration = Duration::from_millis(200);

/// Controls a running member. Dropping it does not stop the member; its [`Closer`] does.
pub struct RunningNode {
    shared: Arc<Shared>,
    config: Config,
    threads: Threads,
    /// `None` on an external database.
    stop_export: Option<StopExport>,
    /// The commit index of the log at the start.
    committed: u64,
    /// Whether this run has published its client URLs as a member.
    has_joined: AtomicBool,
    transferred_at: Option<Instant>,
    panic: Option<FatalError>,
    _watching: Watching,
}

impl RunningNode {
    pub(super) fn new(
        started: Started,
        stop_export: Option<StopExport>,
        committed: u64,
        config: Config,
    ) -> Self {
        let Started { shared, threads, watching } = started;
        let threads = Threads::new(threads);
        RunningNode {
            shared,
            config,
            threads,
            stop_export,
            committed,
            has_joined: AtomicBool::new(false),
            transferred_at: None,
            panic: None,
            _watching: watching,
        }
    }

    /// The member's API.
    pub fn node(&self) -> Node {
        Node(self.shared.clone())
    }

    /// The handle that releases the member's threads and files, whether or not it was stopped in order.
    pub fn closer(&self) -> Closer {
        Closer { shared: self.shared.clone(), threads: self.threads.clone() }
    }

    /// Waits until the entries that were committed before startup are applied, which needs no quorum. After a crash, the last
    /// writes and membership changes are only in the log.
    #[doc(hidden)]
    pub async fn replay_log(&self) {
        let shared = &self.shared;
        shared.shutdown.token().run_until_cancelled(shared.when_applied(self.committed)).await;
    }

    /// Compares this member's data with its peers' and publishes its client URLs. Waits for a quorum indefinitely.
    ///
    /// # Errors
    /// When its data differ from the majority's, or the member fails.
    pub async fn join_cluster(&self) -> Result<(), FatalError> {
        let (shared, config) = (&self.shared, &self.config);
        if !shared.log.has_quorum_rule() {
            enrol(shared, &config.member.name, datastore::peer_urls(config)).await?;
        }
        self.replay_log().await;
        let check = check_start(shared).await?;
        let client_urls: Vec<String> =
            config.cluster.advertise_client.iter().map(ToString::to_string).collect();
        publish(shared, &config.member.name, &client_urls).await?;
        self.has_joined.store(!self.is_removed(), Ordering::Relaxed);
        crate::autopilot::joined(config, shared).await?;
        let raise = config.cluster.raise_version;
        // A cluster's first leader sets the cluster version before it serves.
        if let Err(error) = version_monitor::update(shared, raise).await {
            tracing::warn!(%error, "the cluster has no version yet");
        }
        shared.monitor("cluster-version", move |shared| version_monitor::watch(shared, raise));
        if shared.has_own_records() {
            shared.monitor("bump-marker", restore_bump_marker);
        }
        if shared.log.admits_etcd() {
            shared.monitor("lenient-peers", lenient_peers::watch);
        }
        shared.monitor("contact", contact::watch);
        let interval = config.cluster.downgrade_check_time;
        shared.monitor("downgrade", move |shared| downgrade::watch(shared, interval));
        check_joined(shared, check).await?;
        archiving::start(shared).await
    }

    /// Makes a panic in `work` stop the member. The caller spawns the result.
    #[doc(hidden)]
    pub fn essential<F: Future<Output = ()>>(
        &self,
        name: &'static str,
        work: F,
    ) -> impl Future<Output = ()> + use<F> {
        self.shared.tasks.clone().fail_on_panic(name, work)
    }

    /// Whether this member was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.shared.shutdown.is_removed()
    }

    /// Resolves when the member must stop: after a fatal error, or shortly after its removal from the cluster. A removed
    /// member cancels `clients` first, and fails its pending proposals.
    pub async fn failed(&self, clients: &CancellationToken) {
        let shared = &self.shared;
        let removed = async {
            shared.shutdown.removed().cancelled().await;
            let deadline = tokio::time::Instant::now() + LEAVE_AFTER;
            // The client that requested the removal here gets its response first.
            let _ = tokio::time::timeout_at(deadline, shared.when_applied(shared.progress().committed)).await;
            clients.cancel();
            shared.fail_proposals();
            tokio::time::sleep_until(deadline + self.time_to_vote()).await;
        };
        tokio::select! {
            () = shared.shutdown.token().cancelled_owned() => {}
            () = removed => {}
        }
    }

    /// How much longer a removed member runs if it has started as one, and left a single voter. A crash may have kept the commit of
    /// the removal from that voter, which then needs this member's vote.
    fn time_to_vote(&self) -> Duration {
        let voters =
            self.shared.machine().members().list().iter().filter(|member| !member.is_learner).count();
        let may_be_needed =
            voters == 1 && !self.has_joined.load(Ordering::Relaxed) && self.shared.log.has_quorum_rule();
        if may_be_needed { self.config.raft.election_timeout() * VOTING_TIMEOUTS } else { Duration::ZERO }
    }

    /// If this member leads, transfers leadership to another voter. A failure is only logged.
    pub async fn transfer_leadership(&mut self) {
        self.shared.candidacy.stopping.cancel();
        self.transferred_at = hand_over_before_stopping(&self.shared, self.transfer_timeout()).await;
    }

    /// Checkpoints the leases, stops the log, and waits until all applied entries are in the engine.
    pub async fn stop(&mut self) {
        let shared = &self.shared;
        if let Some(transferred_at) = self.transferred_at {
            // Until they learn of the new leader, followers still forward their proposals here.
            tokio::time::sleep_until((transferred_at + LINGER).into()).await;
        }
        write_leases_down(shared, self.transfer_timeout()).await;
        finish_downgrade_snapshot(shared).await;
        shared.stop_loops();
        let threads = self.threads.clone();
        self.panic = spawn_blocking(move || threads.join()).await.err().map(Into::into);
        archiving::finish(shared).await;
        let metrics = shared.metrics.clone();
        // Stopping the tracer may block on the trace collector.
        let _ = spawn_blocking(move || metrics.traces.stop()).await;
        shared.shutdown.stop();
        shared.peers.stop();
    }

    /// After [`RunningNode::stop`]: unless the member had failed, exports the database for the official etcd.
    ///
    /// # Errors
    /// With the cause, if the member had failed.
    pub async fn finish(&mut self) -> Result<(), FatalError> {
        let shutdown = &self.shared.shutdown;
        if self.panic.is_none()
            && shutdown.failure().is_none()
            && let Some(export) = self.stop_export.clone()
        {
            let machine = self.shared.machine.load_full();
            let write =
                move || export.write_if_feasible(machine.buffer(), || machine.store().indexed_bytes());
            self.panic = spawn_blocking(write).await.err().map(Into::into);
        }
        shutdown.failure().map(FatalError::Failed).or(self.panic.take()).map_or(Ok(()), Err)
    }

    /// How long to wait for a leadership transfer. Raft itself gives the transferee one election timeout.
    fn transfer_timeout(&self) -> Duration {
        self.config.raft.election_timeout() * 3 / 2
    }
}
