//! `etcdctl doctor`: each finding is provoked on real members, and ended by its remedy.
//!
//! covers: etcdctl doctor --sample-time --archive-age --cert-expiry --learner-age --move

mod access;
mod autopilot;
mod data;
mod members;
mod moving;
mod speed;
mod split;

use crate::harness::{cluster::Cluster, member::LIMIT, network::Index};
use oxetcd_testkit::beside;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    path::Path,
    process::{Command, Output},
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// Findings that an overloaded machine can cause in any test, by delaying syncs, round trips and heartbeats.
const NOISE: [&str; 3] = ["slow-disk", "slow-peer", "frequent-elections"];

/// Findings that are briefly true while members start, stop, elect or reconnect.
const TRANSIENT: [&str; 13] = [
    // An election spans both samples.
    "no-leader",
    // A voter is still down, stuck or without a leader.
    "fragile-quorum",
    // Members listen before they have a quorum.
    "not-serving",
    // A started or resumed member does not answer yet, or a removed one is still listed.
    "member-down",
    // A member that was away is catching up.
    "member-behind",
    // A member still names a leader that is gone, so its reads time out.
    "member-stuck",
    // Members serve before all their links are up.
    "broken-link",
    // A given endpoint does not answer in time, so it is matched to no member.
    "endpoint",
    // A member does not answer, but its peers still count it as connected, or as their leader.
    "unreachable",
    // A login needs a leader.
    "login",
    // A member serves its metrics, but a status request times out or has no valid token.
    "status",
    // The same for the member list, at every endpoint.
    "member-list",
    // A member gives its status, but a request for its metrics times out.
    "metrics",
];

/// A command line of `etcdctl doctor`.
#[derive(Clone)]
struct Doctor {
    flags: Vec<String>,
    ignored: Vec<&'static str>,
    ending: Vec<&'static str>,
    awaited: &'static str,
}

impl Doctor {
    fn at(endpoints: &str) -> Doctor {
        let flags = ["--sample-time=1s", "--command-timeout=3s", "--endpoints", endpoints];
        Doctor {
            flags: flags.map(str::to_owned).into(),
            ignored: NOISE.into(),
            ending: Vec::new(),
            awaited: "",
        }
    }

    /// With more flags; later ones override earlier ones.
    fn with(&self, flags: &[&str]) -> Doctor {
        let mut doctor = self.clone();
        doctor.flags.extend(flags.iter().map(ToString::to_string));
        doctor
    }

    /// No longer ignores these of [`NOISE`].
    fn minding(mut self, checks: &[&str]) -> Doctor {
        self.ignored.retain(|check| !checks.contains(check));
        self
    }

    /// Also ignores these.
    fn ignoring(&self, checks: &[&'static str]) -> Doctor {
        Doctor { ignored: [&self.ignored, checks].concat(), ..self.clone() }
    }

    /// Also waits for the end of these findings, whose remedy takes a moment to show.
    fn after(&self, checks: &[&'static str]) -> Doctor {
        Doctor { ending: checks.into(), ..self.clone() }
    }

    /// Also waits for this text in the report, where a timeout or noise could cause the same findings.
    fn awaiting(&self, awaited: &'static str) -> Doctor {
        Doctor { awaited, ..self.clone() }
    }

    async fn run(&self) -> Output {
        let mut command = Command::new(beside("oxetcd-cli", "etcdctl"));
        command.arg("doctor").args(&self.flags);
        output(command).await
    }

    /// Runs once. The findings must be in order, and the exit code that of the first.
    async fn report(&self) -> Report {
        let output = self.with(&["-w", "json"]).run().await;
        let json: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let report = Report(json["findings"].as_array().expect("a list").clone());
        let order = ["critical", "warning", "unknown", "ok"];
        let rank = |severity: &Value| order.iter().position(|name| severity == name).expect("a severity");
        let ranks: Vec<usize> = report.0.iter().map(|finding| rank(&finding["severity"])).collect();
        let worst = ranks.first().copied().unwrap_or(3);
        assert!(ranks.is_sorted(), "{json:#}");
        assert_eq!((rank(&json["status"]), output.status.code()), (worst, Some([2, 1, 3, 0][worst])));
        report
    }

    /// Runs until it finds exactly `checks`.
    ///
    /// Any other finding fails at once, unless it is [`TRANSIENT`], [`NOISE`], or named by [`Doctor::after`].
    async fn finds(&self, checks: &[&str]) -> Report {
        let end = Instant::now() + 2 * LIMIT;
        loop {
            let report = self.report().await;
            let json = Value::from(report.0.clone());
            let found: BTreeSet<&str> =
                report.checks().filter(|check| !self.ignored.contains(check)).collect();
            if found == checks.iter().copied().collect() && json.to_string().contains(self.awaited) {
                return report;
            }
            let possible = [checks, &TRANSIENT, &NOISE, &self.ending].concat();
            assert!(
                found.iter().all(|check| possible.contains(check)),
                "a false alarm beside {checks:?}: {json:#}"
            );
            println!("waiting for {checks:?}, found {found:?}");
            assert!(Instant::now() < end, "expected {checks:?}: {json:#}");
        }
    }
}

struct Report(Vec<Value>);

impl Report {
    /// The names of the problems, without the findings that only inform.
    fn checks(&self) -> impl Iterator<Item = &str> {
        let problems = self.0.iter().filter(|finding| finding["severity"] != "ok");
        problems.map(|finding| finding["check"].as_str().expect("a name"))
    }

    fn finding(&self, check: &str) -> &Value {
        self.0.iter().find(|finding| finding["check"] == check).expect("it was found")
    }

    fn lines(&self, check: &str, part: &str) -> String {
        let lines = self.finding(check)[part].as_array().expect("lines").iter();
        lines.map(|line| format!("{}\n", line.as_str().expect("a line"))).collect()
    }

    #[track_caller]
    fn assert_shows(&self, check: &str, severity: &str, evidence: &str) {
        let finding = self.finding(check);
        assert!(
            finding["severity"] == severity && self.lines(check, "evidence").contains(evidence),
            "{finding:#}"
        );
    }

    /// Pastes the whole remedy into a shell.
    async fn paste(&self, check: &str) {
        shell(&self.lines(check, "remedy")).await;
    }

    /// Runs the command with `words` that the remedy leaves to the operator's decision.
    async fn decide(&self, check: &str, words: &str) {
        let remedy = self.lines(check, "remedy");
        let line = remedy.lines().find(|line| line.contains(words)).and_then(|line| line.strip_prefix("# "));
        shell(line.unwrap_or_else(|| panic!("no comment with {words}: {remedy}"))).await;
    }
}

async fn output(mut command: Command) -> Output {
    tokio::task::spawn_blocking(move || command.output()).await.expect("no panic").expect("it starts")
}

/// Runs `script` until it succeeds: a young cluster refuses membership changes.
async fn shell(script: &str) {
    // An attempt that timed out may still have had its effect.
    const DONE: [&str; 3] = ["member not found", "can only promote a learner member\n", "has been compacted"];
    let etcdctl = beside("oxetcd-cli", "etcdctl");
    let dir = TempDir::new().expect("a folder");
    let end = Instant::now() + LIMIT;
    let mut has_timed_out = false;
    loop {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(dir.path()).env("PATH", path_with(&etcdctl));
        let output = output(command).await;
        let error = String::from_utf8_lossy(&output.stderr);
        // Leadership may move at any time; the caller checks where it is.
        let has_moved = script.contains("move-leader") && error.contains("no leader endpoint given");
        if output.status.success()
            || has_moved
            || has_timed_out && DONE.iter().any(|done| error.contains(done))
        {
            return;
        }
        has_timed_out |= error.contains("deadline exceeded") || error.contains("timed out");
        assert!(Instant::now() < end, "{script}{error}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

fn path_with(program: &Path) -> String {
    format!("{}:{}", program.parent().expect("a folder").display(), std::env::var("PATH").unwrap_or_default())
}

/// Restarts a member with more flags, which override its earlier ones.
async fn restart_with(cluster: &mut Cluster, index: Index, flags: &[&str]) {
    cluster.kill(index);
    cluster.member(index).flags.extend(flags.iter().map(ToString::to_string));
    cluster.restart(index).await;
}
