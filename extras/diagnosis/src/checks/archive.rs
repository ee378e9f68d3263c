//! Checks that the archive has the cluster's changes, and that the cluster has the archive's.

use super::{
    super::report::{Report, Severity::Warning},
    Cluster,
    space::{KEYS, REVISION},
};
use oxetcd_gotext::words::counted;

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    stale(cluster, report);
    ahead(cluster, report);
}

fn stale(cluster: &Cluster, report: &mut Report) {
    for node in &cluster.nodes {
        let age_s = node.value("oxetcd_archive_age_seconds");
        if let Some(age_s) = age_s.filter(|age_s| *age_s > cluster.limits.archive_age_s) {
            report
                .finding(Warning, "stale-archive", "Recent changes cannot be restored from the archive.")
                .evidence(format!("{} has changes of {age_s:.0} s ago that it has not seen in the archive", node.name()))
                .note("Repair the store of --archive-url or the access to it. The log of the member names the error.")
                .note("Until then, keep a snapshot:")
                .step(cluster.snapshot());
        }
    }
}

/// Reports an archive with revisions that the cluster has not reached, which can only be of another history.
///
/// Only a leader that serves reads is judged, because any other member may merely lag. The archive's revision
/// is the lower of both samples and the cluster's is the later, so that writes in between cannot put the
/// archive ahead.
fn ahead(cluster: &Cluster, report: &mut Report) {
    let Some(leader) = cluster.nodes.iter().find(|node| node.is_leader() && !node.is_read_stuck) else {
        return;
    };
    let Some([first, last]) = leader.values("oxetcd_archive_highest_revision") else { return };
    let archived = first.min(last);
    let revision = cluster.nodes.iter().filter_map(|node| node.value(REVISION)).reduce(f64::max);
    let Some(revision) = revision.filter(|revision| *revision < archived) else { return };
    let finding = report.finding(
        Warning,
        "archive-ahead",
        "The archive has later revisions than the cluster, which may have lost its data.",
    );
    finding.evidence(format!("the cluster is at revision {revision}, and the archive reaches {archived}"));
    if let Some(keys) = leader.value(KEYS) {
        finding.evidence(format!("{} has {}", leader.name(), counted(keys as u64, "key")));
    }
    finding
        .note("The cluster has started empty or from an older backup, or shares its --archive-url with another.")
        .note("List the histories at that URL:")
        .note("etcdutl archive list URL")
        .note("If data is missing, stop the clients, and restore the earlier history with etcdutl archive restore --history.")
        .note("If all is as intended, give the cluster a new --archive-url, or delete that history as docs/recovery.md says.");
}
