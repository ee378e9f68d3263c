//! Runs the tests that a filter selects, of both tiers. A filter that selects none is an error.

use crate::command;
use anyhow::{Result, ensure};
use std::process::{Command, Stdio};

/// Which of the tests that match a filter run.
#[derive(Clone, Copy)]
pub(crate) enum Tests {
    /// Those of `cargo test-all`.
    Regular,
    /// Those whose name contains `_external`: they need a program that the task supplies.
    External,
    /// Both kinds.
    All,
}

impl Tests {
    /// Runs `harness`, which is a test program or `cargo test ... --`, with its filters.
    pub(crate) fn run(self, harness: &mut Command) -> Result<()> {
        ensure!(self.run_if_any(harness)?, "no test matches: {}", command::describe(harness));
        Ok(())
    }

    /// [`Tests::run`] for one of several programs that a filter may match. Returns whether a test ran.
    pub(crate) fn run_if_any(self, harness: &mut Command) -> Result<bool> {
        // The harness cannot require two filters at once, so the names are picked from its list.
        let mut list = command::with_settings_of(harness, Command::new(harness.get_program()));
        let list = command::output_of(list.arg("--list").stderr(Stdio::inherit()))?;
        let names = self.pick(&list);
        if !names.is_empty() {
            command::run(harness.args(["--include-ignored", "--exact"]).args(&names))?;
        }
        Ok(!names.is_empty())
    }

    fn pick(self, list: &str) -> Vec<&str> {
        let is_wanted = |name: &&str| match self {
            Tests::Regular => !name.contains("_external"),
            Tests::External => name.contains("_external"),
            Tests::All => true,
        };
        list.lines().filter_map(|line| line.strip_suffix(": test")).filter(is_wanted).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suffix_decides_the_kind() {
        let list = "a::one: test\na::two_external: test\n\n2 tests, 0 benchmarks\n";
        assert_eq!(Tests::Regular.pick(list), ["a::one"]);
        assert_eq!(Tests::External.pick(list), ["a::two_external"]);
        assert_eq!(Tests::All.pick(list).len(), 2);
    }

    #[test]
    fn a_filter_must_select_a_test() {
        let run = |tests: Tests, filter| {
            tests.run(Command::new(std::env::current_exe()?).arg(filter).stdout(Stdio::null()))
        };
        run(Tests::Regular, "the_suffix_decides").unwrap();
        for (tests, filter) in [(Tests::All, "no such name"), (Tests::External, "the_suffix_decides")] {
            assert!(run(tests, filter).unwrap_err().to_string().starts_with("no test matches"));
        }
    }
}
