//! Autopilot's metrics.

use oxetcd_metrics::Registrar;
use prometheus::{IntCounterVec, IntGauge};

const ACTIONS: [&str; 10] = [
    "found",
    "join",
    "set_aside",
    "add",
    "promote",
    "replace",
    "remove_silent",
    "move",
    "slow_disk",
    "priority",
];

/// Handles of `oxetcd_autopilot_*`.
#[derive(Clone, Debug)]
pub struct AutopilotMetrics {
    /// Completed actions, by kind.
    pub(crate) actions: IntCounterVec,
    /// 1 while autopilot cannot act.
    pub(crate) waiting: IntGauge,
    /// 1 if clients must authenticate and peers need not, so that autopilot changes no membership.
    pub(crate) lacks_peer_auth: IntGauge,
    /// 1 on a leader whose `--max-learners` leaves no place for a replacement.
    pub(crate) lacks_learner_place: IntGauge,
}

impl AutopilotMetrics {
    /// Registers them. A member without autopilot exports them too.
    pub fn new(to: &Registrar<'_>) -> Self {
        let actions =
            to.counters("oxetcd_autopilot_actions_total", "Actions of this member's autopilot.", &["action"]);
        for action in ACTIONS {
            actions.with_label_values(&[action]);
        }
        let help = "1 if autopilot could not replace a member: for lack of `peer_auth`, or of a place under `max_learners`.";
        let blocked = to.gauges("oxetcd_autopilot_blocked", help, &["reason"]);
        let help = "1 while this member waits for a cluster, or as the leader holds a change back; the log says why.";
        AutopilotMetrics {
            actions,
            waiting: to.gauge("oxetcd_autopilot_waiting", help),
            lacks_peer_auth: blocked.with_label_values(&["peer_auth"]),
            lacks_learner_place: blocked.with_label_values(&["max_learners"]),
        }
    }
}
