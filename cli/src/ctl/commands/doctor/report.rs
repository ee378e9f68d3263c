//! Findings, and their output as text and JSON.

use crate::print::{counted, one_line};
use serde::Serialize;
use std::fmt;

/// Worst first, in the order of monitoring plugins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    Critical,
    Warning,
    Unknown,
    Ok,
}

impl Severity {
    pub(super) fn exit_code(self) -> u8 {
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

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// A stable name, for scripts.
    pub(super) check: &'static str,
    summary: &'static str,
    evidence: Vec<String>,
    /// Lines for a shell. A command that needs the operator's decision is commented out.
    remedy: Vec<String>,
}

impl Finding {
    /// Adds a line of evidence.
    pub(super) fn evidence(&mut self, evidence: impl AsRef<str>) -> &mut Self {
        push_new(&mut self.evidence, one_line(evidence.as_ref().as_bytes()));
        self
    }

    /// Adds a command that is safe to paste.
    pub(super) fn run(&mut self, command: impl AsRef<str>) -> &mut Self {
        push_new(&mut self.remedy, command.as_ref().replace(char::is_control, "?"));
        self
    }

    /// Adds a comment to the remedy.
    pub(super) fn note(&mut self, text: impl fmt::Display) -> &mut Self {
        self.run(format!("# {text}"))
    }
}

fn push_new(lines: &mut Vec<String>, line: String) {
    if !lines.contains(&line) {
        lines.push(line);
    }
}

#[derive(Debug, Default)]
pub(super) struct Report {
    /// How many members were examined.
    pub(super) members: usize,
    /// Worst first.
    pub(super) findings: Vec<Finding>,
}

impl Report {
    /// The finding with this summary, which members with the same problem share.
    pub(super) fn finding(
        &mut self,
        severity: Severity,
        check: &'static str,
        summary: &'static str,
    ) -> &mut Finding {
        let known =
            self.findings.iter().position(|found| (found.severity, found.summary) == (severity, summary));
        let at = known.unwrap_or_else(|| {
            let at = self.findings.partition_point(|found| found.severity <= severity);
            self.findings
                .insert(at, Finding { severity, check, summary, evidence: Vec::new(), remedy: Vec::new() });
            at
        });
        &mut self.findings[at]
    }

    /// Replaces the remedies of all findings after the first by one comment.
    pub(super) fn withhold_later_remedies(&mut self, comment: &str) {
        for finding in self.findings.iter_mut().skip(1) {
            finding.remedy.clear();
            finding.note(comment);
        }
    }

    pub(super) fn status(&self) -> Severity {
        self.findings.first().map_or(Severity::Ok, |worst| worst.severity)
    }

    pub(super) fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "status": self.status(), "members": self.members, "findings": self.findings })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Monitoring systems show only the first line.
        let problems = self.findings.iter().filter(|finding| finding.severity != Severity::Ok);
        let mut checks: Vec<&str> = problems.map(|finding| finding.check).collect();
        checks.dedup();
        let checks = if checks.is_empty() { "no findings".to_owned() } else { checks.join(", ") };
        writeln!(f, "{}: {checks} ({})", self.status(), counted(self.members as u64, "member"))?;
        for Finding { severity, check, summary, evidence, remedy } in &self.findings {
            writeln!(f, "\n{severity} {check}: {summary}")?;
            evidence.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
            writeln!(f, "  Remedy:")?;
            remedy.iter().try_for_each(|line| writeln!(f, "    {line}"))?;
        }
        Ok(())
    }
}

/// `text` as one word of a shell.
pub(super) fn shell_word(text: &str) -> String {
    let is_plain =
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:,@".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
