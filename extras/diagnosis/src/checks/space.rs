//! Checks of the stored data: alarms, corruption checks, the quota and compaction.

use super::{
    super::{
        evidence::MemberState,
        report::{
            Finding, Report,
            Severity::{Critical, Warning},
        },
    },
    Cluster, removal, sharing,
};
use oxetcd_gotext::words::{counted, human_bytes};
use std::collections::BTreeSet;

pub(super) const QUOTA: &str = "etcd_server_quota_backend_bytes";
const SIZE: &str = "etcd_mvcc_db_total_size_in_bytes";
const SIZE_IN_USE: &str = "etcd_mvcc_db_total_size_in_use_in_bytes";
pub(super) const REVISION: &str = "etcd_debugging_mvcc_current_revision";
const COMPACTED: &str = "etcd_debugging_mvcc_compact_revision";
pub(super) const KEYS: &str = "etcd_debugging_mvcc_keys_total";
pub(super) const METRICS: &[&str] = &[QUOTA, SIZE, SIZE_IN_USE, REVISION, COMPACTED, KEYS];
/// Not among [`METRICS`], because etcd lacks it.
const CHECK_ABANDONED: &str = "oxetcd_corruption_check_abandoned";

const NEARLY_FULL: f64 = 0.9;
/// This many more revisions than keys need a compaction, however small they are.
const HISTORY_REVISIONS: f64 = 100_000.0;
const LONG_TIMEOUT: &str = "--command-timeout=10m";

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    let statuses = cluster.nodes.iter().filter_map(|node| Some((node.is_leaderless(), node.status?[1])));
    let newest = statuses.max_by_key(|(is_leaderless, status)| (!is_leaderless, status.raft_applied_index));
    let alarms: BTreeSet<_> =
        newest.iter().flat_map(|(_, status)| &status.errors).filter_map(|e| alarm(e)).collect();
    let (full, others): (Vec<_>, Vec<_>) = alarms.into_iter().partition(|(_, kind)| *kind == "NOSPACE");
    for (id, kind) in &others {
        corrupt(cluster, *id, kind, report);
    }
    let is_compacting = quota(cluster, &full, others.is_empty(), report);
    history(cluster, is_compacting || !others.is_empty() || sharing::is_run_by_tenant(cluster), report);
    abandoned_check(cluster, report);
}

/// Parses an error of a status such as `memberID:7 alarm:NOSPACE`. An id of 0 is omitted.
fn alarm(error: &str) -> Option<(u64, &str)> {
    let field = |name| error.split_whitespace().find_map(|word| word.strip_prefix(name));
    Some((field("memberID:").and_then(|id| id.parse().ok()).unwrap_or(0), field("alarm:")?))
}

fn alarm_text(cluster: &Cluster, id: u64, kind: &str) -> String {
    let node = cluster.nodes.iter().find(|node| node.id == id);
    format!("alarm {kind} for {}", node.map_or_else(|| format!("member {id:x}"), MemberState::name))
}

fn corrupt(cluster: &Cluster, id: u64, kind: &str, report: &mut Report) {
    let finding =
        report.finding(Critical, "alarm-corrupt", "Members hold different data, and refuse writes.");
    // Some releases of etcd raise the alarm for the wrong member.
    finding
        .evidence(alarm_text(cluster, id, kind))
        .note("Find the member whose hash differs from the majority:")
        .step(cluster.command("endpoint hashkv --cluster"))
        .note("The majority can be the wrong side, as after a restore. Save a snapshot of each side before you remove any.");
    if let Some(node) = cluster.nodes.iter().find(|node| node.id == id) {
        finding.note(format!("If that is {}:", node.name()));
        removal::advise(cluster, node, finding);
    }
    finding
        .note("Once it is removed, clear the alarm. Keep its data directory, and add it again with an empty one.")
        .note(cluster.command_without(id, "alarm disarm"));
}

fn abandoned_check(cluster: &Cluster, report: &mut Report) {
    for node in cluster.nodes.iter().filter(|node| node.value(CHECK_ABANDONED) > Some(0.0)) {
        report
            .finding(Warning, "corruption-check-abandoned", "A corruption check did not finish, so damage may go unnoticed.")
            .evidence(format!("{} gave up a check that held back a compaction", node.name()))
            .note("Pause compactions, and compare the hashes. Under writes, add --rev with the current revision:")
            .step(cluster.command("endpoint hashkv --cluster --command-timeout=2h"))
            .note("So that the next check finishes, compact less often, shrink the store, or use faster disks.");
    }
}

/// The bytes that count against a member's quota, and the quota. etcd counts free pages too.
fn usage(node: &MemberState) -> Option<(f64, f64)> {
    let used = node.value(if node.is_official() { SIZE } else { SIZE_IN_USE })?;
    Some((used, node.value(QUOTA).filter(|quota| *quota > 0.0)?))
}

/// Describes the file of a member of ours if it would nearly fill etcd's quota, or exceed it.
pub(super) fn file_beyond_quota(node: &MemberState) -> Option<String> {
    let (_, quota) = usage(node).filter(|_| !node.is_official())?;
    let size = node.value(SIZE).filter(|size| size / quota > NEARLY_FULL)?;
    Some(format!(
        "{} has a file of {} and a quota of {}",
        node.name(),
        human_bytes(size as u64),
        human_bytes(quota as u64)
    ))
}

fn usage_text(node: &MemberState) -> Option<String> {
    let (used, quota) = usage(node)?;
    Some(format!(
        "{} uses {} of its quota of {}",
        node.name(),
        human_bytes(used as u64),
        human_bytes(quota as u64)
    ))
}

/// Reports a nearly used or exceeded quota, and returns whether the remedy compacts. `is_intact` is false if
/// an alarm other than `NOSPACE` is active.
fn quota(cluster: &Cluster, alarms: &[(u64, &str)], is_intact: bool, report: &mut Report) -> bool {
    let is_full = |node: &MemberState| usage(node).is_some_and(|(used, quota)| used / quota > NEARLY_FULL);
    let mut full: Vec<_> = cluster.nodes.iter().filter(|node| !alarms.is_empty() || is_full(node)).collect();
    let finding = match (alarms, &full[..]) {
        ([], []) => return false,
        ([], _) => report.finding(Critical, "quota", "The quota is nearly used up. Beyond it, writes fail."),
        _ => {
            report.finding(Critical, "alarm-nospace", "The quota was exceeded, and the cluster refuses puts.")
        }
    };
    for (id, kind) in alarms {
        finding.evidence(alarm_text(cluster, *id, kind));
    }
    for text in full.iter().filter_map(|node| usage_text(node)) {
        finding.evidence(text);
    }
    if !is_intact {
        // A compaction discards the history that shows which member is right, and `alarm disarm` clears every
        // alarm.
        finding.note("Resolve alarm-corrupt first, and then run this again.");
        return false;
    }
    if sharing::is_run_by_tenant(cluster) {
        finding.note("Delete the keys that you do not need. Only root can then free their space, so run doctor as root.");
        return false;
    }
    sharing::name_consumers(cluster, finding);
    let revision = revision_to_compact(cluster, &full);
    if revision.is_none() && full.iter().any(|node| is_full_of_records(node)) {
        advise_on_current_keys(cluster, !alarms.is_empty(), finding);
        sharing::advise_limits(cluster, finding);
        return false;
    }
    if let Some(revision) = revision {
        finding
            .note("Save the history, and discard it. Current values stay, but reads and watches of older revisions then fail.")
            .step(compaction(cluster, revision));
    }
    // etcd serves nothing while it defragments, so the leader goes last.
    full.sort_by_key(|node| node.is_leader());
    for node in &full {
        let Some((url, reason)) = node.url.zip(reason_to_defragment(node)) else { continue };
        if !node.is_plain_learner() {
            finding.note(reason).step(cluster.command_at(url, format_args!("defrag {LONG_TIMEOUT}")));
        } else if node.engine().is_none() {
            // Learners refuse the request. Ours need no stop: they defragment themselves if a compaction
            // leaves them full.
            finding.note(format!(
                "Stop the learner {}, and run etcdutl defrag on its data directory.",
                node.name()
            ));
        }
    }
    if !alarms.is_empty() {
        finding.step(cluster.command("alarm disarm"));
    }
    finding.note("If that frees too little, delete keys and run doctor again, or raise --quota-backend-bytes on every member.");
    sharing::advise_limits(cluster, finding);
    revision.is_some()
}

/// How a new quota or retention takes effect.
const RELOAD: &str = "Reload oxetcd members that have a configuration file (systemctl reload etcd). Restart others one at a time.";

/// Whether the member would be nearly full even after a defragmentation. RocksDB counts removed records until
/// then.
fn is_full_of_records(node: &MemberState) -> bool {
    let share = node.value(SIZE_IN_USE).zip(usage(node)).map(|(used, (_, quota))| used / quota);
    share > Some(NEARLY_FULL) && node.engine().as_deref() != Some("rocksdb")
}

/// The remedy for a full store that has no history left. Clearing the alarm alone would only raise it again.
fn advise_on_current_keys(cluster: &Cluster, has_alarm: bool, finding: &mut Finding) {
    finding
        .note("The history is compacted already, so current keys fill the store. Raise --quota-backend-bytes on every member.")
        .note(RELOAD)
        .note("Or delete keys, and run doctor again to have their space freed. This shows the largest prefixes:")
        .note(cluster.command("top --once"));
    if has_alarm {
        finding.note("Once there is room, clear the alarm:").note(cluster.command("alarm disarm"));
    }
}

/// The comment on a defragmentation, if a compaction alone may leave the member's quota used up. On the other
/// engines, the quota ignores free pages.
fn reason_to_defragment(node: &MemberState) -> Option<&'static str> {
    match node.engine().as_deref() {
        None => Some(
            "Shrink the files, one at a time. A member serves nothing meanwhile, and needs disk space for a copy.",
        ),
        Some("rocksdb") => Some(
            "On RocksDB, removed records can count until the files are rewritten. That needs disk space for a copy.",
        ),
        Some(_) => None,
    }
}

/// The history may be the only copy of keys that were deleted by mistake, so it is discarded only once it is
/// saved. A second paste must not replace that file by a snapshot without the history, nor may another
/// remedy.
fn compaction(cluster: &Cluster, revision: i64) -> String {
    let compaction = cluster.command(format_args!("compaction {revision} --physical {LONG_TIMEOUT}"));
    let file = format!("history-{:.0}.db", cluster.evidence.now_s);
    let snapshot = cluster.command(format_args!("snapshot save {file}"));
    format!("test -e {file} || {snapshot} && {compaction}")
}

/// The current revision, unless it is compacted already, or the `full` members have enough free pages.
fn revision_to_compact(cluster: &Cluster, full: &[&MemberState]) -> Option<i64> {
    let has_room = |node: &&MemberState| {
        !node.answers()
            || node.value(SIZE_IN_USE).zip(usage(node)).is_some_and(|(used, (_, quota))| used < quota / 2.0)
    };
    let revision = cluster.nodes.iter().filter_map(|node| Some(node.status?[1].header?.revision)).max()?;
    let is_done = cluster.nodes.iter().any(|node| node.value(COMPACTED) >= Some(revision as f64));
    (!is_done && !full.iter().all(has_room)).then_some(revision)
}

fn history(cluster: &Cluster, omits_compaction: bool, report: &mut Report) {
    if cluster.nodes.iter().any(|node| node.value(COMPACTED) > Some(0.0)) {
        return;
    }
    let excessive = cluster.nodes.iter().filter(|node| node.value(COMPACTED).is_some()).find_map(|node| {
        let revision = node.value(REVISION)?;
        let keys = node.value(KEYS)?;
        let is_large =
            usage(node).is_some_and(|(used, quota)| used > quota / 2.0) && revision > 2.0 * keys + 1.0;
        (is_large || revision - keys > HISTORY_REVISIONS).then_some((node, revision, keys))
    });
    let Some((node, revision, keys)) = excessive else { return };
    let finding = report.finding(
        Warning,
        "never-compacted",
        "The history was never compacted, and grows to the quota.",
    );
    finding.evidence(format!("{revision} revisions for {}", counted(keys as u64, "key")));
    if let Some(text) = usage_text(node) {
        finding.evidence(text);
    }
    if !omits_compaction {
        finding
            .note("Save the history, and discard all but its last tenth. Reads and watches of older revisions then fail.")
            .step(compaction(cluster, (revision * 0.9) as i64));
    }
    finding
        .note("If automatic compaction is off, set --auto-compaction-retention=1h on every member. If it is on,")
        .note("its first period has not passed yet: shorten the retention if the quota will not last that long.")
        .note(RELOAD);
}
