//! The checks of `--move`: whether the members' releases, lists and data allow a migration to oxetcd.

use super::{
    super::{
        evidence::{MemberState, ReadError, Sample, Survey},
        release::Release,
        report::{
            Report,
            Severity::{self, Critical, Unknown, Warning},
        },
    },
    Cluster, permissions,
};

/// Checks that have no bearing on a migration, unless they are critical.
const IRRELEVANT: [&str; 13] = [
    "archive-ahead",
    "autopilot-blocked",
    "certificate",
    "even-voters",
    "forgotten-learner",
    "frequent-elections",
    "mixed-versions",
    "never-compacted",
    "no-learner-slot",
    "slow-disk",
    "slow-peer",
    "slow-watchers",
    "stale-archive",
];

/// Adds the findings of `--move`, and drops the other findings that do not concern a migration.
pub(super) fn check(cluster: &Cluster, survey: &Survey, report: &mut Report) {
    report.findings.0.retain(|found| found.severity == Critical || !IRRELEVANT.contains(&found.check));
    releases(cluster, survey, report);
    // Without any list, `unknown` has a finding already.
    if cluster.evidence.lists().is_some() {
        member_lists(cluster, report);
    }
    hashes(cluster, survey, report);
    permissions::check(cluster, survey, report);
}

fn releases(cluster: &Cluster, survey: &Survey, report: &mut Report) {
    for node in &cluster.nodes {
        match node.release() {
            Some(release) if release >= Release::OLDEST => continue,
            Some(release) => report
                .finding(Critical, "move-refused", "oxetcd cannot share a cluster with etcd 3.4 or older.")
                .evidence(format!("{} runs etcd {release}", node.name()))
                .note("Upgrade all members to etcd 3.5, and let each write a raft snapshot: see docs/moving.md."),
            None => report
                .finding(Unknown, "version", "The releases of members are unknown.")
                .evidence(format!("{} reports none", node.name()))
                .note("Check with etcd --version that they run 3.5 or later."),
        };
    }
    match cluster.version() {
        Some(version) if version > Release::NEWEST => {
            report
                .finding(Critical, "move-refused", "The cluster version is newer than oxetcd supports.")
                .evidence(format!("the cluster version is {version}"))
                .note("Downgrade one minor version at a time, and wait until all members show that storage version:")
                .note(cluster.command(format_args!("downgrade enable {}", Release::NEWEST)));
        }
        Some(version) if version >= Release::OLDEST => {}
        None if survey.pages.iter().all(Option::is_none) => {
            report
                .finding(Unknown, "version", "The cluster version is unknown.")
                .evidence("no member serves /version")
                .note("If members serve HTTP elsewhere, add their --listen-client-http-urls to --endpoints.");
        }
        version => {
            report
                .finding(
                    Warning,
                    "cluster-version",
                    "The cluster version has not settled, so a migration now may prevent a rollback.",
                )
                .evidence(format!(
                    "it is {}",
                    version.map_or("not decided".to_owned(), |version| version.to_string())
                ))
                .note("etcd sets it within seconds once all listed members run 3.5 or later. Wait for that.");
        }
    }
}

/// The ids, roles and peer URLs that a sample lists, as text.
fn listed(sample: &Sample) -> Option<String> {
    let mut members = Vec::new();
    for member in sample.members.as_ref().ok()? {
        let mut urls = member.peer_ur_ls.clone();
        urls.sort();
        let role = if member.is_learner { "learner" } else { "voter" };
        members.push(format!("{role} {:x} at {}", member.id, urls.join(",")));
    }
    members.sort();
    Some(members.join("; "))
}

/// The member's own list, if it was the same in both samples.
fn steady_list(node: &MemberState) -> Option<String> {
    let probe = node.probes.iter().find(|probe| Some(probe.url.as_str()) == node.url)?;
    listed(&probe.first).filter(|first| Some(first) == listed(&probe.last).as_ref())
}

fn member_lists(cluster: &Cluster, report: &mut Report) {
    let mut lists = Vec::new();
    for node in cluster.voters() {
        if let Some(list) = steady_list(node) {
            lists.push((node, list));
        } else {
            report
                .finding(Unknown, "member-list", "Not all member lists were compared.")
                .evidence(format!(
                    "the member list of {} could not be read, or has just changed",
                    node.name()
                ))
                .note("Run this again when all members answer.");
        }
    }
    if lists.iter().all(|(_, list)| *list == lists[0].1) {
        return;
    }
    for (node, list) in lists {
        report
            .finding(Critical, "member-lists-differ", "Members disagree on the membership.")
            .evidence(format!("{} lists {list}", node.name()))
            .note("Under etcd 3.6, members from before a restore can return, and their removal can crash the cluster.")
            .note("Follow \"If the first member refuses\" in docs/moving.md.");
    }
}

fn hashes(cluster: &Cluster, survey: &Survey, report: &mut Report) {
    let span = survey.hashes.iter().flatten().next().map(|first| first.span);
    let mut compared = Vec::new();
    for learner in cluster.nodes.iter().filter(|node| node.is_plain_learner()) {
        report
            .finding(Severity::Ok, "hashes", "Learners do not serve hashes, so their data were not compared.")
            .evidence(learner.name())
            .note("oxetcd compares a learner with the voters when it starts.");
    }
    for (node, hash) in cluster.nodes.iter().zip(&survey.hashes).filter(|(node, _)| !node.is_plain_learner())
    {
        let problem = match hash {
            Ok(hash) if Some(hash.span) == span => {
                compared.push((node, hash));
                continue;
            }
            Ok(hash) => {
                format!("it has other revisions than the first member, {} to {}", hash.span.0, hash.span.1)
            }
            Err(why) => why.to_string(),
        };
        let remedy = match hash {
            Err(ReadError::NeedsScan) => {
                "Run this again after the next compaction, or with --scan at a time when members may stall. Early releases of 3.5 always need --scan."
            }
            _ => {
                "Run this again when all voters are healthy and no compaction runs. If authentication is enabled, you need the role root."
            }
        };
        report
            .finding(Unknown, "hashes", "The data of some members were not compared.")
            .evidence(format!("{}: {problem}", node.name()))
            .note(remedy);
    }
    if compared.iter().all(|(_, hash)| *hash == compared[0].1) {
        if let [(_, hash), _, ..] = compared[..]
            && hash.is_kept
        {
            report
                .finding(
                    Severity::Ok,
                    "hashes",
                    "Voters were compared by the hash of a compaction, without a scan.",
                )
                .evidence(format!("they agree up to revision {}", hash.span.1))
                .note("--scan also compares the later revisions, but etcd stalls meanwhile.");
        }
        return;
    }
    for (node, hash) in compared {
        report
            .finding(Critical, "hash-mismatch", "Members hold different data. oxetcd would refuse to start, or stop all writes.")
            .evidence(format!("{} has hash {} at revision {}", node.name(), hash.value, hash.span.1))
            .note("Save a snapshot of each side: the majority can be the wrong one. Then replace the members of the other")
            .note("side before you migrate any: see \"Replace a member\" in docs/operations.md.");
    }
}
