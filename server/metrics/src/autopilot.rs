//! Autopilot.

use crate::registrar::Registrar;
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
#[derive(Debug)]
#[non_exhaustive]
pub struct AutopilotMetrics {
    /// Completed actions, by kind.
    pub actions: IntCounterVec,
    /// 1 while autopilot cannot act.
    pub waiting: IntGauge,
}

impl AutopilotMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        let actions =
            to.counters("oxetcd_autopilot_actions_total", "Actions of this member's autopilot.", &["action"]);
        for action in ACTIONS {
            actions.with_label_values(&[action]);
        }
        let help = "1 while this member waits for a cluster, or as the leader holds a change back; the log says why.";
        AutopilotMetrics { actions, waiting: to.gauge("oxetcd_autopilot_waiting", help) }
    }
}
