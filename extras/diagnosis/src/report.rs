//! Findings, and doctor's report of them as text and JSON.

pub(super) use oxetcd_gotext::words::shell_word;
use oxetcd_gotext::words::{counted, one_line};
use serde::Serialize;
use std::{fmt, ops::Deref};

/// How much a finding matters for the question that was asked, such as whether a member can start. Worst first,
/// in the order of monitoring plugins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The answer is no.
    Critical,
    /// There is a risk.
    Warning,
    /// Something could not be checked.
    Unknown,
    /// A note, which does not affect the answer.
    Ok,
}

impl Severity {
    /// The exit code of a monitoring plugin.
    pub const fn exit_code(self) -> u8 {
        match self {
            Severity::Ok => 0,
            Severity::Warning => 1,
            Severity::Critical => 2,
            Severity::Unknown => 3,
        }
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_uppercase())
    }
}

/// One result of a check, with what shows it and what to do about it.
#[derive(Debug, Serialize)]
pub struct Finding {
    /// How much it matters.
    pub severity: Severity,
    /// A stable name, for scripts.
    pub check: &'static str,
    /// What was found, in one line.
    pub summary: String,
    /// The observations that show it.
    pub evidence: Vec<String>,
    /// The steps to take. Doctor's are lines for a shell, and a command that needs the operator's decision is
    /// commented out.
    pub remedy: Vec<String>,
}

impl Finding {
    /// Adds a line of evidence.
    pub fn evidence(&mut self, evidence: impl AsRef<str>) -> &mut Self {
        push_new(&mut self.evidence, one_line(evidence.as_ref().as_bytes()));
        self
    }

    /// Adds a line to the remedy. In doctor's findings, it must be a command that is safe to paste.
    pub fn step(&mut self, step: impl AsRef<str>) -> &mut Self {
        push_new(&mut self.remedy, step.as_ref().replace(char::is_control, "?"));
        self
    }

    /// Adds a comment to a remedy that consists of commands.
    pub(super) fn note(&mut self, text: impl fmt::Display) -> &mut Self {
        self.step(format!("# {text}"))
    }
}

fn push_new(lines: &mut Vec<String>, line: String) {
    if !lines.contains(&line) {
        lines.push(line);
    }
}

/// Findings, worst first, and otherwise in the order in which they were added.
#[derive(Debug, Default, Serialize)]
pub struct Findings(pub(crate) Vec<Finding>);

impl Findings {
    /// Adds a finding, or returns the equal one that is known, so that members with the same problem share it.
    pub fn add(
        &mut self,
        severity: Severity,
        check: &'static str,
        summary: impl Into<String>,
    ) -> &mut Finding {
        let summary = summary.into();
        let known = self.iter().position(|found| found.severity == severity && found.summary == summary);
        let at = known.unwrap_or_else(|| {
            let at = self.partition_point(|found| found.severity <= severity);
            self.0.insert(at, Finding { severity, check, summary, evidence: Vec::new(), remedy: Vec::new() });
            at
        });
        &mut self.0[at]
    }

    /// The severity of the worst finding.
    pub fn status(&self) -> Severity {
        self.first().map_or(Severity::Ok, |worst| worst.severity)
    }
}

impl Deref for Findings {
    type Target = [Finding];

    fn deref(&self) -> &[Finding] {
        &self.0
    }
}

/// What doctor has found in a cluster.
#[derive(Debug, Default)]
pub struct Report {
    /// How many members were examined.
    pub members: usize,
    /// The findings about them.
    pub findings: Findings,
}

impl Report {
    pub(super) fn finding(&mut self, severity: Severity, check: &'static str, summary: &str) -> &mut Finding {
        self.findings.add(severity, check, summary)
    }

    /// Replaces the remedies of all findings after the first by one comment.
    pub(super) fn withhold_later_remedies(&mut self, comment: &str) {
        for finding in self.findings.0.iter_mut().skip(1) {
            finding.remedy.clear();
            finding.note(comment);
        }
    }

    /// The output of `doctor -w json`.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "status": self.findings.status(), "members": self.members, "findings": self.findings })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Monitoring systems show only the first line.
        let problems = self.findings.iter().filter(|finding| finding.severity != Severity::Ok);
        let mut checks: Vec<&str> = problems.map(|finding| finding.check).collect();
        checks.dedup();
        let checks = if checks.is_empty() { "no findings".to_owned() } else { checks.join(", ") };
        writeln!(f, "{}: {checks} ({})", self.findings.status(), counted(self.members as u64, "member"))?;
        for Finding { severity, check, summary, evidence, remedy } in self.findings.iter() {
            writeln!(f, "\n{severity} {check}: {summary}")?;
            evidence.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
            writeln!(f, "  Remedy:")?;
            remedy.iter().try_for_each(|line| writeln!(f, "    {line}"))?;
        }
        Ok(())
    }
}
