//! Divides the full tier of tests between the checks of each change and those of a release.

use crate::{build, command};
use anyhow::{Result, ensure};
use std::process::{Command, Stdio};

/// The modules that wait longest for clusters and browsers. Only a release runs their part of the full tier.
const SLOW_MODULES: [&str; 11] = [
    "recovery::archive::",
    "membership::autopilot::",
    "limits::container::",
    "recovery::corruption::",
    "monitoring::doctor::",
    "failures::failover::",
    "api::leases::",
    "postgres::members::",
    "postgres::failover::",
    "recovery::supervised::",
    "console::",
];

/// Tests of power cuts, linearizability, access control and released data run for each change, even in a slow
/// module. Their names contain one of these words.
const VITAL_WORDS: [&str; 7] =
    ["power_cut", "linearizab", "auth", "::access::", "::secrets::", "::users::", "earlier_release"];

/// Which checks run a test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Change,
    Release,
}

impl Part {
    fn of(test: &str) -> Part {
        let is_slow = SLOW_MODULES.iter().any(|module| test.starts_with(module));
        let is_vital = VITAL_WORDS.iter().any(|word| test.contains(word));
        if is_slow && !is_vital { Part::Release } else { Part::Change }
    }

    /// The command that runs this part.
    pub(super) fn command(self) -> Result<Command> {
        let full_tier = || {
            command::cargo(&[
                "test",
                "--workspace",
                build::FUZZ_TESTS,
                "--tests",
                "--no-fail-fast",
                "--",
                "--ignored",
            ])
        };
        let list = command::output_of(full_tier().arg("--list").stderr(Stdio::null()))?;
        let tests: Vec<_> = list.lines().filter_map(|line| line.strip_suffix(": test")).collect();
        for module in SLOW_MODULES {
            ensure!(tests.iter().any(|test| test.starts_with(module)), "no slow test is in {module}");
        }
        let mut run = full_tier();
        let is_wanted = |test: &&str| !test.contains("_external") && Part::of(test) == self;
        run.arg("--exact").args(tests.into_iter().filter(is_wanted));
        Ok(run)
    }
}
