//! Python virtual environments in the cache.

use crate::command;
use anyhow::{Context, Result};
use std::{fs, path::Path, process::Command};

/// Makes `home` a virtual environment with these packages from PyPI, unless it is one already.
pub(crate) fn install(home: &Path, packages: &[&str]) -> Result<()> {
    let installed = home.join("installed");
    let list = packages.join(" ");
    if fs::read_to_string(&installed).is_ok_and(|found| found == list) {
        return Ok(());
    }
    command::run(Command::new("python3").args(["-m", "venv"]).arg(home))?;
    let mut pip = Command::new(home.join("bin/python"));
    // Without a wheel for this Python, grpcio would compile for many minutes.
    command::run(pip.args(["-m", "pip", "install", "--quiet", "--only-binary=grpcio"]).args(packages))
        .with_context(|| format!("cannot install {list} from PyPI"))?;
    Ok(fs::write(installed, list)?)
}
