//! Turns evidence into findings, without I/O or a clock.
//!
//! Most thresholds are those of `packaging/prometheus/oxetcd.rules.yml`. Counters are judged by their
//! increase between the samples, because no remedy undoes an old total.

mod archive;
mod autopilot;
mod certificates;
mod load;
#[cfg(test)]
mod manual_tests;
mod members;
mod migration;
#[cfg(test)]
mod migration_tests;
mod permissions;
mod removal;
mod rollback;
mod sharing;
mod space;
mod split;
#[cfg(test)]
mod tests;
mod unknown;
mod v2;

use super::{
    evidence::{Evidence, MemberState},
    metrics::Metrics,
    release::Release,
    report::{Report, shell_word},
};
use std::fmt::Display;

const ACTIVE: &str = "etcd_network_active_peers";
const RECEIVED: &str = "etcd_network_peer_received_bytes_total";
const START_TIME: &str = "process_start_time_seconds";

/// The thresholds that flags set.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long a change may wait for its upload to the archive.
    pub archive_age_s: f64,
    /// How long before a certificate's expiry the warnings begin.
    pub cert_expiry_s: f64,
    /// How long a learner that has caught up may wait for its promotion.
    pub learner_age_s: f64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            archive_age_s: 300.0,
            cert_expiry_s: oxetcd_tls::validity::NOTICE_S as f64,
            learner_age_s: 300.0,
        }
    }
}

/// The input of every check.
struct Cluster<'a> {
    evidence: &'a Evidence,
    limits: &'a Limits,
    etcdctl: &'a str,
    nodes: Vec<MemberState<'a>>,
}

/// Runs all checks. The remedies' commands begin with `etcdctl`, which includes flags.
pub(super) fn diagnose(evidence: &Evidence, limits: &Limits, etcdctl: &str) -> Report {
    let cluster = Cluster { evidence, limits, etcdctl, nodes: evidence.nodes() };
    let mut report = Report { members: cluster.nodes.len(), ..Report::default() };
    // First, so that it precedes all other critical findings.
    let is_split = split::check(&cluster, &mut report);
    for check in [
        members::check,
        v2::check,
        space::check,
        archive::check,
        autopilot::check,
        load::check,
        sharing::check,
        certificates::check,
        unknown::check,
        rollback::check,
    ] {
        check(&cluster, &mut report);
    }
    if let Some(survey) = &evidence.survey {
        migration::check(&cluster, survey, &mut report);
    }
    if is_split {
        // Any restart, repaired link or change of the membership may join the sides, and a compaction
        // destroys evidence.
        report.withhold_later_remedies("None until split-brain is resolved. Then run this again.");
    }
    report
}

/// Whether the member with these `metrics` has a connection to `peer`.
fn is_active(metrics: &Metrics, peer: &MemberState) -> bool {
    metrics.sum(ACTIVE, &format!("Remote=\"{:x}\"", peer.id)) > 0.0
}

impl Cluster<'_> {
    /// A command for these endpoints. It sets `ETCDCTL_ENDPOINTS`, because `--endpoints` would be refused if
    /// the operator has exported that variable.
    fn command_at(&self, endpoints: &str, arguments: impl Display) -> String {
        format!("ETCDCTL_ENDPOINTS={} {} {arguments}", shell_word(endpoints), self.etcdctl)
    }

    /// A command for the leader, or else for a member that answers.
    fn command(&self, arguments: impl Display) -> String {
        self.command_without(0, arguments)
    }

    /// [`Cluster::command`], if possible not for member `id`.
    fn command_without(&self, id: u64, arguments: impl Display) -> String {
        let serving = self.nodes.iter().filter(|node| node.url.is_some());
        let best = serving
            .min_by_key(|node| (node.id == id, node.is_learner(), node.is_leaderless(), !node.is_leader()));
        let given = self.evidence.probes.first().map(|probe| probe.url.as_str());
        self.command_at(best.and_then(|node| node.url).or(given).unwrap_or_default(), arguments)
    }

    /// A command that saves a snapshot in the current directory.
    fn snapshot(&self) -> String {
        self.command(format_args!("snapshot save etcd-{:.0}.db", self.evidence.now_s))
    }

    /// The highest cluster version that a member reports.
    fn version(&self) -> Option<Release> {
        let exported = |node: &MemberState| {
            Release::parse(&node.metrics?[1].info("etcd_cluster_version", "cluster_version")?)
        };
        let pages = self.evidence.survey.iter().flat_map(|survey| survey.pages.iter().flatten());
        pages
            .filter_map(|pages| pages.cluster_version)
            .max()
            .or_else(|| self.nodes.iter().filter_map(exported).max())
    }

    /// Whether the members share an external database, and so do not vote.
    fn has_datastore(&self) -> bool {
        self.nodes.iter().any(|node| node.engine().as_deref() == Some("datastore"))
    }

    fn uptime_s(&self, node: &MemberState) -> Option<f64> {
        Some((self.evidence.now_s - node.value(START_TIME)?).max(0.0))
    }

    /// Whether another member is in contact with `node`; `None` if their metrics cannot tell.
    fn is_connected(&self, node: &MemberState) -> Option<bool> {
        let from = format!("From=\"{:x}\"", node.id);
        let peers = || self.nodes.iter().filter(|peer| peer.id != node.id);
        let has_received =
            |[first, last]: [&Metrics; 2]| last.sum(RECEIVED, &from) > first.sum(RECEIVED, &from);
        if peers().filter_map(|peer| peer.metrics).any(has_received) {
            return Some(true);
        }
        // etcd counts a frozen peer as active. But a member that has started responds to every heartbeat of a
        // leader.
        let leader = peers()
            .find(|peer| peer.is_leader())
            .filter(|_| !self.has_datastore() && !node.probes.is_empty());
        match leader {
            Some(leader) => leader.metrics.map(|_| false),
            None => peers().filter_map(|peer| peer.metrics).map(|[_, last]| is_active(last, node)).max(),
        }
    }

    /// Whether `node` does not answer, and nothing that its peers report suggests that it runs.
    fn is_down(&self, node: &MemberState) -> bool {
        let follows =
            |peer: &MemberState| peer.status.is_some_and(|both| both.iter().all(|at| at.leader == node.id));
        !node.answers() && self.is_connected(node) == Some(false) && !self.voters().any(follows)
    }

    /// The voting members. Only they notice that a leader is gone, because learners never campaign.
    fn voters(&self) -> impl Iterator<Item = &MemberState<'_>> {
        self.nodes.iter().filter(|node| !node.is_learner())
    }
}
