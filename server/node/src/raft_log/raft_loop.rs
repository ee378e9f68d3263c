//! The raft loop: the thread that hosts the [`Replica`] and owns the write-ahead log.
//!
//! It processes the queued input as one batch: one append, one `fdatasync`. Input that arrives during the
//! sync forms the next batch, which is group commit without a timer.

use super::{
    PeerGate, PurgeStatus, conf_change,
    inbox::{Input, Mail, Rounds},
    pending_reads::ReadsUpTo,
    wal_space::WalSpace,
};
use crate::{
    DataLoss, Divergence, FatalError, MembershipError,
    leader::Lost,
    log::{Committed, Entry, Event, Payload, Sink, Snapshot},
    log_client::LogClient,
};
use bytes::Bytes;
use oxetcd_consensus::{
    Node, Replica, SnapStore, Transport, Wal,
    node::LostEntries,
    raftpb::{self, Message, MessageType},
    replica::{self, Host, Work},
};
use oxetcd_gate::Refusal;
use oxetcd_machine::MemberId;
use oxetcd_metrics::Metrics;
use oxetcd_peer::Peers;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

/// The state of the raft loop's thread.
pub(crate) struct RaftLoop {
    pub(crate) replica: Replica<ReadsUpTo>,
    pub(crate) wal: Wal,
    pub(crate) snapshots: Arc<SnapStore>,
    pub(crate) peers: Peers,
    pub(crate) gate: Arc<PeerGate>,
    pub(crate) inbox: Rounds,
    pub(crate) sink: Arc<dyn Sink>,
    pub(crate) client: Arc<LogClient>,
    /// Asks the [`Snapshotter`](super::Snapshotter) for a snapshot.
    pub(crate) snapshot_wanted: Arc<AtomicBool>,
    /// Counts appended entries for the snapshotter.
    pub(crate) logged_bytes: Arc<AtomicU64>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) space: WalSpace,
    /// `--max-snapshots`; 0 keeps all files.
    pub(crate) max_snapshots: usize,
    pub(crate) snapshot_purge: PurgeStatus,
    pub(crate) max_learners: usize,
    /// Whether [`Refusal::UnlistedPeer`] is stored. The refusal is cleared once this member has listened for
    /// unlisted peers without hearing any, and has a leader.
    pub(crate) has_met_unlisted_peer: bool,
}

impl RaftLoop {
    /// Runs until it is stopped, or the member fails.
    pub(crate) fn run(mut self) {
        let sink = self.sink.clone();
        if let Err(error) = self.serve(&*sink) {
            // If raft has halted because this log is unfit for its cluster, the reason is stored before the
            // member exits. A restart might not meet the peer that has revealed it. Nothing is stored if a
            // freshly restored log lacks entries of its old cluster, since that would block the restore.
            if let Some((refusal, subject)) = Refusal::of_halted(self.replica.node()) {
                sink.report(Event::Refused(refusal, subject));
            }
            self.client.shutdown().fail(explain(self.replica.node(), error));
        }
        // Without raft, this member can no longer know that its state is current.
        sink.report(Event::LocalReads(false));
        // All that this member has promised is synced already, so a failure here loses no acknowledged entry.
        // A WAL whose write has failed refuses the seal.
        if let Err(error) = self.wal.seal() {
            tracing::error!(error = %error, "failed to close the write-ahead log");
        }
    }

    fn serve(&mut self, sink: &dyn Sink) -> Result<(), FatalError> {
        #[cfg(feature = "failpoints")]
        super::failpoints::sabotage(&mut self.replica);
        let peers = self.peers.clone();
        let client = self.client.clone();
        let host = ReplicaHost { client: &client, peers: &peers };
        let started = Instant::now();
        let mut stop = false;
        let mut round = Vec::new();
        let mut space_check_at = Duration::ZERO;
        loop {
            while let Some(work) = self.replica.work(started.elapsed(), &host)? {
                self.carry_out(work, sink)?;
                // A monitor takes a long gap between these reports for a hung disk. It then tells the peers,
                // and may redirect clients. Each piece of work counts, so that a long round is no stall.
                sink.report(Event::Progress);
            }
            sink.report(Event::Progress);
            if self.has_met_unlisted_peer && self.replica.node().takes_proposals() {
                self.has_met_unlisted_peer = false;
                sink.report(Event::Cleared(Refusal::UnlistedPeer));
            }
            // The loop stops only here, after the work for all earlier input, such as a snapshot's record.
            // After a downgrade, an older etcd needs that record, or it replays entries that make it panic.
            if stop {
                return Ok(());
            }
            // Lagging followers are served from the WAL, which pins segments that a snapshot has released.
            self.space.purge_unpinned(&mut self.wal);
            self.inbox.next(started + self.replica.deadline(), &mut round);
            let now = started.elapsed();
            if now >= space_check_at {
                space_check_at = now + WalSpace::CHECK_INTERVAL;
                self.space.retry_purge(&mut self.wal);
                // This limits only the entries kept for followers, and never refuses a write. A follower that
                // lags further gets a snapshot, so that it cannot fill this member's disk.
                self.replica.set_wal_limit(self.space.limit_bytes(sink.database_bytes()));
            }
            for mail in round.drain(..) {
                // A leader with a slow disk transfers the leadership, which would undo an operator's
                // `move-leader`. This report suspends that for a while. Automatic transfers carry a mark.
                if matches!(&mail, Mail::Input(Input::Step(message)) if is_manual_transfer(message)) {
                    sink.report(Event::LeaderMoved);
                }
                match mail {
                    Mail::Input(input) => self.replica.input(input, now, &host)?,
                    Mail::Reads => {
                        self.replica.input(Input::Read(self.inbox.reads.end_batch()), now, &host)?
                    }
                    // The peer's streams have ended and it refuses connections, so its process is presumed
                    // dead. If it leads, an election may begin early. This is unrelated to a `Refusal`.
                    Mail::Refused(id) => self.replica.peer_refused(id, now, &host),
                    Mail::DialedBy(id) => self.replica.dialed_by(id)?,
                    Mail::Status(reply) => reply(self.replica.node().status()),
                    Mail::Stop => stop = true,
                }
            }
        }
    }

    /// Performs one piece of the replica's work, and returns only when it is done. The replica orders its
    /// work so that every write precedes the messages that promise it.
    fn carry_out(&mut self, work: Work<ReadsUpTo>, sink: &dyn Sink) -> Result<(), FatalError> {
        #[cfg(feature = "failpoints")]
        let _after = super::failpoints::around(&work, self.replica.node());
        // Followers may commit and apply these entries while this member still syncs them. A lease renewal
        // must know by then that a revocation is among them.
        if let Work::Append { entries, .. } = &work {
            self.client.note_revocations(&mut entries.iter().map(|entry| (entry.index(), entry.data())));
        }
        let before_bytes = self.wal.written_bytes();
        // This writes snapshots, their records and appends, and syncs them where the replica asks for it. It
        // ignores other work. An error ends the loop, so no message promises a write that has failed.
        work.persist::<FatalError>(&mut self.wal, &self.snapshots)?;
        match work {
            // A member that the integrity gate has refused must not vote or acknowledge entries.
            Work::Send(_) if self.gate.core.refusal().is_some() => {}
            Work::Send(mut messages) => {
                mark_automatic_transfer(&mut messages, sink);
                Transport::send(&mut self.peers, messages);
            }
            // `persist` has done all that these need.
            Work::SaveSnapshot(_) | Work::RecordSnapshot(_) => {}
            Work::Append { entries, .. } => {
                self.logged_bytes.fetch_add(self.wal.written_bytes() - before_bytes, Ordering::Relaxed);
                if !entries.is_empty() {
                    self.metrics.queues.append_entries.observe(entries.len() as f64);
                }
                self.metrics.disk.wal_write_bytes.set(self.wal.written_bytes() as i64);
            }
            Work::ReleaseLog(index) => {
                // The WAL's record of the snapshot at `index` is durable, and so is the state up to it: in
                // the synced engine, or in the leader's database file, which startup installs if need be. The
                // file of that snapshot and all newer files are kept, whatever `max_snapshots` is.
                if self.max_snapshots > 0 {
                    self.snapshot_purge.record(self.snapshots.purge(index, self.max_snapshots));
                }
                self.wal.release_to(index);
                self.space.purge(&mut self.wal);
            }
            Work::Restore(snapshot) => {
                // The transport has stored the snapshot's database before raft saw the message, and the WAL
                // has recorded it since. This only queues the installation, ahead of all later entries.
                let metadata = snapshot.metadata.unwrap_or_default();
                let conf_state = metadata.conf_state.as_ref().map(conf_change::encode_state);
                sink.commit(Committed::Snapshot(Snapshot {
                    index: metadata.index(),
                    term: metadata.term(),
                    conf_state,
                }))?;
            }
            Work::Apply(entries) => {
                sink.commit(Committed::Entries(entries.into_iter().map(data_entry).collect()))?
            }
            Work::AwaitApplied(index) => self
                .client
                .applied_waits()
                .until(index)
                .blocking_recv()
                .map_err(|_| FatalError::ApplyEnded)?,
            Work::ChangeMembers(entry) => {
                // The replica has waited until all earlier entries are applied, and no later entry is queued
                // yet. So this is the member list as of the previous entry, as on every other member.
                let member_set = sink.state().members().member_set();
                let decided = conf_change::decide(&entry, &member_set, self.max_learners, &mut self.replica)?;
                let payload = Payload::Change(Box::new(decided));
                sink.commit(Committed::Entries(vec![Entry {
                    index: entry.index(),
                    term: entry.term(),
                    payload,
                }]))?;
            }
            Work::OfferSnapshot => self.snapshot_wanted.store(true, Ordering::Relaxed),
            Work::ServeReads { index, reads } => {
                self.client.release_reads(index, self.inbox.reads.take(&reads))
            }
            // Dropping a waiter fails its read.
            Work::FailReads(reads) => {
                let failed = self.inbox.reads.take(&reads);
                self.metrics.server.read_indexes_failed.inc_by(u64::from(!failed.is_empty()));
            }
            // The proposal was bound to a term that has ended.
            Work::FailProposal(id) => self.client.waiters().lose(id, Lost::LeaderFailed),
            Work::Report(event) => self.report(event, sink),
        }
        Ok(())
    }

    fn report(&self, event: replica::Event, sink: &dyn Sink) {
        let server = &self.metrics.server;
        match event {
            replica::Event::Term(term) => sink.report(Event::Term(term)),
            replica::Event::Leader(state) => sink.report(Event::Leader {
                leader: MemberId::unless_zero(state.leader),
                term: self.replica.node().term(),
            }),
            replica::Event::LocalReads(on) => sink.report(Event::LocalReads(on)),
            replica::Event::LateHeartbeat => {
                server.heartbeat_send_failures.inc_by(self.peers.ids().len() as u64)
            }
            replica::Event::SlowRead => server.slow_read_indexes.inc(),
            replica::Event::Ignored(kind, error) => {
                tracing::debug!(?kind, %error, "ignored a message from a peer")
            }
        }
    }
}

/// Converts a raft entry that holds data. The result is smaller than its argument, so collecting a batch
/// reuses the vector.
fn data_entry(entry: raftpb::Entry) -> Entry {
    Entry { index: entry.index(), term: entry.term(), payload: Payload::Data(entry.data.unwrap_or_default()) }
}

/// Replaces `error` by its cause if the log is inconsistent with the leader's.
fn explain(node: &Node, error: FatalError) -> FatalError {
    let id = MemberId::new(node.id());
    if let Some(peer) = node.unlisted_peer() {
        tracing::warn!(
            peer = format!("{peer:x}"),
            "addressed by a member of this cluster that the data dir does not list"
        );
        return MembershipError::UnlistedPeer { id }.into();
    }
    if let Some(LostEntries { leader, confirmed, last }) = node.lost_entries() {
        let kind = DataLoss::Truncated { last, acknowledged: confirmed, leader: MemberId::new(leader) };
        return MembershipError::DataLoss { id, kind }.into();
    }
    let diverged = |index| MembershipError::Diverged { id, evidence: Divergence::Entry { index } }.into();
    node.diverged_at().map_or(error, diverged)
}

// Tells the successor of a leader whether an operator has chosen it, in which case it keeps the leadership
// even if its disk is slow.
//
// The mark is in the context of `MsgTimeoutNow`, which raft does not use. etcd and earlier releases set no
// mark. So the *automatic* transfers are the marked ones, and a `move-leader` that such a member has served
// still counts as an operator's choice.

const AUTOMATIC: &[u8] = b"automatic";

/// Marks the transfers among outgoing messages, unless an operator has asked for one.
fn mark_automatic_transfer(messages: &mut [Message], sink: &dyn Sink) {
    for message in messages {
        if message.r#type() == MessageType::MsgTimeoutNow && !sink.is_move_requested(message.term()) {
            message.context = Some(Bytes::from_static(AUTOMATIC));
        }
    }
}

/// Whether an incoming message is a transfer that an operator may have asked for.
fn is_manual_transfer(message: &Message) -> bool {
    message.r#type() == MessageType::MsgTimeoutNow && message.context() != AUTOMATIC
}

// Answers the replica's questions from the log client and the transport.

pub(super) struct ReplicaHost<'a> {
    pub(super) client: &'a LogClient,
    pub(super) peers: &'a Peers,
}

impl Host<ReadsUpTo> for ReplicaHost<'_> {
    fn applied(&self) -> u64 {
        self.client.applied()
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.client.waiters().has(id)
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.client.waiters().has_client(id)
    }

    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        self.client.waiters().mark_sent(ids)
    }

    fn mark_unsent(&self, id: u64) {
        self.client.waiters().mark_unsent(id);
    }

    /// Always true. The replica repeats only an entry that it has proved unable to commit, and never outside
    /// the term to which a proposal is bound, so no request is applied twice.
    fn repeats_appended(&self) -> bool {
        true
    }

    /// The replica then recognizes forwarded proposals in the log by their payloads. Those are unique,
    /// because each contains its request id.
    fn declares_failover(&self, peer: u64) -> bool {
        self.peers.declares_failover(peer)
    }

    /// Always false: the replica holds only a number for each batch of reads. The reads themselves wait in
    /// `PendingReads`, where they time out.
    fn is_abandoned(&self, _: &ReadsUpTo) -> bool {
        false
    }

    fn is_connected(&self, id: u64) -> bool {
        self.peers.active_since(id).is_some()
    }

    fn is_removed(&self) -> bool {
        self.client.shutdown().is_removed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::startup::tests::{Outcome, with_member};
    use oxetcd_api::etcdserverpb::{InternalRaftRequest, Request};
    use oxetcd_machine::MemberChange;
    use std::sync::atomic::Ordering;

    /// The replica repeats a lost proposal only for a waiting client. A later repeat could undo that client's
    /// next request.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_client_waits_for_an_abandoned_request_of_any_kind() -> Outcome {
        let kinds: [fn(&mut InternalRaftRequest); 9] = [
            |request| _ = request.put.get_or_insert_default(),
            |request| _ = request.txn.get_or_insert_default(),
            |request| _ = request.delete_range.get_or_insert_default(),
            |request| _ = request.compaction.get_or_insert_default(),
            |request| _ = request.lease_grant.get_or_insert_default(),
            |request| _ = request.lease_revoke.get_or_insert_default(),
            |request| _ = request.alarm.get_or_insert_default(),
            |request| _ = request.auth_user_change_password.get_or_insert_default(),
            |request| _ = request.auth_role_delete.get_or_insert_default(),
        ];
        with_member(async |node, log| {
            let client = &node.0.log;
            let host = ReplicaHost { client, peers: node.0.cluster.transport() };
            log.drops_all.store(true, Ordering::Relaxed);
            let mut proposals = vec![
                client.submit_v2(Request::default(), None)?,
                client.submit_change(MemberChange::Remove(MemberId::new(1)))?,
            ];
            for fill in kinds {
                let mut request = InternalRaftRequest::default();
                fill(&mut request);
                proposals.push(client.submit(request)?);
            }
            log.drops_all.store(false, Ordering::Relaxed);
            for (number, proposal) in proposals.into_iter().enumerate() {
                let id = proposal.id;
                assert!(host.is_client_waiting(id), "proposal {number}");
                drop(proposal);
                assert!(!host.is_client_waiting(id), "proposal {number}");
            }
            Ok(())
        })
        .await
    }
}
