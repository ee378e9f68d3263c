//! Shorter waits before membership changes.
//!
//! `a_removed_leader_renews_nothing` keeps the real wait for healthy peers, and
//! `damaged_member_with_separate_wal_dir_is_replaced` those of autopilot.

use super::cluster::Cluster;

/// For idle clusters. A promotion takes as many rounds as with the real timers.
pub(crate) const SHORT: &str = "peer_healthy_ms=500,autopilot_round_ms=250,autopilot_stable_ms=750";
/// Keeps autopilot's real rounds: a healthy member lags by less than one.
pub(crate) const SHORT_UNDER_LOAD: &str = "peer_healthy_ms=500,autopilot_stable_ms=1000";
pub(crate) const REAL: &str = "";

impl Cluster {
    /// Starts a cluster that soon accepts membership changes.
    pub(crate) async fn start_with_short_timers(size: usize, flags: &[&str]) -> Cluster {
        Cluster::start_limited(size, &with_inherited_limits(SHORT_UNDER_LOAD), flags).await
    }

    /// Sets the timers of all later starts, in place of earlier timers and limits.
    pub(crate) fn set_timers(&mut self, timers: &str) {
        self.set_env("OXETCD_LIMITS", &with_inherited_limits(timers));
    }
}

fn with_inherited_limits(timers: &str) -> String {
    format!("{timers},{}", std::env::var("OXETCD_LIMITS").unwrap_or_default())
}
