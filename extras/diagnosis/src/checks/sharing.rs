//! Checks of a shared cluster: who causes a problem, whether limits are enforced, and whether members agree.

use super::{
    super::{
        evidence::MemberState,
        report::{
            Finding, Report,
            Severity::{self, Warning},
            shell_word,
        },
    },
    Cluster,
    space::QUOTA,
};
use oxetcd_client::internal::shown_user;
use oxetcd_gotext::words::human_bytes;
use oxetcd_sharing::{
    Kind,
    report::{self, Standing},
};
use std::{cmp::Reverse, collections::BTreeMap};

/// The most slow watchers that are named for each member.
const NAMED_WATCHERS: usize = 5;
const NEARLY_FULL: f64 = 0.9;

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    settings(cluster, report);
    let reports = &cluster.evidence.clients;
    for (key, reason) in reports.iter().flat_map(|report| &report.malformed) {
        report
            .finding(Warning, "malformed-limit", "Limits are ignored, because they are malformed.")
            .evidence(format!("{key}: {reason}"))
            .note("Set the limit again with etcdctl limit, or delete its key.");
    }
    let limits = || reports.iter().flat_map(|report| &report.limits);
    for node in cluster.nodes.iter().filter(|node| node.is_official() && limits().next().is_some()) {
        report
            .finding(
                Warning,
                "limits-not-enforced",
                "The cluster has limits, but members that run etcd enforce none.",
            )
            .evidence(format!("{} runs etcd", node.name()))
            .note("Finish the migration, or keep limited clients away from these members.");
    }
    if let Some((sum_bytes, quota_bytes)) = reports.iter().find_map(report::Report::overcommitment) {
        report
            .finding(Warning, "limits-exceed-quota", "Tenants within their limits can fill the quota.")
            .evidence(format!("the limits allow {}, and the quota is {}", human_bytes(sum_bytes), human_bytes(quota_bytes)))
            .note("Lower the limits on bytes until their sum is below half of the quota, or raise --quota-backend-bytes.")
            .step(cluster.command("limit list"));
    }
    for one in limits().filter(|one| one.limit.kind.is_rate() && one.limit.max == 0) {
        let user = &one.limit.subject;
        report
            .finding(Severity::Ok, "suspended", "Users are suspended, so all their requests fail.")
            .evidence(format!("user {user} is suspended"))
            .note("To end a suspension:")
            .note(cluster.command(format_args!("limit resume -- {}", shell_word(user))));
    }
    let sizes = reports.iter().take(1).flat_map(|report| &report.limits);
    let sizes = sizes.filter(|one| matches!(one.limit.kind, Kind::Bytes | Kind::Keys) && one.limit.max > 0);
    for one in sizes.filter(|one| one.used as f64 > one.limit.max as f64 * NEARLY_FULL) {
        let limit = &one.limit;
        report
            .finding(Warning, "prefix-limit", "A prefix is near or at its limit, where its puts fail.")
            .evidence(format!("{} has {} of {} {}", limit.subject, one.used, limit.max, limit.kind.name()))
            .note("Delete keys and compact the history, or raise the limit. This shows all limits:")
            .step(cluster.command("limit list"));
    }
}

fn report_of<'a>(cluster: &Cluster<'a>, node: &MemberState) -> Option<&'a report::Report> {
    cluster.evidence.clients.iter().find(|report| report.member_id == format!("{:x}", node.id))
}

fn settings(cluster: &Cluster, report: &mut Report) {
    // For each flag and each of its values, the members that have it.
    let mut flags: BTreeMap<&str, BTreeMap<String, Vec<String>>> = BTreeMap::new();
    for node in &cluster.nodes {
        let quota = node.value(QUOTA).map(|bytes| ("quota-backend-bytes", bytes.to_string()));
        let others = report_of(cluster, node).into_iter().flat_map(|report| &report.settings);
        for (flag, value) in others.map(|(flag, value)| (flag.as_str(), value.clone())).chain(quota) {
            flags.entry(flag).or_default().entry(value).or_default().push(node.name());
        }
    }
    for (flag, values) in flags.iter().filter(|(_, values)| values.len() > 1) {
        let values: Vec<_> =
            values.iter().map(|(value, members)| format!("{value} on {}", members.join(", "))).collect();
        report
            .finding(Warning, "unequal-settings", "Members have different settings.")
            .evidence(format!("--{flag} is {}", values.join("; ")))
            .note("The smallest quota stops the writes of the whole cluster. Other settings make the result depend on")
            .note("the member or on the leader. Give all members the same values, and reload or restart one at a time.");
    }
}

/// Adds the clients of `node` whose watchers are furthest behind.
pub(super) fn name_slow_watchers(cluster: &Cluster, node: &MemberState, finding: &mut Finding) {
    let mut connections: Vec<_> =
        report_of(cluster, node).iter().flat_map(|report| &report.connections).collect();
    connections.sort_by_key(|connection| Reverse(connection.lag));
    for connection in connections.iter().take(NAMED_WATCHERS) {
        let Some(key) = &connection.lagging_key else { continue };
        let user = shown_user(&connection.user);
        finding.evidence(format!(
            "{user} at {} watches {key}, and is {} revisions behind",
            connection.address, connection.lag
        ));
    }
}

/// Whether doctor is known to run as a user without the role root.
pub(super) fn is_run_by_tenant(cluster: &Cluster) -> bool {
    cluster.evidence.clients.iter().any(|report| !report.caller.is_empty() && !report.is_caller_root)
}

/// The prefix that takes the most space, and its bytes.
fn largest_prefix<'a>(cluster: &Cluster<'a>) -> Option<&'a (String, u64)> {
    cluster.evidence.clients.iter().find_map(|report| report.largest_prefix.as_ref())
}

/// The user who has written the most, and those bytes; `None` if anonymous clients have.
fn heaviest_writer<'a>(cluster: &Cluster<'a>) -> Option<(&'a str, u64)> {
    let mut written: BTreeMap<&str, u64> = BTreeMap::new();
    for user in cluster.evidence.clients.iter().flat_map(|report| &report.users) {
        *written.entry(&user.user).or_default() += user.written_bytes;
    }
    written.into_iter().max_by_key(|(_, bytes)| *bytes).filter(|(user, bytes)| !user.is_empty() && *bytes > 0)
}

fn standing_of(cluster: &Cluster, user: &str) -> Standing {
    let mut users = cluster.evidence.clients.iter().flat_map(|report| &report.users);
    users.find(|known| known.user == user).map_or(Standing::Exempt, |known| known.standing)
}

/// Adds who has filled the quota, and the steps that precede a compaction. They must work while puts are refused,
/// so none of them sets a limit.
pub(super) fn name_consumers(cluster: &Cluster, finding: &mut Finding) {
    if let Some((user, bytes)) = heaviest_writer(cluster) {
        finding
            .evidence(format!(
                "user {user} has written the most since the members' startup: {}",
                human_bytes(bytes)
            ))
            .note("If that user still writes, it will fill the freed space again.");
        match standing_of(cluster, user) {
            Standing::Account => finding
                .note("This suspends it:")
                .note(cluster.command(format_args!("limit suspend -- {}", shell_word(user)))),
            Standing::Certificate | Standing::Exempt => {
                finding.note("It cannot be suspended now, so stop its clients.")
            }
        };
    }
    if let Some((prefix, bytes)) = largest_prefix(cluster) {
        finding
            .evidence(format!(
                "the largest prefix is {prefix}, with {} including its history",
                human_bytes(*bytes)
            ))
            .note("If the keys of that prefix are not needed, delete them, and run doctor again:")
            .note(cluster.command(format_args!("del --prefix -- {}", shell_word(prefix))));
    }
}

/// Whether a limit of `max` would be tighter than the one that `subject` has. A suspension counts as a rate of 0,
/// because it hides the stored rate.
fn tightens(cluster: &Cluster, kind: Kind, subject: &str, max: u64) -> bool {
    let mut limits = cluster.evidence.clients.iter().flat_map(|report| &report.limits).map(|one| &one.limit);
    !limits.any(|limit| limit.kind == kind && limit.subject == subject && limit.max <= max)
}

/// Adds the commands that keep the same prefix and user from filling the quota again. Limits are keys, so these
/// commands must come after the steps that make room. None of them raises a limit.
pub(super) fn advise_limits(cluster: &Cluster, finding: &mut Finding) {
    const ADVICE: &str =
        "Once puts succeed again, set limits so that this does not recur. Adjust these values:";
    if let Some((prefix, bytes)) = largest_prefix(cluster) {
        // A third, so that the limit is below half of the quota even if the prefix has exceeded the quota.
        let kib = (bytes / 3).div_ceil(1024);
        let size = if kib < 1024 { format!("{kib}KiB") } else { format!("{}MiB", kib / 1024) };
        if tightens(cluster, Kind::Bytes, prefix, kib * 1024) {
            let command =
                cluster.command(format_args!("limit prefix --bytes {size} -- {}", shell_word(prefix)));
            finding.note(ADVICE).note(command);
        }
    }
    let Some((user, _)) = heaviest_writer(cluster) else { return };
    let standing = standing_of(cluster, user);
    let rates =
        [(Kind::Requests, 500, " --requests 500"), (Kind::WriteBytes, 1 << 20, " --write-bytes 1MiB")];
    let tighter = rates.into_iter().filter(|(kind, max, _)| tightens(cluster, *kind, user, *max));
    let flags: String = tighter.map(|(_, _, flag)| flag).collect();
    let user = shell_word(user);
    if standing != Standing::Exempt && !flags.is_empty() {
        let command = cluster.command(format_args!("limit user{flags} -- {user}"));
        finding.note(ADVICE).note(command);
    }
    if standing == Standing::Account {
        finding
            .note("This ends the suspension:")
            .note(cluster.command(format_args!("limit resume -- {user}")));
    }
}
