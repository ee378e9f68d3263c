//! Finds members whose v2 trees differ. The hashes of the corruption checks cover only v3 keys.
//!
//! Each member exports samples of its tree, each with the log index at which it was taken. Members that have
//! applied the same entries must have the same tree, so different samples of one log index prove a divergence.

use super::{
    super::{
        evidence::MemberState,
        metrics::Metrics,
        report::{Report, Severity::Critical},
    },
    Cluster,
};
use std::collections::BTreeMap;

/// A member's v2 index, and the hash of its tree.
type State = (u64, u64);

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    let mut by_log_index: BTreeMap<u64, BTreeMap<String, State>> = BTreeMap::new();
    for node in &cluster.nodes {
        for (log_index, state) in samples(node) {
            by_log_index.entry(log_index).or_default().insert(node.name(), state);
        }
    }
    let differ = |states: &BTreeMap<String, State>| states.values().min() != states.values().max();
    let Some((log_index, states)) = by_log_index.iter().rfind(|(_, states)| differ(states)) else { return };
    let finding = report.finding(
        Critical,
        "v2-mismatch",
        "Members hold different v2 data, so a conditional v2 write may succeed on only some of them.",
    );
    for (name, (index, hash)) in states {
        finding.evidence(format!("{name} has v2 index {index} and hash {hash} after log entry {log_index}"));
    }
    finding
        .note("Stop the clients that write. Read /v2/keys?recursive=true at each member, and choose the one whose values to")
        .note("keep: the majority can be the wrong one. Save each member's data:");
    for node in cluster.voters() {
        if let Some(url) = node.url {
            let arguments = format!("snapshot save {:x}-{:.0}.db", node.id, cluster.evidence.now_s);
            finding.step(cluster.command_at(url, arguments));
        }
    }
    finding.note("Then restore the chosen file on all members with oxetcd's etcdutl: see \"Restore a backup\" in docs/recovery.md.");
}

/// The member's samples in both scrapes, with their log indexes.
fn samples(node: &MemberState) -> Vec<(u64, State)> {
    let scrapes = node.metrics.into_iter().flatten();
    scrapes.flat_map(|metrics| ["latest", "periodic"].map(|kind| sample(metrics, kind))).flatten().collect()
}

fn sample(metrics: &Metrics, kind: &str) -> Option<(u64, State)> {
    let value = |name| metrics.sum(name, &format!("sample=\"{kind}\"")) as u64;
    let log_index = value("oxetcd_v2_sample_log_index");
    (log_index > 0).then(|| (log_index, (value("oxetcd_v2_sample_index"), value("oxetcd_v2_sample_hash"))))
}
