//! The release check `outside`: builds and runs `xtask/outside/main.rs` as a user's project.
//!
//! The project lies outside the checkout, and has neither our lock file nor our Cargo settings. So it gets
//! the latest release of every crate, and only the features that a user would get.

use crate::{command, paths};
use anyhow::Result;
use std::fs;

/// The application's own dependencies, with their default features.
const FOREIGN: [&str; 7] = ["axum", "rcgen", "reqwest", "rustls", "tokio", "tokio-rustls", "tonic"];

pub(crate) fn run() -> Result<()> {
    let root = paths::root();
    let project = tempfile::tempdir()?;
    fs::create_dir(project.path().join("src"))?;
    fs::copy(root.join("xtask/outside/main.rs"), project.path().join("src/main.rs"))?;
    let manifest = format!(
        "[package]\nname = 'outside'\nedition = '2024'\n\n[workspace]\n\n[profile.dev]\ndebug = false\n\n\
         [dependencies]\n\
         oxetcd-client.path = {:?}\n\
         oxetcd-grpc.path = {:?}\n\
         oxetcd-server = {{ path = {:?}, features = ['testing'] }}\n",
        root.join("client"),
        root.join("api/grpc"),
        root.join("server"),
    );
    fs::write(project.path().join("Cargo.toml"), manifest)?;
    let cargo = |arguments: &[&str]| {
        let mut cargo = command::cargo(arguments);
        cargo.current_dir(&project).env("CARGO_TARGET_DIR", paths::target().join("outside"));
        // Our Cargo settings have set it for this process. Users leave it unset.
        cargo.env_remove("PROTOC");
        cargo
    };
    // This requires the latest release of each, so a conflict with our crates cannot select an older one.
    command::run(cargo(&["add", "--quiet", "--features=tokio/full"]).args(FOREIGN))?;
    command::run(&mut cargo(&["run"]))
}
