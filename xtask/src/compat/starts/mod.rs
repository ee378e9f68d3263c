//! Compares the startup of the official `etcd` and ours, with flags, environment and configuration files.
//!
//! Each line of `xtask/compat/starts.cases` is one case. Both programs get the same flags, variables and
//! file, in an empty directory and at separate addresses. The outcome is compared: the exit code and message
//! of a failure, or the effective settings, members, files and responses of a running server. An intended
//! difference has its reason in its line.

mod case;
mod outcome;
mod probe;
mod run;

use super::column::Version;
use crate::{parallel, paths};
use anyhow::{Context, Result, bail, ensure};
use case::Case;
use outcome::Outcome;
use std::{fs, path::Path};

/// Concurrent cases. Each is one process that runs for at most a second, mostly waiting for the disk.
const JOBS: usize = 4;

/// Runs each startup case with the programs in `official` and `ours`, and compares the results. Skips cases
/// that do not contain `only`.
pub(super) fn compare(official: &Path, ours: &Path, only: &str) -> Result<()> {
    let version = Version::of_server(official)?;
    let cases: Vec<Case> = cases()?.into_iter().filter(|case| case.text.contains(only)).collect();
    ensure!(!cases.is_empty(), "no start-up case contains {only:?}");
    // The programs run in other working directories.
    let programs = [fs::canonicalize(official.join("etcd"))?, fs::canonicalize(ours.join("etcd"))?];
    let outcomes = parallel::map(cases.len(), JOBS, |at| {
        let [official, ours] = &programs;
        Ok((run::run(official, &cases[at], 2 * at)?, run::run(ours, &cases[at], 2 * at + 1)?))
    });
    report(&cases, outcomes, version)
}

fn report(cases: &[Case], pairs: Vec<Result<(Outcome, Outcome)>>, version: Version) -> Result<()> {
    let mut served = 0;
    let mut equal = 0;
    let mut explained = 0;
    let mut failures = Vec::new();
    for (case, pair) in cases.iter().zip(pairs) {
        let (differences, reason) = match &pair {
            Ok((official, ours)) => {
                served += usize::from(official.serves());
                (official.differences(ours), case.reason(version, official, ours))
            }
            Err(error) => (vec![format!("{error:#}")], None),
        };
        if differences.is_empty() {
            equal += 1;
            continue;
        }
        match reason {
            Some(reason) => {
                explained += 1;
                println!("\nstarts: {}\n    differs because {reason}", case.text);
            }
            None => {
                failures.push(format!(
                    "\nstarts:{}: {}\n    {}\n",
                    case.line,
                    case.text,
                    differences.join("\n    ")
                ));
            }
        }
    }
    print!("{}", failures.concat());
    let failed = failures.len();
    println!(
        "\n{} starts ({served} serve): {equal} equal, {explained} intended differences, {failed} unexplained",
        cases.len()
    );
    if failed > 0 {
        bail!("there are unexplained differences at start-up");
    }
    Ok(())
}

fn cases() -> Result<Vec<Case>> {
    let path = paths::root().join("xtask/compat/starts.cases");
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
    lines.map(|(line, at)| Case::parse(line, at)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn cases_parse_and_are_numerous_and_unique() {
        let cases = cases().unwrap();
        let texts: HashSet<&str> = cases.iter().map(|case| case.text.as_str()).collect();
        assert!(cases.len() >= 150, "{}", cases.len());
        assert_eq!(texts.len(), cases.len());
    }
}
