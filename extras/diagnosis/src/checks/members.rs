//! Checks of the membership: leaders, members that are down, stuck or behind, links, voters, learners,
//! versions and cluster ids.

use super::{
    super::{
        evidence::MemberState,
        release::Release,
        report::{
            Report,
            Severity::{Critical, Warning},
        },
    },
    Cluster, is_active, removal,
};
use oxetcd_leadership::is_standby;

/// Warns that a member started with `--force-new-cluster` tells the others that they were removed, and they
/// exit. Any member that does not answer may have been started that way.
const FORCED: &str = "Only if a missing member was started with --force-new-cluster: copy all data directories \
                      first, because the others exit when it reaches them.";

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    cluster_ids(cluster, report);
    for node in &cluster.nodes {
        mismatch(node, report);
        leader(cluster, node, report);
        down(cluster, node, report);
        progress(cluster, node, report);
    }
    // Only the metrics show that members vote at all.
    if cluster.nodes.iter().any(|node| node.metrics.is_some()) && !cluster.has_datastore() {
        voters(cluster, report);
        for node in cluster.voters() {
            links(cluster, node, report);
        }
    }
    learner_slots(cluster, report);
    versions(cluster, report);
}

fn cluster_ids(cluster: &Cluster, report: &mut Report) {
    let evidence = cluster.evidence;
    // An advertised URL such as localhost may reach another cluster from this machine although its member is
    // fine.
    let is_of_member_down = |url: &str| {
        cluster
            .nodes
            .iter()
            .any(|node| cluster.is_down(node) && node.probes.iter().any(|probe| probe.url == url))
    };
    let foreign = evidence.probes.iter().filter(|probe| evidence.is_foreign(probe));
    for probe in foreign.filter(|probe| probe.is_given || is_of_member_down(&probe.url)) {
        report
            .finding(Critical, "mixed-clusters", "Endpoints belong to different clusters, which share no data.")
            .evidence(format!("examined cluster {:x}", evidence.cluster_id().unwrap_or_default()))
            .evidence(probe.problem())
            .note("Give clients only the client URLs of one cluster. This lists those of the examined one:")
            .step(cluster.command("member list"))
            .note("If a member bootstrapped its own cluster by mistake, clients may have written to it. Save its snapshot, stop it,")
            .note("keep its data directory, and add it as a new member.");
    }
}

fn leader(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    if !node.is_leaderless() {
        return;
    }
    let others_serve = cluster.voters().any(|other| other.answers() && !other.is_leaderless());
    let summary = match others_serve {
        true => "Some members have no leader, and accept no writes. The others have one.",
        false => "Members have no leader, and accept no writes.",
    };
    let finding = report.finding(Critical, "no-leader", summary);
    finding.evidence(format!(
        "{} had no leader in both samples{}",
        node.name(),
        redirection(node).unwrap_or_default()
    ));
    if cluster.has_datastore() {
        finding
            .note("Restore their connections to the database and to each other. Their logs name the cause.");
    } else if others_serve {
        finding
            .note("Read the logs of these members, which name the peers that they cannot reach, and why.")
            .note("Restore the connections between the peer URLs, in both directions.")
            .note(FORCED);
    } else {
        finding
            .note("Start the stopped members with their data, and restore the connections between the peer URLs.")
            .note("Members that do not answer here may still serve others. Only if a majority is lost for good, and cannot")
            .note("return: stop all members, copy their data directories, compare those with etcdutl recover --dry-run, and")
            .note("start the one that it names once with --force-new-cluster. That can lose acknowledged writes.")
            .note("A member with a configuration file ignores flags: see \"After losing the quorum\" in docs/recovery.md.");
    }
}

fn down(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let Some(member) = node.listed.filter(|_| cluster.is_down(node)) else { return };
    let name = node.name();
    let peer_urls = member.peer_ur_ls.join(",");
    let finding = report.finding(Warning, "member-down", "Members are down.");
    removal::caution(cluster, finding);
    let start = match removal::may_be_former(cluster, node) {
        true => format!("Unless {name} predates the last restore, start it"),
        false => format!("Start {name}"),
    };
    if member.client_ur_ls.is_empty() {
        let role = if member.is_learner { "learner" } else { "voter" };
        finding
            .evidence(format!("{name} was added as a {role} at {peer_urls}, and has never started"))
            .note(format!(
                "{start} with --initial-cluster-state=existing. If it has run since it was added, it may"
            ))
            .note("have voted, so keep its data directory. Otherwise give it a new one.")
            .note("If it was started without that flag, the logs show a cluster ID mismatch. Then remove it,")
            .note("add it again, and start it with a new data directory.");
    } else {
        finding.evidence(format!("{name} ({:x}) does not answer, and no peer hears from it", node.id));
        finding
            .note(format!("Read the log of {name}, and look up its last error in docs/troubleshooting.md."));
        finding.note(format!(
            "{start}, or restart it if it hangs. If it runs, check that peers reach {peer_urls}."
        ));
        if !cluster.has_datastore() {
            finding.note(FORCED);
        }
    }
    for probe in &node.probes {
        finding.evidence(probe.problem());
    }
    if cluster.nodes.iter().any(MemberState::is_leader)
        || !cluster.nodes.iter().any(MemberState::is_leaderless)
    {
        finding.note(format!("Only if {name} is gone for good:"));
        removal::advise(cluster, node, finding);
        finding.note(format!(
            "Then add a member in place of {name}: see \"Replace a member\" in docs/operations.md."
        ));
    }
}

/// Reports voters that have no connection to each other. Such followers work only until their leader fails.
fn links(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let works = |node: &MemberState| node.metrics.is_some() && !node.is_leaderless();
    let Some(both) = node.metrics.filter(|_| works(node)) else { return };
    for peer in cluster.voters().filter(|peer| peer.id != node.id && works(peer)) {
        if !both.iter().any(|metrics| is_active(metrics, peer)) {
            report
                .finding(Warning, "broken-link", "Voters cannot reach each other, so an election may fail.")
                .evidence(format!("{} is not connected to {}", node.name(), peer.name()))
                .note("Read their logs, which name the error. Restore the connections between their peer URLs, in both directions.")
                .note(FORCED);
        }
    }
}

/// The highest commit index of the first samples.
fn committed(cluster: &Cluster) -> u64 {
    cluster.nodes.iter().filter_map(|node| Some(node.committed()?[0])).max().unwrap_or(0)
}

/// A suffix for a line of evidence, if the member reports that it is degraded and redirects its clients.
fn redirection(node: &MemberState) -> Option<&'static str> {
    (node.values("oxetcd_redirecting_clients") == Some([1.0; 2])).then_some("; it redirects its clients")
}

/// Returns the symptom if a member serves nothing, although it reports a leader and is not merely behind.
fn stuck(cluster: &Cluster, node: &MemberState) -> Option<&'static str> {
    let [before, applied] = node.applied().filter(|_| !node.is_leaderless())?;
    let is_pending = node.values("etcd_server_proposals_pending").is_some_and(|both| !both.contains(&0.0));
    // The raft loop also waits while a snapshot is installed.
    let stall = redirection(node).filter(|_| !is_receiving_snapshot(node)).map(|_| "has a stalled raft loop");
    if applied < committed(cluster) {
        stall
    } else if node.is_read_stuck {
        Some("served no linearizable read in either sample")
    } else {
        (is_pending && applied == before)
            .then_some("has pending writes in both samples, and applied nothing")
            .or(stall)
    }
}

/// Reports a lagging member: at the last sample, it has not applied the commit index of the first. This test
/// works at any write rate.
fn progress(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let Some([before, applied]) = node.applied().filter(|_| !node.is_leaderless()) else { return };
    let committed = committed(cluster);
    let name = node.name();
    if let Some(evidence) = stuck(cluster, node) {
        report
            .finding(Critical, "member-stuck", "Members report a leader, but their requests do not complete.")
            .evidence(format!("{name} {evidence}{}", redirection(node).unwrap_or_default()))
            .note("Look for a disk or database that hangs, and check that each peer URL can be reached from every member.")
            .note("If those work, restart these members one at a time, with their data. Without a quorum, a restarted member")
            .note("no longer serves even serializable reads, so save a snapshot first.");
    } else if applied >= committed {
        learner(cluster, node, report);
    } else if !(node.is_plain_learner() && (applied > before || is_receiving_snapshot(node))) {
        let missing = committed - applied;
        let window_s = cluster.evidence.window_s;
        let finding = report.finding(
            Warning,
            "member-behind",
            "Members are behind, and serve stale serializable reads and watches.",
        );
        finding.evidence(format!(
            "{name} lacks {missing} of the entries committed {window_s} s before, and applied {} since",
            applied.saturating_sub(before)
        ));
        finding.note("Wait for a member that is catching up. Otherwise check its disk, CPU and network.");
        finding.note(if cluster.has_datastore() {
            "If all members are behind, the database cannot store their records, and a restart does not help. \
             Check its locks, its load and the leader's log."
        } else {
            "Restart it only if the others are a quorum without it: it may still store and confirm their writes."
        });
    }
}

fn is_receiving_snapshot(node: &MemberState) -> bool {
    ["etcd_network_snapshot_receive_inflights_total", "etcd_server_snapshot_apply_in_progress_total"]
        .iter()
        .any(|name| node.metrics.iter().flatten().any(|metrics| metrics.sum(name, "") > 0.0))
}

/// Whether the member is a learner, and is not meant to stay one.
fn awaits_promotion(node: &MemberState) -> bool {
    node.is_plain_learner() && !is_standby(&node.name())
}

/// Reports replicas that leave no room for the learner that would replace a failed voter.
fn learner_slots(cluster: &Cluster, report: &mut Report) {
    let limits = cluster.nodes.iter().filter_map(|node| node.value("oxetcd_max_learners"));
    let Some(limit) = limits.min_by(f64::total_cmp) else { return };
    let permanent: Vec<_> =
        cluster.nodes.iter().filter(|node| node.is_learner() && !awaits_promotion(node)).collect();
    if permanent.len() < limit as usize || !permanent.iter().any(|node| node.is_replica()) {
        return;
    }
    let names: Vec<_> = permanent.iter().map(|node| node.name()).collect();
    report
        .finding(Warning, "no-learner-slot", "A failed voter could not be replaced through a learner.")
        .evidence(format!("--max-learners is {limit}, and these members stay learners: {}", names.join(", ")))
        .note(format!("Set --max-learners to {} on all members.", names.len() + 1))
        .note("For that, restart the members one at a time, while all voters are healthy.");
}

/// Reports a learner that caught up long ago, and was never promoted.
fn learner(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let is_forgotten = |uptime_s: &f64| awaits_promotion(node) && *uptime_s >= cluster.limits.learner_age_s;
    let Some(uptime_s) = cluster.uptime_s(node).filter(is_forgotten) else { return };
    let promotion = cluster.command(format_args!("member promote {:x}", node.id));
    let finding = report.finding(Warning, "forgotten-learner", "Learners have caught up, but do not vote.");
    finding.evidence(format!("{} has caught up, and has run for {uptime_s:.0} s", node.name()));
    let voters = cluster.voters().count();
    finding.note("A learner that is meant to stay one, as at a second site, needs --replica or a name such as standby1.");
    if voters > 0 && voters.is_multiple_of(2) {
        finding.note("Otherwise promote it:").note(promotion);
    } else {
        let name = node.name();
        finding
            .note(format!("Promote {name} if you then add or remove another voter, or else remove it:"))
            .note(promotion);
        removal::advise(cluster, node, finding);
    }
}

/// Whether the member is known not to help a quorum.
pub(super) fn is_lost(cluster: &Cluster, node: &MemberState) -> bool {
    cluster.is_down(node) || node.is_leaderless() || stuck(cluster, node).is_some()
}

fn mismatch(node: &MemberState, report: &mut Report) {
    if node.values("oxetcd_membership_mismatch") == Some([1.0; 2]) {
        report
            .finding(Critical, "membership-mismatch", "The voters in some members' raft configuration differ from their member list.")
            .evidence(format!("{} reports it, and has logged both sets", node.name()))
            .note("Change no membership yet, whatever other findings advise. Save a snapshot at each member, compare their")
            .note("hashes with etcdctl doctor --move, and follow \"A membership mismatch\" in docs/moving.md.");
    }
}

fn voters(cluster: &Cluster, report: &mut Report) {
    let Some([_, list]) = cluster.evidence.lists() else { return };
    let count = list.iter().filter(|member| !member.is_learner).count();
    let lost: Vec<_> =
        cluster.voters().filter(|node| is_lost(cluster, node)).map(MemberState::name).collect();
    let quorum = count / 2 + 1;
    if !lost.is_empty() && count - lost.len() == quorum {
        let finding = report
            .finding(Critical, "fragile-quorum", "One more failure stops the cluster.")
            .evidence(format!("{quorum} of {count} voters work, and a quorum needs {quorum}"))
            .note(format!("Bring back or replace {} before you restart any other member.", lost.join(", ")));
        if cluster.voters().any(|node| removal::may_be_former(cluster, node)) {
            finding.note("A member from before a restore does not count. Read the caution under member-down before you remove any.");
        }
    }
    let spare =
        cluster.voters().min_by_key(|node| (!is_lost(cluster, node), node.answers(), node.is_leader()));
    // Without a quorum, no member can be added or removed.
    let has_quorum = count - lost.len() >= quorum;
    let Some(spare) = spare.filter(|_| count % 2 == 0 && has_quorum) else { return };
    let finding = report
        .finding(
            Warning,
            "even-voters",
            "An even number of voters tolerates no more failures than one fewer.",
        )
        .evidence(format!("{count} voters, of which a quorum needs {quorum}"));
    // A member is being added or replaced, so removing a voter would be a step back.
    if let Some(learner) = cluster.nodes.iter().find(|node| awaits_promotion(node)) {
        finding
            .note("Promote the learner once it has caught up. With --autopilot, wait for that, or read the leader's log.")
            .note(cluster.command(format_args!("member promote {:x}", learner.id)));
    } else {
        finding
            .note("Add a learner, start it, and promote it. With --autopilot, only start it.")
            .note(cluster.command("member add NAME --learner --peer-urls=URL"))
            .note(format!("Or remove a voter, such as {}:", spare.name()));
        removal::advise(cluster, spare, finding);
    }
}

fn versions(cluster: &Cluster, report: &mut Report) {
    let versions: Vec<_> = cluster.nodes.iter().filter_map(|node| Some((node, node.version()?))).collect();
    if versions.iter().all(|(_, version)| *version == versions[0].1) {
        return;
    }
    let finding = report.finding(Warning, "mixed-versions", "Members run different versions.");
    finding
        .note("Save a snapshot, and finish the upgrade: restart one member at a time with the target version, while all others work.")
        .note(match cluster.version().filter(|version| *version >= Release::OLDEST) {
Some(version) => format!("The cluster version is {version}, so members can roll back to etcd {version} in the same way."),
None => "Members can roll back in the same way to the cluster version, which /version shows.".to_owned(),
});
    for (node, version) in versions {
        let program = if node.engine().is_some() { "oxetcd" } else { "etcd" };
        finding.evidence(format!("{} runs {program} {version}", node.name()));
    }
}
