//! Checks of speed: syncs, round trips between peers, elections and watchers.

use super::{
    super::{
        evidence::MemberState,
        metrics::Histogram,
        report::{
            Report,
            Severity::{self, Unknown, Warning},
        },
    },
    Cluster,
};

const SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds";
const ROUND_TRIPS: &str = "etcd_network_peer_round_trip_time_seconds";
const ELECTIONS: &str = "etcd_server_leader_changes_seen_total";
const SLOW_WATCHERS: &str = "etcd_debugging_mvcc_slow_watcher_total";
pub(super) const METRICS: &[&str] = &["etcd_disk_wal_fsync_duration_seconds_count", ELECTIONS, SLOW_WATCHERS];

/// Latency limits, as median and 99th percentile. 64 ms is the highest histogram bound below the 100 ms at
/// which autopilot transfers leadership. The limit for peers is from etcd's alert rules.
const SYNC_LIMITS_S: [f64; 2] = [0.064, 0.5];
const ROUND_TRIP_LIMITS_S: [f64; 2] = [0.15, 0.15];
/// A total counts as recent in a process that is younger than this.
const RECENT_S: f64 = 900.0;
/// The most elections in [`RECENT_S`].
const ELECTIONS_MAX: f64 = 3.0;
/// Fewer observations since startup say nothing about the usual latency.
const USUAL_COUNT_MIN: f64 = 6.0;

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    for (at, node) in cluster.nodes.iter().enumerate() {
        disk(cluster, node, report);
        for peer in &cluster.nodes[at + 1..] {
            link(cluster, [node, peer], report);
        }
        elections(cluster, node, report);
        if let Some([_, slow]) = node.values(SLOW_WATCHERS).filter(|both| both.iter().all(|slow| *slow > 0.0))
        {
            let finding = report
                .finding(Warning, "slow-watchers", "Watchers do not keep up, and fail at a compaction.")
                .evidence(format!("{} had slow watchers in both samples, last {slow}", node.name()))
                .note("Restart or repair the clients that do not read their events, or make them watch fewer keys.");
            super::sharing::name_slow_watchers(cluster, node, finding);
        }
    }
}

/// Returns a severity and the evidence if a latency is too high; a single outlier does not count. Without
/// observations between the samples, the histogram since startup is judged instead. For an old process that
/// gives `Unknown`, because the problem may be over.
fn latency(
    cluster: &Cluster,
    node: &MemberState,
    [first, last]: [Histogram; 2],
    [median_limit_s, tail_limit_s]: [f64; 2],
) -> Option<(Severity, String)> {
    let recent = last.since(&first);
    let is_mostly_slow = |times: &Histogram| times.count_from(median_limit_s) > times.count() / 2.0;
    let is_usual = last.count() >= USUAL_COUNT_MIN && is_mostly_slow(&last);
    if recent.count() > 0.0 {
        let slow_s = recent.quantile(0.99);
        let is_slow = is_mostly_slow(&recent) && (is_usual || recent.count_from(median_limit_s) >= 3.0)
            || slow_s > tail_limit_s && recent.count_from(tail_limit_s) >= 2.0;
        return is_slow
            .then(|| (Warning, format!("up to {slow_s:.2} s (99th percentile of {})", recent.count())));
    }
    let severity =
        if cluster.uptime_s(node).is_some_and(|uptime_s| uptime_s < RECENT_S) { Warning } else { Unknown };
    is_usual.then(|| {
        (severity, format!("{:.2} s (median since startup; none since the first sample)", last.quantile(0.5)))
    })
}

fn sync_latency(cluster: &Cluster, node: &MemberState) -> Option<(Severity, String)> {
    latency(cluster, node, node.metrics?.map(|metrics| metrics.histogram(SYNCS, "")), SYNC_LIMITS_S)
}

fn disk(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let Some((severity, took)) = sync_latency(cluster, node) else { return };
    let finding = report.finding(severity, "slow-disk", "WAL syncs (fsync) are slow, which delays writes.");
    finding.evidence(format!("syncs of {} take {took}", node.name()));
    if severity == Unknown {
        finding.note("Repeat this while clients write.");
    } else if cluster.has_datastore() {
        finding.note(
            "These are commits of the database. Check its disk, its load and its synchronous standbys.",
        );
    } else {
        let is_fast = |peer: &&MemberState| {
            let is_voting = peer.metrics.is_some() && !peer.is_learner() && !peer.is_leaderless();
            is_voting && sync_latency(cluster, peer).is_none()
        };
        let successor = cluster.nodes.iter().filter(is_fast).max_by_key(|peer| peer.applied());
        if let (Some(url), Some(successor), true) = (node.url, successor, node.is_leader()) {
            finding
                .note(format!("Transfer leadership to {}, whose disk is not slow:", successor.name()))
                .step(cluster.command_at(url, format_args!("move-leader {:x}", successor.id)));
        }
        finding.note(format!(
            "Move the data directory of {} to a faster disk, or move other load off its disk.",
            node.name()
        ));
    }
}

/// Judges both directions together, because members measure seldom: ours every 4 s, etcd every 30 s.
fn link(cluster: &Cluster, [one, other]: [&MemberState; 2], report: &mut Report) {
    let (Some(there), Some(back)) = (one.metrics, other.metrics) else { return };
    let to = |node: &MemberState| format!("To=\"{:x}\"", node.id);
    let both = [0, 1].map(|at| {
        there[at].histogram(ROUND_TRIPS, &to(other)).plus(&back[at].histogram(ROUND_TRIPS, &to(one)))
    });
    let older = if cluster.uptime_s(one) > cluster.uptime_s(other) { one } else { other };
    let Some((severity, took)) = latency(cluster, older, both, ROUND_TRIP_LIMITS_S) else { return };
    report
        .finding(severity, "slow-peer", "Round trips between members are slow, which delays writes.")
        .evidence(format!("round trips between {} and {} take {took}", one.name(), other.name()))
        .note(match severity {
            Unknown => "Repeat this with --sample-time=35s, which includes a measurement of every member.",
            _ => "Check the network between these members and their CPU load, or move them closer together.",
        });
}

fn elections(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let Some([first, last]) = node.values(ELECTIONS) else { return };
    let recent = last - first;
    let window_s = cluster.evidence.window_s;
    // Every member counts its first leader.
    let total = last - 1.0;
    let is_frequent = |uptime_s: &f64| {
        total > ELECTIONS_MAX * (uptime_s / RECENT_S).max(1.0) && (*uptime_s < RECENT_S || recent > 0.0)
    };
    let evidence = match cluster.uptime_s(node).filter(is_frequent) {
        Some(uptime_s) => format!("{total} in the {uptime_s:.0} s since its startup"),
        None if recent.min(total) >= 2.0 && recent > ELECTIONS_MAX * window_s / RECENT_S => {
            format!("{recent} in {window_s} s")
        }
        None => return,
    };
    report
        .finding(Warning, "frequent-elections", "The leader changes often, and writes wait each time.")
        .evidence(format!("leader changes seen by {}: {evidence}", node.name()))
        .note("Look for slow disks, a slow network and CPU starvation. If those must stay, restart one member at a time")
        .note("with twice the --heartbeat-interval and --election-timeout (by default 100 and 1000).");
}
