//! Reports what could not be read, so that a check that did not run never counts as passed.

use super::{
    super::{
        evidence::{MemberState, Probe, ReadError},
        report::{
            Report,
            Severity::{Critical, Unknown},
        },
    },
    Cluster, START_TIME, load, space,
};

const NO_MEMBER: &str = "Endpoints do not lead to a member.";
const CREDENTIALS: &str = "If authentication is enabled, give --user or --cert and --key. Some releases of etcd require the role root.";

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    let evidence = cluster.evidence;
    if let Some(error) = &evidence.login_error {
        report.finding(Unknown, "login", "The login failed.").evidence(error.to_string()).note(
            "Check the user and the password. A login needs a quorum, and a client certificate does not.",
        );
    }
    let is_of_member = |probe: &Probe| {
        cluster.nodes.iter().flat_map(|node| &node.probes).any(|known| known.url == probe.url)
    };
    let given = || evidence.probes.iter().filter(|probe| probe.is_given && !evidence.is_foreign(probe));
    for probe in given().filter(|probe| !is_of_member(probe)) {
        endpoint(cluster, probe, report);
    }
    if evidence.lists().is_none() && !cluster.nodes.is_empty() {
        let finding = report.finding(
            Unknown,
            "member-list",
            "Without the member list, only the given endpoints were examined.",
        );
        for probe in given() {
            if let Some(why) = probe.last.members.as_ref().err().or(probe.first.members.as_ref().err()) {
                finding.evidence(format!("{}: {why}", probe.url));
            }
        }
        finding.note("Give the client URLs of all members as --endpoints.").note(CREDENTIALS);
    }
    for node in &cluster.nodes {
        member(cluster, node, report);
    }
}

/// Reports a given endpoint that leads to no listed member.
fn endpoint(cluster: &Cluster, probe: &Probe, report: &mut Report) {
    let problem = probe.problem();
    let is_silent = matches!(probe.last.status, Err(ReadError::Silent));
    if is_silent && cluster.nodes.iter().all(|node| node.status.is_none()) {
        report
            .finding(Critical, "not-serving", "Members accept connections, but serve no requests. After startup they wait for a quorum.")
            .evidence(problem)
            .note("Start the other members with their data, and check the peer URLs and the expiry of the peer certificates.")
            .note("Each member's log says what it waits for. /readyz and /metrics answer meanwhile only on its")
            .note("--listen-metrics-urls: add those to --endpoints, or a peer URL to have its certificate checked.")
            .note("Do not delete any data directory, and do not use --force-new-cluster yet.");
        return;
    }
    let is_dead =
        probe.error().is_some_and(|error| error.is_refused() || matches!(error, ReadError::Timeout));
    // Otherwise the endpoint may be another address of a listed member that is down.
    if is_dead && cluster.evidence.lists().is_some() && cluster.nodes.iter().all(MemberState::answers) {
        return unlisted_endpoint(cluster, problem, report);
    }
    let advice = match probe.error() {
        None => {
            "A member that is not listed was removed, or left behind by --force-new-cluster. Keep its data directory: it \
             may hold writes that the others lack."
        }
        Some(ReadError::Silent) => {
            "A member that listens but is silent waits for a quorum, or hangs. Its log says which."
        }
        Some(ReadError::Timeout) => {
            "A host that does not answer is down or behind a firewall, or --endpoints is wrong."
        }
        Some(why) if why.is_expiry() => "Renew the certificate, or correct this machine's clock.",
        Some(why) if why.is_refused() => {
            "Nothing listens on that port. Start the member with its data, or correct --endpoints. If it runs \
             with --autopilot, /readyz on its --listen-metrics-urls says what it waits for."
        }
        Some(_) => {
            "Check --endpoints, --cacert, --cert and --key, and the expiry of those certificates. If the member has \
             rejected the connection, its log says why."
        }
    };
    report.finding(Unknown, "endpoint", NO_MEMBER).evidence(problem).note(advice);
}

/// Reports an endpoint at which nothing answers, although every listed member does.
fn unlisted_endpoint(cluster: &Cluster, problem: String, report: &mut Report) {
    let finding = report.finding(Unknown, "endpoint", NO_MEMBER).evidence(problem).note(
        "All listed members answer at other addresses. Correct --endpoints, unless a member belongs here.",
    );
    if cluster.has_datastore() {
        return;
    }
    finding
        .note("A member that was removed, or dropped by --force-new-cluster, cannot return with its data. Keep its data")
        .note("directory, and add it again with an empty one: see \"Add a member\" in docs/operations.md.");
    if cluster.voters().count() == 1 {
        finding
            .note("Until then the cluster has one voter, and survives no failure. If that voter was started with")
            .note("--force-new-cluster, remove the flag from its settings now.");
    }
}

fn member(cluster: &Cluster, node: &MemberState, report: &mut Report) {
    let name = node.name();
    // A learner publishes its URLs only once it has caught up.
    let is_joining = node.is_learner() && node.probes.is_empty() && cluster.is_connected(node) == Some(true);
    if cluster.is_down(node) || is_joining {
        return;
    }
    // A learner that autopilot is about to promote serves only its metrics.
    if node.status.is_none() && !(node.is_plain_learner() && node.engine().is_some()) {
        let is_cut_off = node.probes.iter().any(|probe| probe.last.is_cut_off());
        let advice = if is_cut_off {
            "A member without a leader cannot check a recent login. Resolve no-leader first."
        } else {
            CREDENTIALS
        };
        let finding = match (node.answers(), cluster.is_connected(node)) {
            (true, _) => report.finding(Unknown, "status", "The status of some members could not be read, so their alarms are unknown.").note(advice),
            (false, is_connected) => report
                .finding(Unknown, "unreachable", "Members cannot be reached from here, and were not examined.")
                .evidence(match is_connected {
                    Some(true) => format!("{name} is connected to its peers"),
                    _ => format!("{name} may be up or down"),
                })
                .note("Add a URL that reaches each of them to --endpoints, or run this where their client URLs work."),
        };
        for probe in &node.probes {
            finding.evidence(format!("{name} at {}", probe.problem()));
        }
    }
    // Without a status, the finding above says what is wrong with the credentials.
    if node.status.is_some()
        && let Some((_, why)) = cluster.evidence.unreported.iter().find(|(id, _)| *id == node.id)
    {
        report
            .finding(Unknown, "limits", "The clients and limits of some members could not be read in full.")
            .evidence(format!("{name}: {why}"))
            .note("A user without the role root sees only its own limits. Run doctor as root, which most remedies need too.");
    }
    let mut problems = Vec::new();
    if node.metrics.is_some() {
        let needed =
            [space::METRICS, load::METRICS, if node.is_learner() { &[START_TIME] } else { &[] }].concat();
        let missing = needed.into_iter().filter(|metric| node.values(metric).is_none());
        problems.extend(missing.map(|metric| format!("{name} does not export {metric}")));
    } else if node.answers() {
        problems.extend(node.probes.iter().map(|probe| {
            let why = probe.last.metrics.as_ref().err().or(probe.first.metrics.as_ref().err());
            format!(
                "{name} at {}/metrics: {}",
                probe.url,
                why.map_or("those of another member".to_owned(), ToString::to_string)
            )
        }));
    }
    for problem in problems {
        report
            .finding(Unknown, "metrics", "Metrics are missing, so the checks that need them did not run.")
            .evidence(problem)
            .note("If members serve them elsewhere, add their --listen-metrics-urls or --listen-client-http-urls to --endpoints.");
    }
}
