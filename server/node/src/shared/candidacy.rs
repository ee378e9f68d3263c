//! What decides whether this member should lead: its disk, its priority, and an operator's choice.

use oxetcd_autopilot::DiskMonitor;
use oxetcd_config::Config;
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

/// See the module's header. A restart forgets it.
pub(crate) struct Candidacy {
    began: Instant,
    pub(crate) disk: Mutex<DiskMonitor>,
    /// `--leader-priority`.
    pub(crate) priority: i64,
    /// The term in which this member last got a `move-leader`.
    moved_in: AtomicU64,
    /// Cancelled when the member begins to stop, so that it is not chosen as a leader again.
    pub(crate) stopping: CancellationToken,
}

impl Candidacy {
    pub(crate) fn new(config: &Config) -> Self {
        Candidacy {
            began: Instant::now(),
            disk: Mutex::default(),
            priority: config.extensions().autopilot().map_or(0, |autopilot| autopilot.leader_priority),
            moved_in: AtomicU64::new(0),
            stopping: CancellationToken::new(),
        }
    }

    pub(crate) fn demote(&self) {
        self.disk.lock().demote(self.began.elapsed());
    }

    pub(crate) fn is_demoted(&self) -> bool {
        self.disk.lock().is_demoted(self.began.elapsed())
    }

    pub(crate) fn pin_leader(&self) {
        self.disk.lock().pin_leader(self.began.elapsed());
    }

    /// Notes a `move-leader` that this member has got as the leader of `term`.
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
