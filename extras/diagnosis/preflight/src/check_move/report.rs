//! The dry run's findings and verdict, as text and JSON.

use super::error::Obstacle;
use crate::served::Served;
use oxetcd_config::Exit;
use oxetcd_diagnosis::{Finding, Findings, Severity};
use serde::Serialize;
use serde_json::json;
use std::{
    fmt,
    io::{self, Write as _},
};

/// What a severity means for a migration.
fn kind(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "refusal",
        Severity::Warning => "risk",
        Severity::Unknown => "unchecked",
        Severity::Ok => "note",
    }
}

/// The values are exit codes.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Ready = 0,
    Refused = 1,
    Risks = 3,
}

#[derive(Default)]
pub(super) struct Report {
    /// Present only if the takeover was tried, and succeeded.
    pub(super) served: Option<Served>,
    /// The running member's hash at the revision of `served`.
    pub(super) member_hash: Option<u32>,
    /// Whether the cluster has a problem that must be fixed before any migration.
    pub(super) needs_repair: bool,
    pub(super) findings: Findings,
}

impl Report {
    pub(super) fn not_tried(&mut self, obstacle: &Obstacle) {
        self.findings
            .add(Severity::Unknown, "takeover", format!("the takeover was not tried: {obstacle}"))
            .step(obstacle.step());
    }

    /// Adds a startup error. Its first sentence is the cause, and the remaining sentences are the remedy.
    pub(super) fn refused(&mut self, message: &str) {
        let (cause, way_out) = message.split_once(". ").unwrap_or((message, "See docs/recovery.md"));
        // The remedy is worded for a member that has been stopped for its migration.
        let way_out = way_out.replace("Start etcd on this data dir again, and", "Under etcd,");
        let way_out = way_out.replace("Start etcd on this data dir again,", "Under etcd,");
        self.findings
            .add(Severity::Critical, "takeover", cause)
            .step(format!("{}.", way_out.trim_end_matches('.')));
    }

    fn verdict(&self) -> Verdict {
        match self.findings.status() {
            Severity::Critical => Verdict::Refused,
            Severity::Ok if self.served.is_some() => Verdict::Ready,
            _ => Verdict::Risks,
        }
    }

    pub(super) fn into_exit(self, is_json: bool) -> Exit {
        let stdout = if is_json { format!("{}\n", self.to_json()) } else { self.to_string() };
        // Names come from the cluster, and must not send control sequences to the terminal.
        let stdout = stdout.replace(|c: char| c.is_control() && c != '\n', "?");
        Exit { code: self.verdict() as u8, stdout, ..Exit::default() }
    }

    fn to_json(&self) -> serde_json::Value {
        let findings = self.findings.iter().map(|Finding { severity, check, summary, evidence, remedy }| {
            json!({ "kind": kind(*severity), "check": check, "summary": summary, "evidence": evidence, "steps": remedy })
        });
        let findings = Vec::from_iter(findings);
        json!({ "verdict": self.verdict(), "takeover": self.served, "member_hash": self.member_hash, "findings": findings })
    }

    fn write_served(&self, served: &Served, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "From a copy at revision {}, oxetcd would serve:", served.revision)?;
        writeln!(f, "  keys     {}\n  leases   {}", served.keys, served.leases)?;
        writeln!(
            f,
            "  users    {}, authentication {}",
            served.users,
            if served.auth_enabled { "on" } else { "off" }
        )?;
        writeln!(f, "  members  {}", served.members.len())?;
        for member in &served.members {
            let role = if member.is_learner { "learner" } else { "voter" };
            writeln!(f, "           {:x} {} {} {role}", member.id, member.name, member.peer_urls.join(","))?;
        }
        let comparison = match self.member_hash {
            Some(hash) if hash == served.hash => "equal to",
            Some(_) => "different from",
            None => "not compared with",
        };
        writeln!(f, "  hash     {}, {comparison} the member's", served.hash)?;
        let memory = served.peak_memory_bytes.map(|bytes| format!(" and {} MiB of memory", bytes >> 20));
        writeln!(f, "Opening took {:.2} s{}.\n", served.open_seconds, memory.unwrap_or_default())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(served) = &self.served {
            self.write_served(served, f)?;
        }
        let mut remedies = Vec::new();
        for Finding { severity, check, summary, evidence, remedy: steps } in self.findings.iter() {
            writeln!(f, "{} {check}: {summary}", kind(*severity).to_uppercase())?;
            evidence.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
            if !steps.is_empty() && !remedies.contains(&steps) {
                remedies.push(steps);
            }
        }
        if !remedies.is_empty() {
            writeln!(f, "\nSteps to take first:")?;
        }
        for (number, steps) in (1..).zip(remedies) {
            writeln!(f, "{number:3}. {}", steps.join("\n     "))?;
        }
        let verdict = match self.verdict() {
            Verdict::Ready => "ready, for this member only; check all members before you migrate any",
            Verdict::Refused => "refused",
            Verdict::Risks if self.needs_repair => "not ready; repair the cluster first",
            Verdict::Risks if self.served.is_none() => "unchecked, since the takeover was not tried",
            Verdict::Risks if self.findings.iter().any(|found| found.severity == Severity::Unknown) => {
                "not ready, since some points are unchecked"
            }
            Verdict::Risks => "movable, with risks",
        };
        writeln!(f, "\nVerdict: {verdict}")
    }
}

/// Says on standard error what the dry run is doing.
pub(super) fn progress(text: impl fmt::Display) {
    let _ = writeln!(io::stderr(), "{text}");
}
