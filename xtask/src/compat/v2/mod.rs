//! Sends the same v2 requests to the official server and to ours, and compares the responses.
//!
//! The requests are in `xtask/compat/v2/` (see [`script`]) and in a generated [`matrix`]. Each file is sent
//! to fresh servers. Status, headers and bodies must be equal except for ids, times and addresses
//! ([`normalise`]); there are no intended differences.

mod matrix;
mod normalise;
mod python_etcd;
mod run;
mod script;

use crate::paths;
use anyhow::{Context, Result, bail, ensure};
use script::Script;
use std::{fs, path::Path, thread};

/// All scripts whose name contains `only`.
fn scripts(only: &str) -> Result<Vec<Script>> {
    let dir = paths::root().join("xtask/compat/v2");
    let mut files = Vec::new();
    for entry in fs::read_dir(&dir).with_context(|| format!("cannot read {}", dir.display()))? {
        files.push(entry?.path());
    }
    files.sort();
    let mut scripts = Vec::new();
    for file in files {
        let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        scripts.push(Script::parse(&name, &fs::read_to_string(&file)?).with_context(|| name.clone())?);
    }
    scripts.push(matrix::script());
    scripts.retain(|script| format!("v2/{}", script.name).contains(only));
    Ok(scripts)
}

/// Sends everything to both servers, and runs a third-party client against ours.
///
/// # Errors
/// When a response differs, or the client's checks fail.
pub(super) fn run(official: &Path, ours: &Path, only: &str) -> Result<()> {
    let mut requests = 0;
    let mut differences = 0;
    let scripts = scripts(only)?;
    let with_python = "v2/python-etcd".contains(only);
    ensure!(with_python || !scripts.is_empty(), "no script's name contains {only:?}");
    for script in scripts {
        let (expected, found) = thread::scope(|scope| {
            let expected = scope.spawn(|| run::run(&script, official, &["--enable-v2"]));
            let found = scope.spawn(|| run::run(&script, ours, &["--cors=*"]));
            (expected.join(), found.join())
        });
        let panicked = |_| anyhow::anyhow!("a thread panicked");
        let expected = expected.map_err(panicked)?.with_context(|| format!("{}, official", script.name))?;
        let found = found.map_err(panicked)?.with_context(|| format!("{}, ours", script.name))?;
        eprintln!("ran v2/{}: {} requests", script.name, expected.len());
        requests += expected.len();
        for (expected, found) in expected.iter().zip(&found).filter(|(expected, found)| expected != found) {
            differences += 1;
            println!("v2/{} line {}: {}", script.name, expected.line, expected.what);
            println!("  official:\n{}  ours:\n{}", expected.shown(), found.shown());
        }
        if expected.len() != found.len() {
            bail!("v2/{}: {} of {} responses", script.name, found.len(), expected.len());
        }
    }
    println!("v2: {requests} requests compared, {differences} responses differ");
    if differences > 0 {
        bail!("responses of the v2 API differ");
    }
    if with_python { python_etcd::run(ours) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_parse_and_have_enough_requests() {
        let scripts = scripts("").unwrap();
        assert!(scripts.iter().map(Script::requests).sum::<usize>() >= 1500);
        assert!(scripts.iter().any(|script| script.name == "keys"));
    }
}
