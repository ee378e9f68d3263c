//! The checks across the cluster, which `etcdctl doctor --move` makes too.

use super::{
    options::Options,
    report::{Report, progress},
};
use oxetcd_diagnosis::{Doctor, Finding, Limits, Scans, Severity};
use std::time::Duration;

/// Doctor's checks whose failure means that some member would refuse to start, for example because it has
/// diverged from the majority.
const REFUSALS: [&str; 2] = ["move-refused", "hash-mismatch"];
/// The warnings with which a restart may cost the quorum.
const OUTAGES: [&str; 3] = ["member-down", "member-behind", "broken-link"];

/// Adds doctor's findings about the cluster at `endpoints` to `report`, rated by what they mean for a migration.
pub(super) async fn examine(endpoints: &[String], options: &Options, report: &mut Report) {
    let diagnosis = match endpoints {
        [] => Err("the member does not answer, and --endpoints names no other".to_owned()),
        _ => diagnose(endpoints, options).await.map_err(|error| error.to_string()),
    };
    let findings = match diagnosis {
        Ok(diagnosis) => diagnosis.findings,
        Err(cause) => {
            let summary = "the cluster's releases, member lists, hashes and permissions were not checked";
            let finding = report.findings.add(Severity::Unknown, "cluster", summary);
            finding.evidence(cause).step("Run oxetcd's `etcdctl doctor --move` on the running cluster.");
            return;
        }
    };
    for Finding { severity, check, summary, evidence, remedy } in findings.iter() {
        report.needs_repair |= *severity == Severity::Critical || OUTAGES.contains(check);
        let severity = rate(*severity, check);
        let finding = report.findings.add(severity, check, summary);
        finding.evidence.extend_from_slice(evidence);
        if severity != Severity::Ok {
            finding.remedy.extend_from_slice(remedy);
        }
    }
}

/// What a finding of doctor means for a migration.
fn rate(severity: Severity, check: &str) -> Severity {
    match severity {
        Severity::Critical if !REFUSALS.contains(&check) => Severity::Warning,
        // k3s and RKE2 serve metrics only on loopback. Leaders, alarms and releases are known from the status.
        Severity::Unknown if check == "metrics" => Severity::Ok,
        other => other,
    }
}

async fn diagnose(
    endpoints: &[String],
    options: &Options,
) -> Result<oxetcd_diagnosis::Report, oxetcd_tls::TlsError> {
    progress("checking the cluster");
    let doctor = Doctor {
        client: options.client_config(endpoints)?,
        tls: options.tls(),
        timeout: options.timeout("command-timeout"),
        sample_time: Duration::from_secs(1),
        limits: Limits::default(),
        scans: Some(if options.scans_all {
            Scans::Always
        } else {
            Scans::UpTo(crate::served::scan_limit_bytes())
        }),
        flags: options.connection_flags(),
    };
    doctor.examine().await
}

#[cfg(test)]
mod tests {
    use super::{Severity::*, rate};

    #[test]
    fn only_unread_metrics_are_harmless_and_only_two_checks_refuse() {
        for (severity, check, expected) in [
            (Ok, "fine", Ok),
            (Unknown, "metrics", Ok),
            (Unknown, "hashes", Unknown),
            (Unknown, "member-list", Unknown),
            (Unknown, "status", Unknown),
            (Warning, "member-down", Warning),
            (Critical, "alarm", Warning),
            (Critical, "move-refused", Critical),
            (Critical, "hash-mismatch", Critical),
        ] {
            assert_eq!(rate(severity, check), expected, "{check}");
        }
    }
}
