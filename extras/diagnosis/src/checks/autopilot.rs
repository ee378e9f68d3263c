//! Checks that autopilot could replace a member, so that an obstacle shows before a member is lost.

use super::{
    super::report::{Report, Severity::Warning},
    Cluster,
};

/// A `reason` of `oxetcd_autopilot_blocked`, its evidence, and the lines of its remedy.
const OBSTACLES: [(&str, &str, [&str; 2]); 2] = [
    (
        "peer_auth",
        "authenticates its clients, but not its peers, so it lets no member join",
        [
            "Give all members https peer URLs, peer certificates, --peer-trusted-ca-file and --peer-client-cert-auth.",
            "Until then, replace a member with the commands that it logs under \"autopilot waits\".",
        ],
    ),
    (
        "max_learners",
        "has reached --max-learners, so no member can join",
        [
            "Remove the learners that are gone or lack --autopilot, or raise --max-learners on all members.",
            "For that, restart the members one at a time, while all voters are healthy.",
        ],
    ),
];

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    for node in &cluster.nodes {
        let Some(samples) = node.metrics else { continue };
        for (reason, evidence, [remedy, more]) in OBSTACLES {
            if samples.iter().all(|metrics| metrics.sum("oxetcd_autopilot_blocked", reason) > 0.0) {
                report
                    .finding(
                        Warning,
                        "autopilot-blocked",
                        "Autopilot could not replace a member that is lost.",
                    )
                    .evidence(format!("{} {evidence}", node.name()))
                    .note(remedy)
                    .note(more);
            }
        }
    }
}
