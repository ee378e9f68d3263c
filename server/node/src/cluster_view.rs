//! This member's view of its cluster: the member list, its own role in it, and its connections to the others.
//!
//! The member list is a part of the state machine, so it is as current as this member's applied index.
//! Changes to it go through the log, and [`crate::coordination`] proposes them.

use crate::{
    Error,
    database::Database,
    log_client::LogClient,
    peer::{PeerClient, PeerRequest, PeerRequestError, PeerResponse},
    tasks::Shutdown,
};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_machine::{ClusterId, Downgrade, Member, MemberChange, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_peer::Peers;
use std::{
    sync::{
        Arc, Once,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

/// The members of the cluster, and the means to reach them.
pub(crate) struct ClusterView {
    cluster_id: ClusterId,
    /// After a forced start, the index of the entry that removes the last other member.
    alone_at: Option<u64>,
    is_learner: AtomicBool,
    is_sole_voter: AtomicBool,
    /// `--replica`, which has an effect only while this member is a learner.
    declares_replica: bool,
    /// Warns once that a voter ignores `--replica`.
    voter_warning: Once,
    peers: Peers,
    peer_client: PeerClient,
    database: Arc<Database>,
    log: Arc<LogClient>,
    shutdown: Shutdown,
    metrics: Arc<Metrics>,
}

impl ClusterView {
    pub(crate) fn new(
        alone_at: Option<u64>,
        peers: Peers,
        peer_client: PeerClient,
        database: Arc<Database>,
        log: Arc<LogClient>,
        shutdown: Shutdown,
        metrics: Arc<Metrics>,
    ) -> Self {
        ClusterView {
            cluster_id: ClusterId::new(log.header().cluster_id),
            alone_at,
            is_learner: AtomicBool::new(false),
            is_sole_voter: AtomicBool::new(false),
            declares_replica: false,
            voter_warning: Once::new(),
            peers,
            peer_client,
            database,
            log,
            shutdown,
            metrics,
        }
    }

    /// Sets whether this member has `--replica`.
    pub(crate) fn declaring_replica(self, declares_replica: bool) -> Self {
        ClusterView { declares_replica, ..self }
    }

    pub(crate) fn member_id(&self) -> MemberId {
        self.log.member_id()
    }

    pub(crate) fn cluster_id(&self) -> ClusterId {
        self.cluster_id
    }

    /// Whether this member is a learner.
    pub(crate) fn is_learner(&self) -> bool {
        self.is_learner.load(Ordering::Relaxed)
    }

    /// Whether this member has `--replica`.
    pub(crate) fn declares_replica(&self) -> bool {
        self.declares_replica
    }

    /// Whether this member is a learner and no replica, and so refuses most calls, as in etcd.
    pub(crate) fn is_plain_learner(&self) -> bool {
        self.is_learner() && !self.declares_replica
    }

    /// Whether the member list has no voter other than this member.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.is_sole_voter.load(Ordering::Relaxed)
    }

    pub(crate) fn members(&self) -> Vec<Member> {
        self.database.machine().members().list()
    }

    pub(crate) fn member(&self, id: MemberId) -> Option<Member> {
        self.database.machine().members().get(id)
    }

    /// The ids of the voters, which may include this member.
    pub(crate) fn voters(&self) -> Vec<MemberId> {
        self.members().iter().filter(|member| !member.is_learner).map(|member| member.id).collect()
    }

    pub(crate) fn is_removed(&self, id: MemberId) -> bool {
        self.database.machine().members().is_removed(id)
    }

    /// The cluster version, or `None` until the first leader has set it.
    pub(crate) fn version(&self) -> Option<String> {
        self.database.machine().members().cluster_version()
    }

    /// The downgrade that is in progress, if any.
    pub(crate) fn downgrade(&self) -> Option<Downgrade> {
        self.database.machine().members().downgrade()
    }

    /// The cluster version and the downgrade, both from the same state machine.
    pub(crate) fn version_and_downgrade(&self) -> (Option<String>, Option<Downgrade>) {
        let machine = self.database.machine();
        (machine.members().cluster_version(), machine.members().downgrade())
    }

    /// The transport of the log's messages.
    pub(crate) fn transport(&self) -> &Peers {
        &self.peers
    }

    /// The HTTP client for all other requests to peers.
    pub(crate) fn peer_client(&self) -> &PeerClient {
        &self.peer_client
    }

    /// Sends a request to a member, trying each of its peer URLs.
    pub(crate) fn ask(
        &self,
        member_id: MemberId,
        question: PeerRequest,
    ) -> BoxFuture<'static, Result<PeerResponse, PeerRequestError>> {
        let member = self.member(member_id);
        let client = self.peer_client.clone();
        let urls = member.unwrap_or_default().peer_urls;
        async move { client.ask_any(&urls, &question).await }.boxed()
    }

    /// Since when this member is connected to another one, if it is.
    pub(crate) fn connected_since(&self, member_id: MemberId) -> Option<Instant> {
        self.peers.active_since(member_id.get())
    }

    /// The members that this one is connected to.
    pub(crate) fn connected(&self) -> Vec<MemberId> {
        self.peer_ids().filter(|id| self.connected_since(*id).is_some()).collect()
    }

    fn peer_ids(&self) -> impl Iterator<Item = MemberId> + use<> {
        self.peers.ids().into_iter().map(MemberId::new)
    }

    /// Whether a peer last reported support for v2 entries; `None` if it has not reported.
    pub(crate) fn reads_v2(&self, member_id: MemberId) -> Option<bool> {
        self.peers.reads_v2(member_id.get())
    }

    /// Marks this member as removed from the cluster.
    pub(crate) fn mark_removed(&self) {
        self.shutdown.remove(self.database.dir().is_some());
    }

    /// Updates the transport after a membership change.
    pub(crate) fn update_peers(&self, change: &MemberChange) {
        match change {
            MemberChange::Add(member) => self.peers.add(member.id.get(), &member.peer_urls),
            MemberChange::Update { id, peer_urls } => self.peers.update(id.get(), peer_urls),
            MemberChange::Remove(id) if *id == self.member_id() => self.mark_removed(),
            MemberChange::Remove(id) => self.peers.remove(id.get()),
            MemberChange::Promote(_) => {}
        }
    }

    /// Updates the transport's peers to match the member list.
    pub(crate) fn sync_peers(&self) {
        let machine = self.database.machine();
        if machine.members().is_removed(self.member_id()) {
            self.mark_removed();
        }
        let mut members = machine.members().list();
        // The members that a forced start removes may still run. Dialing them would take over the streams of
        // a copy's original, and their answer that this id was removed would stop the new cluster.
        if self.alone_at.is_some_and(|index| self.log.applied() < index) {
            members.retain(|member| member.id == self.member_id());
        }
        for id in self.peer_ids() {
            if members.iter().all(|member| member.id != id) {
                self.peers.remove(id.get());
            }
        }
        for member in members {
            self.peers.add(member.id.get(), &member.peer_urls);
            self.peers.update(member.id.get(), &member.peer_urls);
        }
    }

    /// Logs and counts it if the member list and raft's configuration disagree. Call it between two batches
    /// of the apply loop.
    pub(crate) fn check_membership(&self) {
        let machine = self.database.machine();
        // Skips term 1, in which raft's configuration has all initial members before the member list does.
        // Engine errors are ignored here, because other reads report them.
        if !self.log.rules().has_quorum || machine.applied().is_ok_and(|applied| applied.term <= 1) {
            return;
        }
        let Ok(stored) = oxetcd_datadir::members::Membership::stored(machine.buffer()) else { return };
        let mismatch = stored.mismatch();
        self.metrics.server.membership_mismatch.set(i64::from(mismatch.is_some()));
        if let Some(mismatch) = mismatch {
            tracing::error!("{mismatch}. {}", crate::advice::fix_mismatch(&mismatch));
        }
    }

    /// Counts the outcome of an attempt to promote a learner.
    pub(crate) fn count_promotion(&self, error: Option<&Error>) {
        match error {
            None => self.metrics.server.learner_promote_successes.inc(),
            Some(error) => self.metrics.server.learner_promote_failed(&error.to_string()),
        }
    }

    /// Updates this member's role from the member list.
    pub(crate) fn update_role(&self) {
        let members = self.members();
        let learner = members.iter().any(|member| member.id == self.member_id() && member.is_learner);
        let is_sole_voter = members.iter().all(|member| member.id == self.member_id() || member.is_learner);
        self.is_sole_voter.store(is_sole_voter, Ordering::Relaxed);
        self.is_learner.store(learner, Ordering::Relaxed);
        self.metrics.server.is_learner.set(i64::from(learner));
        self.metrics.server.is_replica.set(i64::from(learner && self.declares_replica));
        // The quorum already counts on a voter, so it must neither stop nor withhold its vote.
        let is_voter = members.iter().any(|member| member.id == self.member_id() && !member.is_learner);
        if is_voter && self.declares_replica {
            self.voter_warning.call_once(|| {
                tracing::warn!(
                    "--replica has no effect, because this member is a voter. Remove the setting, or remove the member and \
                     add it again as a learner"
                );
            });
        }
    }
}
