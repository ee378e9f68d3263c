//! The checks across the cluster, which `etcdctl doctor --move` makes.

use super::{
    options::Options,
    report::{Kind, Report, progress},
};
use serde::Deserialize;
use std::{io, process::Stdio};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{ChildStderr, Command},
};

/// Doctor's checks whose failure means that some member would refuse to start, for example because it has
/// diverged from the majority.
const REFUSALS: [&str; 2] = ["move-refused", "hash-mismatch"];
/// The warnings with which a restart may cost the quorum.
const OUTAGES: [&str; 3] = ["member-down", "member-behind", "broken-link"];

#[derive(Deserialize)]
struct Diagnosis {
    findings: Vec<Finding>,
}

#[derive(Deserialize)]
struct Finding {
    severity: String,
    check: String,
    summary: String,
    evidence: Vec<String>,
    remedy: Vec<String>,
}

/// Adds doctor's findings about the cluster at `endpoints` to `report`.
pub(super) async fn examine(endpoints: &[String], options: &Options, report: &mut Report) {
    let findings = match diagnose(endpoints, options).await {
        Ok(diagnosis) => diagnosis.findings,
        Err(error) => {
            let summary = "the cluster's releases, member lists, hashes and permissions were not checked";
            let finding = report.add(Kind::Unchecked, "cluster", summary);
            finding.evidence.push(error.to_string());
            return finding.step("Run oxetcd's `etcdctl doctor --move` on the running cluster.");
        }
    };
    for Finding { severity, check, summary, evidence, remedy } in findings {
        report.needs_repair |= severity == "critical" || OUTAGES.contains(&&*check);
        let kind = match &*severity {
            "critical" if REFUSALS.contains(&&*check) => Kind::Refusal,
            "critical" | "warning" => Kind::Risk,
            "ok" => Kind::Note,
            // k3s and RKE2 serve metrics only on loopback. Leaders, alarms and releases are known from the
            // status.
            _ if check == "metrics" => Kind::Note,
            _ => Kind::Unchecked,
        };
        let finding = report.add(kind, &check, summary);
        finding.evidence = evidence;
        if kind != Kind::Note {
            finding.steps = remedy;
        }
    }
}

async fn diagnose(endpoints: &[String], options: &Options) -> io::Result<Diagnosis> {
    if endpoints.is_empty() {
        return Err(io::Error::other("the member does not answer, and --endpoints names no other"));
    }
    progress("checking the cluster");
    // Before a migration, the etcdctl in PATH is the official binary.
    let program = std::env::current_exe()?.with_file_name("etcdctl");
    let failed = |cause: &str| io::Error::other(format!("{}: {cause}", program.display()));
    let mut etcdctl = Command::new(&program);
    etcdctl.args([
        "doctor",
        "--move",
        "--sample-time=1s",
        "--write-out=json",
        "--endpoints",
        &endpoints.join(","),
    ]);
    options.pass_to(&mut etcdctl);
    etcdctl.arg(match options.scans_all {
        true => "--scan".to_owned(),
        false => format!("--scan-limit-bytes={}", oxetcd_node::scan_limit_bytes()),
    });
    etcdctl.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = etcdctl.spawn().map_err(|error| failed(&error.to_string()))?;
    let (error, output) = tokio::join!(forward_warnings(child.stderr.take()), child.wait_with_output());
    serde_json::from_slice(&output?.stdout)
        .map_err(|_| failed(error.as_deref().unwrap_or("it gave no report")))
}

/// Shows doctor's warnings as they come. Returns the first other line.
async fn forward_warnings(stderr: Option<ChildStderr>) -> Option<String> {
    let mut lines = BufReader::new(stderr?).lines();
    let mut other = None;
    while let Ok(Some(line)) = lines.next_line().await {
        if line.starts_with("Warning: ") {
            progress(line);
        } else {
            other.get_or_insert(line);
        }
    }
    other
}
