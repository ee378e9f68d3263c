//! The state shared by the loops and handles of one member.

use super::{Clock, RequestIds, RequestLimits, Shutdown, applied_waits::AppliedWaits, waiters::Waiters};
use crate::{
    authn::Logins,
    leader::Leadership,
    log::{Committed, Log},
    overload::Admission,
    peer::PeerClient,
    protocol::leases::Lessor,
    tasks::Tasks,
};
use arc_swap::ArcSwap;
use crossbeam_channel::Sender;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use oxetcd_peer::Peers;
use oxetcd_storage::Size;
use oxetcd_watch::Hub;
use parking_lot::Mutex;
use std::sync::{
    Arc, OnceLock, Weak,
    atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
};
use tokio::sync::watch;

/// The member's position in the log, written by its loops and read by any thread.
#[derive(Debug, Default)]
pub(crate) struct Position {
    pub(crate) term: AtomicU64,
    pub(crate) leader: AtomicU64,
    pub(crate) committed: AtomicU64,
    pub(crate) applied: AtomicU64,
    /// The size of the entries that are committed and not yet applied.
    pub(crate) unapplied_bytes: AtomicUsize,
    /// The lease revocations that are in the log and not yet applied.
    pub(crate) revocations: super::revocations::Revocations,
    /// Set while this member leads and is the only member: every acknowledged write has then been applied
    /// here, and a linearizable read has nothing to wait for.
    pub(crate) sole_leader: AtomicBool,
    /// Set while the external database is unavailable.
    pub(crate) is_unavailable: AtomicBool,
    /// Set while this member cannot write to the external database, even if its leader can.
    pub(crate) is_detached: AtomicBool,
    /// Whether this member is a learner.
    pub(crate) learner: AtomicBool,
    /// Whether the member list has no other voter.
    pub(crate) is_sole_voter: AtomicBool,
    /// The index of the last committed membership change. Until it is applied, the member list lags behind raft's.
    pub(crate) last_change: AtomicU64,
    /// Set by the raft loop, and cleared by the task that checks it.
    pub(crate) has_progressed: AtomicBool,
    /// How long that task has not seen it set.
    pub(crate) stalled_ms: AtomicU64,
}

/// The shared state of one running member.
pub struct Shared {
    pub(crate) hashing: super::Hashing,
    /// With raft.
    pub(crate) gate: Option<Arc<crate::log::raft::PeerGate>>,
    /// After a forced start, the index of the entry that removes the last other member.
    pub(crate) alone_at: Option<u64>,
    pub(crate) member_id: u64,
    pub(crate) cluster_id: u64,
    /// Where the engine's files are; `None` on an external database. It is dropped before `machine`, because a stop takes the
    /// engine's release for the end of all files.
    pub(crate) snap_dir: Option<crate::bootstrap::HeldDir>,
    /// The state machine. A snapshot from the leader replaces it.
    pub machine: ArcSwap<Machine>,
    pub(crate) clock: Clock,
    pub(crate) ids: RequestIds,
    pub(crate) limits: RequestLimits,
    pub(crate) log: Arc<dyn Log>,
    /// The input of the apply loop; `None` ends it.
    pub(crate) apply_queue: Sender<Option<Committed>>,
    pub(crate) waiters: Waiters,
    /// Waiters for an applied index.
    pub(crate) applied_waits: AppliedWaits,
    pub(crate) position: Position,
    pub(crate) leadership: Leadership,
    pub(crate) candidacy: super::Candidacy,
    pub(crate) redirection: super::Redirection,
    pub(crate) term_poll: super::term_poll::TermPoll,
    pub(crate) peer_client: PeerClient,
    /// The peer transport.
    pub peers: Peers,
    /// The shutdown signal.
    pub shutdown: Shutdown,
    pub(crate) tasks: Tasks,
    /// Set once a snapshot covers the lowering of the cluster version by the current downgrade.
    pub(crate) downgrade_saved: AtomicBool,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// With `--archive-url`: the archiver, and the file in which a stopping member saves the entries that are
    /// not uploaded yet.
    pub(crate) archiver: Option<(Arc<oxetcd_archive::Archiver>, std::path::PathBuf)>,
    /// With `--autopilot`.
    pub(crate) autopilot: Option<super::Pilot>,
    /// Admission control.
    pub(crate) admission: Arc<Admission>,
    pub(crate) lessor: Lessor,
    /// Whether this member logs the remaining TTLs of leases while it leads.
    pub(crate) checkpoints_leases: bool,
    /// Weak, because the hub reads history through this state.
    pub(crate) hub: OnceLock<Weak<Hub>>,
    /// Tokens and passwords of users.
    pub(crate) logins: Logins,
    /// The engine's last measured size.
    pub(crate) size: Mutex<Size>,
    /// Set by each commit of the engine, and cleared when the commit loop measures its size.
    pub(crate) is_size_stale: Arc<AtomicBool>,
    /// The commit loop's current commit.
    pub(crate) committing: super::Stall,
    /// The apply loop's wait for room in the write buffer.
    pub(crate) held_back: super::Stall,
    /// Set by each defragmentation, and cleared when the index cache is rewritten for it.
    pub(crate) has_defragmented: AtomicBool,
    /// Each long reader of an engine's view holds a clone, so the reference count says whether there are any: a
    /// snapshot, a hash of all tables, a defragmentation, or the check after a start from the index cache.
    pub(crate) snapshot_readers: Arc<()>,
    /// Held during a defragmentation.
    pub(crate) defragmenting: Mutex<()>,
    /// Revision up to which compactions are done.
    pub(crate) compacted: watch::Sender<i64>,
}

impl Shared {
    /// Whether the engine has its own copy of the records, which could differ from a peer's.
    pub(crate) fn has_own_records(&self) -> bool {
        self.machine.load().buffer().engine().remote().is_none()
    }

    /// Starts a [monitor](Tasks::monitor), each run of which gets this state.
    pub(crate) fn monitor<F: Future<Output = ()> + Send + 'static>(
        self: &Arc<Self>,
        name: &'static str,
        mut start: impl FnMut(Arc<Self>) -> F + Send + 'static,
    ) {
        let shared = self.clone();
        self.tasks.monitor(name, move || start(shared.clone()));
    }

    /// Marks this member as removed from the cluster.
    pub(super) fn mark_removed(&self) {
        self.shutdown.remove(self.snap_dir.is_some());
    }

    /// Fails if the data directory was replaced under the running member.
    pub(crate) fn check_files(&self) -> std::io::Result<()> {
        self.snap_dir.as_ref().map_or(Ok(()), crate::bootstrap::HeldDir::check)
    }

    /// The free space in the data directory; `None` on an external database.
    pub(crate) fn free_disk_bytes(&self) -> Option<u64> {
        oxetcd_space::free_bytes(self.snap_dir.as_ref()?.path())
    }

    /// Updates the transport's peers to match the member list.
    pub(crate) fn sync_peers(&self) {
        let machine = self.machine.load();
        if machine.members().is_removed(self.member_id) {
            self.mark_removed();
        }
        let mut members = machine.members().list();
        // The members that a forced start removes may still run. Dialing them would take over the streams of
        // a copy's original, and their answer that this id was removed would stop the new cluster.
        if self.alone_at.is_some_and(|index| self.progress().applied < index) {
            members.retain(|member| member.id == self.member_id);
        }
        for id in self.peers.ids() {
            if members.iter().all(|member| member.id != id) {
                self.peers.remove(id);
            }
        }
        for member in members {
            self.peers.add(member.id, &member.peer_urls);
            self.peers.update(member.id, &member.peer_urls);
        }
    }

    /// Stops the log once it has processed the earlier calls. The other loops follow.
    pub fn stop_loops(&self) {
        self.log.stop();
    }

    /// Fails all pending proposals.
    pub fn fail_proposals(&self) {
        self.waiters.close();
    }

    /// Times the commits of `machine`, and notes that they change its size.
    pub(crate) fn meter(&self, machine: &Machine) {
        let metrics = self.metrics.clone();
        let is_size_stale = self.is_size_stale.clone();
        machine.buffer().observe_commits(move |took| {
            is_size_stale.store(true, Ordering::Release);
            metrics.backend_committed(took);
        });
    }

    /// Logs and counts it if the member list and raft's configuration disagree. Call it between turns of the apply loop.
    pub(crate) fn check_membership(&self) {
        let machine = self.machine.load();
        // Skips term 1, in which raft's configuration has all initial members before the member list does.
        // Engine errors are ignored here, because other reads report them.
        if !self.log.has_quorum_rule() || machine.applied().is_ok_and(|applied| applied.term <= 1) {
            return;
        }
        let Ok(stored) = oxetcd_datadir::members::Membership::stored(machine.buffer()) else { return };
        let mismatch = stored.mismatch();
        self.metrics.server.membership_mismatch.set(i64::from(mismatch.is_some()));
        if let Some(mismatch) = mismatch {
            tracing::error!("{mismatch}. {}", crate::advice::mend_mismatch(&mismatch));
        }
    }

    /// Updates this member's role from the member list.
    pub(crate) fn update_role(&self) {
        let members = self.machine.load().members().list();
        let learner = members.iter().any(|member| member.id == self.member_id && member.is_learner);
        let is_sole_voter = members.iter().all(|member| member.id == self.member_id || member.is_learner);
        self.position.is_sole_voter.store(is_sole_voter, Ordering::Relaxed);
        self.position.learner.store(learner, Ordering::Relaxed);
        self.metrics.server.is_learner.set(i64::from(learner));
    }
}
