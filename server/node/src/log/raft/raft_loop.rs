//! The raft loop: the thread that hosts the [`Replica`] and owns the write-ahead log.
//!
//! It processes the queued input as one batch: one append, one `fdatasync`. Input that arrives during the
//! sync forms the next batch, which is group commit without a timer.

use super::{
    PeerGate, PurgeStatus, conf_change,
    host::ReplicaHost,
    inbox::{Input, Mail, Rounds},
    pending_reads::ReadsUpTo,
    transfer_mark,
    wal_space::WalSpace,
};
use crate::{
    DataLoss, Divergence, FatalError, MembershipError,
    log::{Committed, Entry, Event, Payload, Read, Sink, Snapshot},
};
use oxetcd_consensus::{
    Node, Replica, SnapStore, Transport, Wal,
    node::LostEntries,
    raftpb,
    replica::{self, Work},
};
use oxetcd_gate::Refusal;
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
            sink.fail(explain(self.replica.node(), error));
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
        let host = ReplicaHost { sink, peers: &peers };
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
                if matches!(&mail, Mail::Input(Input::Step(message)) if transfer_mark::is_manual(message)) {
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
            sink.announce(&mut entries.iter().map(|entry| (entry.index(), entry.data())));
        }
        let before_bytes = self.wal.written_bytes();
        // This writes snapshots, their records and appends, and syncs them where the replica asks for it. It
        // ignores other work. An error ends the loop, so no message promises a write that has failed.
        work.persist::<FatalError>(&mut self.wal, &self.snapshots)?;
        match work {
            // A member that the integrity gate has refused must not vote or acknowledge entries.
            Work::Send(_) if self.gate.core.refusal().is_some() => {}
            Work::Send(mut messages) => {
                transfer_mark::mark_automatic(&mut messages, sink);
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
            Work::AwaitApplied(index) => sink.wait_applied(index)?,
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
            Work::ServeReads { index, reads } => Read::release(self.inbox.reads.take(&reads), index, sink),
            // Dropping a waiter fails its read.
            Work::FailReads(reads) => {
                let failed = self.inbox.reads.take(&reads);
                self.metrics.server.read_indexes_failed.inc_by(u64::from(!failed.is_empty()));
            }
            Work::FailProposal(id) => sink.proposal_failed(id),
            Work::Report(event) => self.report(event, sink),
        }
        Ok(())
    }

    fn report(&self, event: replica::Event, sink: &dyn Sink) {
        let server = &self.metrics.server;
        match event {
            replica::Event::Term(term) => sink.report(Event::Term(term)),
            replica::Event::Leader(state) => {
                sink.report(Event::Leader { leader: state.leader, term: self.replica.node().term() })
            }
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
    let id = node.id();
    if let Some(peer) = node.unlisted_peer() {
        tracing::warn!(
            peer = format!("{peer:x}"),
            "addressed by a member of this cluster that the data dir does not list"
        );
        return MembershipError::UnlistedPeer { id }.into();
    }
    if let Some(LostEntries { leader, confirmed, last }) = node.lost_entries() {
        let kind = DataLoss::Truncated { last, acknowledged: confirmed, leader };
        return MembershipError::DataLoss { id, kind }.into();
    }
    let diverged = |index| MembershipError::Diverged { id, evidence: Divergence::Entry { index } }.into();
    node.diverged_at().map_or(error, diverged)
}
