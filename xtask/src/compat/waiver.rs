//! The expected difference between two outputs. All that it does not name must be equal.
//!
//! Patterns are regular expressions over one text: the exit status, standard output, and standard error with
//! `stderr: ` before each line.

use super::run::Record;
use anyhow::Result;
use regex::Regex;

#[derive(Default)]
pub(super) struct Waiver {
    official_only: Vec<Regex>,
    ours_only: Vec<Regex>,
    varying: Vec<Regex>,
}

impl Waiver {
    /// Adds a script's line that has the `mark` `-`, `+` or `~`.
    pub(super) fn add(&mut self, mark: &str, pattern: &str) -> Result<()> {
        let whole_lines = || Regex::new(&format!("(?m)^(?:{pattern})\n"));
        match mark {
            "-" => self.official_only.push(whole_lines()?),
            "+" => self.ours_only.push(whole_lines()?),
            _ => self.varying.push(Regex::new(&format!("(?m){pattern}"))?),
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.official_only.is_empty() && self.ours_only.is_empty() && self.varying.is_empty()
    }

    pub(super) fn accepts(&self, official: &Record, ours: &Record) -> bool {
        let official = self.remainder(official, &self.official_only);
        official.is_some() && official == self.remainder(ours, &self.ours_only)
    }

    /// The text without the last match of each `required` pattern, and without what varies. `None` if one is
    /// missing.
    fn remainder(&self, record: &Record, required: &[Regex]) -> Option<String> {
        let mut text = format!("{}\n{}", record.status, record.stdout);
        text.extend(record.stderr.lines().flat_map(|line| ["stderr: ", line, "\n"]));
        for pattern in required {
            let found = pattern.find_iter(&text).last()?.range();
            text.replace_range(found, "");
        }
        Some(self.varying.iter().fold(text, |text, pattern| pattern.replace_all(&text, "").into_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_the_named_difference() {
        let record = |status: &str, stdout: &str, stderr: &str| Record {
            status: status.into(),
            stdout: stdout.into(),
            stderr: stderr.into(),
        };
        let mut waiver = Waiver::default();
        for (mark, pattern) in [("-", "stderr: old"), ("+", "new"), ("~", r"hash \d+")] {
            waiver.add(mark, pattern).unwrap();
        }
        let official = record("exit 0", "hash 1, 3 keys\n", "old\n");
        assert!(waiver.accepts(&official, &record("exit 0", "hash 2, 3 keys\nnew\n", "")));
        for wrong in [
            record("exit 1", "hash 2, 3 keys\nnew\n", ""),
            record("exit 0", "hash 2, 4 keys\nnew\n", ""),
            record("exit 0", "hash 2, 3 keys\n", ""),
            record("exit 0", "hash 2, 3 keys\nnew\n", "panic\n"),
        ] {
            assert!(!waiver.accepts(&official, &wrong), "{wrong:?}");
        }
    }
}
