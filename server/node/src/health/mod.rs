//! This member's health: whether it is fit to lead, and whether it can serve its clients.
//!
//! Monitors measure the disk and the progress of the raft loop, and record the results here. Peers read them
//! in a [report](MemberReport) when they choose a leader, and requests check the [`Redirection`]. Nothing
//! here waits for the disk or for the log, so it keeps working while those hang. A restart forgets all of it.

mod redirection;
mod replicas;
mod report;
mod term_poll;

pub(crate) use redirection::{Redirection, Retries};
pub(crate) use report::MemberReport;

use crate::{cluster_view::ClusterView, log_client::LogClient};
use oxetcd_config::Config;
use oxetcd_leadership::DiskMonitor;
use oxetcd_machine::MemberId;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use term_poll::TermPoll;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// What this member knows about its own fitness, and the means to ask its peers about theirs.
pub(crate) struct Health {
    began: Instant,
    disk: Mutex<DiskMonitor>,
    priority: i64,
    /// The successor and the reason of the last handover because of the disk.
    demotions: watch::Sender<(MemberId, String)>,
    /// The term in which this member last received a `move-leader` request.
    moved_in: AtomicU64,
    stopping: CancellationToken,
    /// Set by the raft loop, and cleared by the monitor that checks it.
    has_progressed: AtomicBool,
    /// How long that monitor has not seen any progress.
    stalled_ms: AtomicU64,
    redirection: Arc<Redirection>,
    /// When the members were last asked whether they have a leader, and whether all had one.
    leader_survey: tokio::sync::Mutex<Option<(tokio::time::Instant, bool)>>,
    term_poll: TermPoll,
    /// The other learners whose last report said that they are replicas.
    replicas: Mutex<BTreeSet<MemberId>>,
    log: Arc<LogClient>,
    cluster: Arc<ClusterView>,
}

impl Health {
    pub(crate) fn new(config: &Config, log: Arc<LogClient>, cluster: Arc<ClusterView>) -> Self {
        Health {
            began: Instant::now(),
            disk: Mutex::default(),
            priority: config.delegated.leader_priority,
            demotions: watch::Sender::default(),
            moved_in: AtomicU64::new(0),
            stopping: CancellationToken::new(),
            has_progressed: AtomicBool::new(false),
            stalled_ms: AtomicU64::new(0),
            redirection: Arc::new(Redirection::new(config.raft.election_timeout())),
            leader_survey: Default::default(),
            term_poll: TermPoll::default(),
            replicas: Mutex::default(),
            log,
            cluster,
        }
    }

    pub(crate) fn redirection(&self) -> &Arc<Redirection> {
        &self.redirection
    }

    /// Is cancelled when the member begins to stop, so that it is not chosen as the leader again.
    pub(crate) fn stopping(&self) -> &CancellationToken {
        &self.stopping
    }

    /// Records that the raft loop has made progress.
    pub(crate) fn note_progress(&self) {
        self.has_progressed.store(true, Ordering::Relaxed);
    }

    /// Whether the raft loop has made progress since the last call.
    pub(crate) fn take_progress(&self) -> bool {
        self.has_progressed.swap(false, Ordering::Relaxed)
    }

    /// Records how long the raft loop has made no progress.
    pub(crate) fn set_stalled(&self, time: Duration) {
        self.stalled_ms.store(time.as_millis() as u64, Ordering::Relaxed);
    }

    /// Records the total time and the number of the WAL's syncs so far. Returns their sustained latency in
    /// milliseconds, if it is known.
    pub(crate) fn observe_syncs(&self, total: Duration, count: u64) -> Option<u64> {
        let mut disk = self.disk.lock();
        disk.observe(total, count);
        disk.sustained_ms()
    }

    /// The latency of the WAL's syncs, once it is known.
    pub(crate) fn sync_ms(&self) -> Option<u64> {
        self.disk.lock().sync_ms()
    }

    /// Records that this member has given up the leadership because of its disk.
    pub(crate) fn demote(&self, successor: MemberId, reason: &str) {
        self.disk.lock().demote(self.began.elapsed());
        self.demotions.send_replace((successor, reason.to_owned()));
    }

    pub(crate) fn demotions(&self) -> watch::Receiver<(MemberId, String)> {
        self.demotions.subscribe()
    }

    pub(crate) fn is_demoted(&self) -> bool {
        self.disk.lock().is_demoted(self.began.elapsed())
    }

    /// Records that an operator has chosen the leader, which then stays for a while even if its disk is slow.
    pub(crate) fn pin_leader(&self) {
        self.disk.lock().pin_leader(self.began.elapsed());
    }

    /// Records a `move-leader` request that this member has received as the leader of `term`.
    pub(crate) fn request_move(&self, term: u64) {
        self.moved_in.store(term, Ordering::SeqCst);
        self.pin_leader();
    }

    pub(crate) fn is_move_requested(&self, term: u64) -> bool {
        self.moved_in.load(Ordering::SeqCst) == term
    }

    pub(crate) fn is_leader_pinned(&self) -> bool {
        self.disk.lock().is_leader_pinned(self.began.elapsed())
    }
}
