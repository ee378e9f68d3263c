//! Runs `etcdctl doctor`, and then the commands that it suggests, each of which must work in that state.

use super::{Life, features::Feature};
use crate::harness::autopilot::until;
use serde_json::Value;

/// The findings that an outage, a recent restart or an overloaded machine can make critical. Any other
/// critical finding after an event is a false alarm, or damage that the model has not seen.
const PASSING: [&str; 11] = [
    "no-leader",
    "fragile-quorum",
    "not-serving",
    "member-down",
    "member-behind",
    "member-stuck",
    "broken-link",
    "unreachable",
    "slow-disk",
    "slow-peer",
    "frequent-elections",
];

/// One of doctor's findings.
pub(super) struct Finding(Value);

impl Finding {
    pub(super) fn check(&self) -> &str {
        self.0["check"].as_str().expect("a name")
    }

    fn remedy(&self) -> impl Iterator<Item = &str> {
        self.0["remedy"].as_array().expect("lines").iter().filter_map(Value::as_str)
    }

    /// The commands of the remedy in their order, with those that are commented out for the operator to decide.
    pub(super) fn all_commands(&self) -> impl Iterator<Item = &str> {
        self.remedy().filter_map(|line| match line.strip_prefix("# ") {
            Some(comment) => comment.starts_with("ETCDCTL_ENDPOINTS=").then_some(comment),
            None => Some(line),
        })
    }
}

impl Life {
    pub(super) async fn ask_doctor(&mut self) -> Vec<Finding> {
        until(async || {
            let outcome = self.shell.run_as("root", "etcdctl doctor --sample-time 1s -w json").await;
            let report: Value = serde_json::from_str(&outcome.stdout).map_err(|_| outcome.to_string())?;
            Ok(report["findings"].as_array().expect("a list").iter().cloned().map(Finding).collect())
        })
        .await
    }

    /// Examines a cluster whose data is sound, and runs the commands that are meant to be pasted.
    pub(super) async fn follow_doctor(&mut self) {
        for finding in self.ask_doctor().await {
            let is_critical = finding.0["severity"] == "critical";
            assert!(!is_critical || PASSING.contains(&finding.check()), "{:#}", finding.0);
            for command in finding.remedy().filter(|line| !line.starts_with('#')) {
                self.run_advice(&finding, command).await;
            }
        }
    }

    pub(super) async fn run_advice(&self, finding: &Finding, command: &str) {
        eprintln!("          {}: {command}", finding.check());
        // The leader may have changed since doctor looked, and then the command's endpoint is the wrong one.
        if command.contains("move-leader") {
            let outcome = self.shell.run_as("root", command).await;
            assert!(
                outcome.is_success || outcome.is_transient() || outcome.fails_with("leader"),
                "{outcome}"
            );
            return;
        }
        let outcome = self.shell.retry_as("root", command).await;
        let is_overtaken = self.has(Feature::Compaction) && outcome.fails_with("has been compacted");
        assert!(outcome.is_success || is_overtaken, "{outcome}\nDoctor has suggested it in {:#}", finding.0);
    }
}
