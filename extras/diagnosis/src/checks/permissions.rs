//! What a migration changes for clients if authentication is enabled.
//!
//! etcd has tightened several calls in patch releases, and oxetcd has the latest rules.
//! `docs/design/takeover.md` lists them.

use super::{
    super::{
        evidence::Survey,
        release::Release,
        report::{Report, Severity},
    },
    Cluster,
};

/// A check that older releases lack.
struct Rule {
    /// The first patch releases of 3.5, 3.6 and 3.7 that have it.
    since: [u64; 3],
    text: &'static str,
}

/// The newest rule that members check while they apply a log entry. Members that have it cannot diverge from
/// oxetcd.
const TXN_PUTS: Rule = Rule {
    since: [30, 11, 0],
    text: "a put in a transaction needs read permission for prev_kv, and write permission on its lease's keys (data can diverge)",
};

const RULES: [Rule; 9] = [
    Rule { since: [8, 0, 0], text: "a permission on an empty range cannot be granted (roles can diverge)" },
    Rule { since: [9, 0, 0], text: "listing a lease's keys needs read permission on them" },
    Rule {
        since: [28, 0, 0],
        text: "the status needs a login, and move-leader and downgrade need the role root",
    },
    Rule {
        since: [28, 9, 0],
        text: "listing members or alarms, and every lease call, needs a login (Patroni before 4.1.1 no longer starts)",
    },
    Rule { since: [28, 9, 0], text: "compacting, and raising or clearing an alarm, needs the role root" },
    Rule {
        since: [28, 9, 0],
        text: "renewing a lease needs write permission on its keys, and listing leases read permission on all leased keys",
    },
    Rule {
        since: [28, 9, 0],
        text: "a nested transaction needs the permissions of its operations (data can diverge)",
    },
    TXN_PUTS,
    Rule {
        since: [33, 14, 1],
        text: "a watch with --from-key needs read permission on every key of its range",
    },
];

impl Rule {
    fn is_missing_in(&self, release: Release) -> bool {
        let mut firsts = (5..).zip(self.since).map(|(minor, patch)| Release(3, minor, patch));
        firsts.find(|first| first.minor() >= release.minor()).is_some_and(|first| release < first)
    }
}

pub(super) fn check(cluster: &Cluster, survey: &Survey, report: &mut Report) {
    match &survey.is_auth_enabled {
        Ok(false) => {}
        Ok(true) => {
            stricter_rules(cluster, report);
            v2_clients(cluster, survey, report);
        }
        Err(why) => {
            report
                .finding(
                    Severity::Unknown,
                    "users",
                    "It is unknown whether authentication is enabled, so permissions were not checked.",
                )
                .evidence(why.to_string())
                .note("If it is enabled, give --user, and read \"Stricter permissions\" in docs/moving.md.");
        }
    }
}

fn stricter_rules(cluster: &Cluster, report: &mut Report) {
    let mut older: Vec<_> = cluster.nodes.iter().filter_map(|node| Some((node, node.release()?))).collect();
    older.retain(|(_, release)| RULES.iter().any(|rule| rule.is_missing_in(*release)));
    if older.is_empty() {
        return;
    }
    let is_new = |rule: &Rule| older.iter().any(|(_, release)| rule.is_missing_in(*release));
    let severity = if is_new(&TXN_PUTS) { Severity::Warning } else { Severity::Ok };
    let finding = report.finding(
        severity,
        "stricter-permissions",
        "Authentication is enabled, and oxetcd refuses calls that these members allow.",
    );
    for (node, release) in &older {
        finding.evidence(format!("{} runs etcd {release}", node.name()));
    }
    for rule in RULES.iter().filter(|rule| is_new(rule)) {
        finding.evidence(rule.text);
    }
    finding.note("Give clients the permissions that they lack.");
    if is_new(&TXN_PUTS) {
        finding
            .note("Then, in this order: upgrade any Patroni to 4.1.1; upgrade etcd to 3.5.30 or 3.6.11, or a later release;")
            .note("run this again to compare the hashes; migrate.");
    }
}

/// Only etcd 3.5 serves the v2 API without regard to the v3 users.
fn v2_clients(cluster: &Cluster, survey: &Survey, report: &mut Report) {
    for (node, pages) in cluster.nodes.iter().zip(&survey.pages) {
        let (severity, verb) = match pages {
            _ if node.release().is_none_or(|release| release.minor() > Release::OLDEST) => continue,
            Some(pages) if !pages.serves_v2 => continue,
            Some(_) => (Severity::Warning, "serves"),
            None => (Severity::Unknown, "may serve"),
        };
        report
            .finding(severity, "v2-users", "With v3 authentication enabled, oxetcd refuses v2 clients that have no user.")
            .evidence(format!("{} {verb} the v2 API", node.name()))
            .note("Enable v2 authentication, and give each v2 client the same user in both APIs: see docs/proxies.md.");
    }
}
