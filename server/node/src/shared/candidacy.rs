//! What decides whether this member should lead: its disk, its priority, and an operator's choice.

use oxetcd_autopilot::DiskMonitor;
use oxetcd_config::Config;
use parking_lot::Mutex;
use std::time::Instant;
use tokio_util::sync::CancellationToken;

/// See the module's header. A restart forgets it.
pub(crate) struct Candidacy {
    began: Instant,
    pub(crate) disk: Mutex<DiskMonitor>,
    /// `--leader-priority`.
    pub(crate) priority: i64,
    /// Cancelled when the member begins to stop, so that it is not chosen as a leader again.
    pub(crate) stopping: CancellationToken,
}

impl Candidacy {
    pub(crate) fn new(config: &Config) -> Self {
        Candidacy {
            began: Instant::now(),
            disk: Mutex::default(),
            priority: config.features.autopilot().map_or(0, |autopilot| autopilot.leader_priority),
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

    pub(crate) fn is_leader_pinned(&self) -> bool {
        self.disk.lock().is_leader_pinned(self.began.elapsed())
    }
}
