//! Reports whether a rollback to etcd is possible, and to which release. This finding is never a warning.

use super::{
    super::{
        release::Release,
        report::{Report, Severity},
    },
    Cluster,
};

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    // Only oxetcd has this metric.
    let written = cluster.nodes.iter().filter_map(|node| node.value("oxetcd_v2_written")).reduce(f64::max);
    let version = cluster.version().filter(|version| *version >= Release::OLDEST);
    let Some((written, version)) = written.zip(version).filter(|_| !cluster.has_datastore()) else { return };
    let has_v2 = written > 0.0;
    let has_migrated = version < Release::NEWEST || cluster.nodes.iter().any(|node| node.is_official());
    if !has_v2 && !has_migrated && cluster.evidence.survey.is_none() {
        return;
    }
    let is_impossible = has_v2 && version > Release::OLDEST;
    let oversized: Vec<_> = cluster.nodes.iter().filter_map(super::space::file_beyond_quota).collect();
    let summary = match (is_impossible, oversized.is_empty()) {
        (true, _) => "A rollback to etcd is not possible on these data directories.",
        (false, false) => "A rollback to etcd would stop all writes until the members are defragmented.",
        (false, true) => "A rollback to etcd is possible.",
    };
    let finding = report.finding(Severity::Ok, "way-back", summary);
    finding.evidence(format!("the cluster version is {version}, which excludes older releases"));
    if has_v2 {
        finding.evidence("a client has written through the v2 API, and etcd 3.6 and later crash on a log that still holds such an entry");
    }
    if is_impossible {
        finding.note("To return to etcd, copy the v2 keys with etcdutl migrate-v2, save a snapshot, and restore it with the official etcdutl.");
        return;
    }
    for text in &oversized {
        finding.evidence(text);
    }
    if !oversized.is_empty() {
        finding
            .note("etcd counts the file's free space against the quota. Run etcdctl defrag --cluster first.");
    }
    finding.note(format!(
        "To roll back, stop one member at a time cleanly, and start etcd {version} on its data."
    ));
}
