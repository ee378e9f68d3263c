//! python-etcd, a third-party client, against three of our members, one of which is killed.
//!
//! The test is `xtask/clients/python/v2_flows.py`. The library comes from PyPI, once, into the cache.

use crate::{command, paths, venv};
use anyhow::Result;
use oxetcd_testkit::{Member, start_cluster};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// The library, pinned to the release that has been in common use for years.
const REQUIREMENT: &str = "python-etcd==0.4.5";

/// A Python that has the library.
fn python() -> Result<PathBuf> {
    let dir = paths::cache().join("python-etcd");
    venv::install(&dir, &[REQUIREMENT])?;
    Ok(dir.join("bin/python"))
}

/// Runs the flows against members of the program in the directory `programs`.
pub(super) fn run(programs: &Path) -> Result<()> {
    let python = python()?;
    let dir = tempfile::TempDir::with_prefix("python-etcd-")?;
    let program = programs.join("etcd");
    let mut members = ["m0", "m1", "m2"].map(|name| Member::new(&program, name, dir.path()).quiet());
    start_cluster(&mut members)?;
    let urls: Vec<String> = members.iter().map(Member::url).collect();
    let pids: Vec<String> = members.iter().map(|member| member.process().pid().to_string()).collect();
    let flows = paths::root().join("xtask/clients/python/v2_flows.py");
    command::run(Command::new(python).arg(flows).arg(urls.join(",")).arg(pids.join(",")))
}
