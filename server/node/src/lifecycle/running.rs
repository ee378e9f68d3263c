//! The phases of a member whose threads run: joining the cluster, and the orderly stop.

use super::closer::{Closer, Threads};
use crate::{
    FatalError, Host, Node,
    bootstrap::StopExport,
    coordination::{
        contact, downgrade, enrol::enrol, lenient_peers, publish::publish, transfer_before_shutdown,
        version_monitor,
    },
    extra::Extra,
    integrity::{check_joined, check_restored_peers, check_start, restore_bump_marker},
    space::quota,
    startup::{Components, Started},
    tasks::{blocking, job, monitor},
    workers::{Watching, checkpoint_leases, finish_downgrade_snapshot},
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
    member: Arc<Components>,
    extras: Arc<[Arc<dyn Extra>]>,
    config: Config,
    threads: Threads,
    /// `None` on a log other than raft.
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
        let Started { member, extras, threads, watching } = started;
        let threads = Threads::new(threads);
        RunningNode {
            member,
            extras,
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
        Node(self.member.clone())
    }

    /// The member, as its extras see it.
    pub fn host(&self) -> Host {
        Host { node: self.node() }
    }

    /// The bytes that count against the quota, as last measured.
    pub fn in_use_bytes(&self) -> u64 {
        self.member.database.size().in_use_bytes
    }

    /// Applies the settings of `config` that a running node can change.
    pub fn reload(&self, config: &Config) {
        let Components { database, metrics, .. } = &*self.member;
        metrics.prefixes.set(&config.observe.metrics_prefixes);
        database.set_policy(config);
        quota::warn_if_beyond_disk(database);
    }

    /// The member's extras.
    pub fn extras(&self) -> &Arc<[Arc<dyn Extra>]> {
        &self.extras
    }

    /// The handle that releases the member's threads and files, whether or not it was stopped in order.
    pub fn closer(&self) -> Closer {
        Closer { member: self.member.clone(), threads: self.threads.clone() }
    }

    /// Waits until the entries that were committed before startup are applied, which needs no quorum. After a
    /// crash, the last writes and membership changes are only in the log.
    pub async fn replay_log(&self) {
        let Components { log, tasks, .. } = &*self.member;
        tasks.shutdown().token().run_until_cancelled(log.when_applied(self.committed)).await;
    }

    /// Compares this member's data with its peers' and publishes its client URLs. Waits for a quorum
    /// indefinitely. `published` is awaited as soon as the member has published them, or has learned of its
    /// removal. At the end, the extras are started.
    ///
    /// # Errors
    /// When its data differ from the majority's, or the member fails.
    pub async fn join_cluster(
        &self,
        published: impl Future<Output = Result<(), FatalError>>,
    ) -> Result<(), FatalError> {
        let Components { database, log, cluster, integrity, tasks, .. } = &*self.member;
        let shutdown = tasks.shutdown();
        let config = &self.config;
        if !log.rules().has_quorum {
            enrol(log, cluster, shutdown, config).await?;
        }
        // The startup check compares this member's data with its peers', so the entries in its own log are
        // applied first.
        self.replay_log().await;
        let check = check_start(integrity).await?;
        let client_urls: Vec<String> =
            config.cluster.advertise_client.iter().map(ToString::to_string).collect();
        publish(database, log, cluster, shutdown, &config.member.name, &client_urls).await?;
        self.has_joined.store(!self.is_removed(), Ordering::Relaxed);
        published.await?;
        let raise = config.cluster.raise_version;
        // A cluster's first leader sets the cluster version before it serves.
        if let Err(error) = version_monitor::update(log, cluster, raise).await {
            tracing::warn!(%error, "the cluster has no version yet");
        }
        monitor!(tasks, "cluster-version", [log, cluster], version_monitor::watch(&log, &cluster, raise));
        if database.has_own_records() {
            monitor!(tasks, "bump-marker", [database, cluster], restore_bump_marker(database, &cluster));
        }
        if log.rules().admits_etcd {
            monitor!(tasks, "lenient-peers", [database, cluster], lenient_peers::watch(&database, &cluster));
        }
        monitor!(tasks, "contact", [cluster], contact::watch(&cluster));
        let interval = config.cluster.downgrade_check_time;
        monitor!(tasks, "downgrade", [log, cluster], downgrade::watch(&log, &cluster, interval));
        check_joined(integrity, check).await?;
        monitor!(tasks, "restored-peers", [integrity], check_restored_peers(integrity));
        for extra in self.extras.iter().cloned() {
            spawn_blocking(move || extra.start()).await??;
        }
        Ok(())
    }

    /// Makes a panic in `work` stop the member. The caller spawns the result.
    pub fn essential<F: Future<Output = ()>>(
        &self,
        name: &'static str,
        work: F,
    ) -> impl Future<Output = ()> + use<F> {
        self.member.tasks.clone().fail_on_panic(name, work)
    }

    /// Whether this member was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.member.tasks.shutdown().is_removed()
    }

    /// Resolves when the member must stop: after a fatal error, or shortly after its removal from the
    /// cluster. A removed member cancels `clients` first, and fails its pending proposals.
    pub async fn failed(&self, clients: &CancellationToken) {
        let Components { log, tasks, .. } = &*self.member;
        let shutdown = tasks.shutdown();
        let removed = async {
            shutdown.removed().cancelled().await;
            let deadline = tokio::time::Instant::now() + LEAVE_AFTER;
            // The client that requested the removal here gets its response first.
            let _ = tokio::time::timeout_at(deadline, log.when_applied(log.progress().committed)).await;
            clients.cancel();
            log.waiters().close();
            tokio::time::sleep_until(deadline + self.time_to_vote()).await;
        };
        tokio::select! {
            () = shutdown.token().cancelled_owned() => {}
            () = removed => {}
        }
    }

    /// How much longer a removed member keeps running, if it was already removed at startup and a single
    /// voter remains. A crash may have kept that voter from learning that the removal is committed. It then
    /// still counts two voters, and needs this member's vote.
    fn time_to_vote(&self) -> Duration {
        let voters = self.member.cluster.voters().len();
        let may_be_needed =
            voters == 1 && !self.has_joined.load(Ordering::Relaxed) && self.member.log.rules().has_quorum;
        if may_be_needed { self.config.raft.election_timeout() * VOTING_TIMEOUTS } else { Duration::ZERO }
    }

    /// If this member leads, transfers leadership to another voter. A failure is only logged.
    pub async fn transfer_leadership(&mut self) {
        self.member.health.stopping().cancel();
        self.transferred_at =
            transfer_before_shutdown(&self.member.log, &self.member.cluster, self.transfer_timeout()).await;
    }

    /// Checkpoints the leases, stops the log, and waits until all applied entries are in the engine.
    pub async fn stop(&mut self) {
        let Components { database, log, cluster, leases, tasks, metrics, .. } = &*self.member;
        let shutdown = tasks.shutdown();
        if let Some(transferred_at) = self.transferred_at {
            // Until they learn of the new leader, followers still forward their proposals here.
            tokio::time::sleep_until((transferred_at + LINGER).into()).await;
        }
        // These two steps need the log, so they come before it is stopped.
        checkpoint_leases(leases, log, self.transfer_timeout()).await;
        finish_downgrade_snapshot(database, log, shutdown).await;
        log.backend().stop();
        // The threads end one after the other, and the commit loop makes a last commit.
        let threads = self.threads.clone();
        self.panic = spawn_blocking(move || threads.join()).await.err().map(Into::into);
        for extra in self.extras.iter() {
            let extra = extra.clone();
            let _ = job("extra-stop", blocking(move || extra.stop()), async {}).await;
        }
        let metrics = metrics.clone();
        // Stopping the tracer may block on the trace collector.
        let _ = spawn_blocking(move || metrics.traces.stop()).await;
        shutdown.stop();
        cluster.transport().stop();
    }

    /// After [`RunningNode::stop`]: unless the member had failed, exports the database for the official etcd.
    ///
    /// # Errors
    /// With the cause, if the member had failed.
    pub async fn finish(&mut self) -> Result<(), FatalError> {
        let shutdown = self.member.tasks.shutdown();
        // After a failure the state may be damaged, and must not be handed to etcd.
        if self.panic.is_none()
            && shutdown.failure().is_none()
            && let Some(export) = self.stop_export.clone()
        {
            let machine = self.member.database.owned_machine();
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
