//! `--autopilot`: the host of [`oxetcd_autopilot`], which makes all decisions.
//!
//! A member that finds its data unusable notes that in its *record*, a file in its data directory
//! ([`note_failure`]), and is launched again. It then waits like a member without data, until the leader has
//! replaced it.
//!
//! A process without usable data is a *joiner*: it asks a cluster to add it, or agrees with the other
//! initial members on a new cluster. The result is a *seat*, which consists of a member id, a cluster id and
//! a member list. The *reconciler* makes the leader's decisions. A member has *moved* if it advertises other
//! peer URLs than the member list has for it.

mod component;
mod config;
mod error;
mod failure;
mod files;
mod joined;
mod metrics;
mod running;
mod survey;
mod waiting;

pub use component::Autopilot;
pub use config::{AutopilotConfig, FLAGS};
pub use failure::note_failure;
pub use files::{RECORD_FILE, opened};
pub use joined::joined;
pub use metrics::AutopilotMetrics;
pub use waiting::{Outcome, PendingMember, joining};

use files::MemberFiles;
use oxetcd_autopilot::Listed;
use oxetcd_config::{ClusterError, ClusterState, Config, Url};
use oxetcd_machine::{Member, MemberId};
use std::time::{Duration, Instant};

/// The route that returns a process's report. A POST of peer URLs asks for theirs to be fetched.
const PATH: &str = "/autopilot";
/// How long a reason for waiting must persist before it is logged. During an election, the advice in the
/// message would be wrong.
const LOG_AFTER: Duration = Duration::from_secs(3);
/// How often a lasting wait is logged as a warning.
const WARN_INTERVAL: Duration = Duration::from_secs(30);

fn listed(member: &Member) -> Listed {
    let mut peer_urls = member.peer_urls.clone();
    peer_urls.sort();
    let name = member.name.clone();
    let has_served = !member.client_urls.is_empty();
    Listed { id: member.id.get(), name, peer_urls, is_learner: member.is_learner, has_served }
}

fn member(Listed { id, name, peer_urls, is_learner, .. }: Listed) -> Member {
    Member { id: MemberId::new(id), name, peer_urls, is_learner, client_urls: Vec::new() }
}

fn sorted(urls: &[Url]) -> Vec<String> {
    let mut urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
    urls.sort();
    urls
}

/// The initial members' names, sorted, whether or not this member may still bootstrap a cluster.
fn listed_initial_members(autopilot: &AutopilotConfig, config: &Config) -> Result<Vec<String>, ClusterError> {
    let cluster = &config.cluster;
    let initial = if cluster.discovery.srv.is_empty() { cluster.members()? } else { Vec::new() };
    let named = autopilot.founders.clone();
    Ok(if named.is_empty() { initial.into_iter().map(|(name, _)| name).collect() } else { named })
}

/// The initial members' names; none if this member must not bootstrap a cluster.
fn initial_members(autopilot: &AutopilotConfig, config: &Config) -> Result<Vec<String>, ClusterError> {
    let named = listed_initial_members(autopilot, config)?;
    Ok(if config.cluster.state == ClusterState::New { named } else { Vec::new() })
}

/// Logs and counts a completed action on member `id`.
fn record_action(metrics: &AutopilotMetrics, action: &str, id: MemberId, reason: &str) {
    metrics.actions.with_label_values(&[action]).inc();
    tracing::info!(action, member = format!("{id:x}"), reason, "autopilot acted");
}

/// Logs why autopilot waits, at a limited rate.
#[derive(Default)]
struct WaitLog {
    reason: String,
    log_at: Option<Instant>,
    warn_at: Option<Instant>,
}

impl WaitLog {
    /// Records the current reason for waiting, and logs it when due. An empty `reason` ends the wait.
    fn set(&mut self, reason: String, metrics: &AutopilotMetrics) {
        let now = Instant::now();
        metrics.waiting.set(i64::from(!reason.is_empty()));
        if reason.is_empty() {
            *self = WaitLog::default();
        } else if *self.warn_at.get_or_insert(now + WARN_INTERVAL) <= now {
            tracing::warn!(reason, "autopilot waits");
            (self.log_at, self.warn_at) = (None, None);
        } else if reason != self.reason {
            self.log_at = Some(now + LOG_AFTER);
        } else if self.log_at.take_if(|at| *at <= now).is_some() {
            tracing::info!(reason, "autopilot waits");
        }
        self.reason = reason;
    }
}
