//! `cargo xtask compat --clients`: runs third-party client libraries against our server.
//!
//! Each client puts, watches, locks and logs in, and fails on an unexpected result. The sources are in
//! `xtask/clients`. Their languages' own tools fetch what they need, once, into the cache.

mod endpoints;

use crate::{
    command, paths,
    target::{Source, Target},
    venv,
};
use anyhow::{Context, Result};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// The names in the cache of the program that uses Go's `client/v3`, and of the environment with `etcd3gw`.
const GO_CLIENT: &str = "go-client";
const GATEWAY_CLIENT: &str = "python-gateway";

/// Installs all clients, unless they are cached. Building the Go client detects a Go that is too old.
fn fetch_clients() -> Result<()> {
    std::fs::create_dir_all(paths::cache())?;
    let mut go = Command::new("go");
    go.args(["build", "-o"]).arg(paths::cache().join(GO_CLIENT)).arg(".").current_dir(sources().join("go"));
    command::run(&mut go).context("the Go client needs Go and access to its module proxy")?;
    venv::install(&paths::cache().join(GATEWAY_CLIENT), &["etcd3gw==2.8.0", "prometheus_client==0.27.0"])?;
    for library in endpoints::LIBRARIES {
        library.fetch().with_context(|| format!("cannot install {}", library.name()))?;
    }
    Ok(())
}

/// Runs each client against a fresh server of `program`.
pub(super) fn run(program: &Path) -> Result<()> {
    fetch_clients()?;
    let mut source = Source::program("oxetcd", program);
    source.extra.push("--bcrypt-cost=4".to_owned());

    let server = Target::with_tls(&source, None)?;
    let mut go = Command::new(paths::cache().join(GO_CLIENT));
    go.args(["-endpoint", &server.first().url(), "-ca"]).arg(server.ca_file());
    command::run(&mut go)
        .with_context(|| format!("Go's client failed on the server{}", server.log_tail()))?;

    let server = Target::with_tls(&source, None)?;
    let mut gateway = python_script(&paths::cache().join(GATEWAY_CLIENT), "gateway.py");
    gateway.args(["--host", "127.0.0.1", "--port", &server.first().client.port().to_string()]);
    command::run(gateway.arg("--ca").arg(server.ca_file()))
        .with_context(|| format!("etcd3gw failed on the server{}", server.log_tail()))?;

    endpoints::run(program)
}

/// A command that runs a script of `xtask/clients/python` in the virtual environment `home`.
fn python_script(home: &Path, name: &str) -> Command {
    let mut command = Command::new(home.join("bin/python"));
    command.arg(sources().join("python").join(name));
    command
}

fn sources() -> PathBuf {
    paths::root().join("xtask/clients")
}
