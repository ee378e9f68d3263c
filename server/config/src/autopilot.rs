//! `--autopilot` and its flags.

use std::time::Duration;

/// Settings of autopilot.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AutopilotConfig {
    /// The names of the founders, sorted; none for those of `--initial-cluster`.
    pub founders: Vec<String>,
    /// The silence after which a voter is removed for a new member.
    pub remove_after: Option<Duration>,
    /// `--leader-priority`.
    pub leader_priority: i64,
}
