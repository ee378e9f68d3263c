//! Helpers that several of the server's test programs share, beside those of `oxetcd_testkit`.
#![allow(dead_code, missing_docs, unreachable_pub, unused_imports)]

pub mod failpoints;
pub mod raw;

pub use oxetcd_testkit::{
    Exited, Server,
    http::{Answer, http, http_get, http_with},
    poll::wait_until,
};
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The persistent engines of this build.
pub fn engines() -> Vec<&'static str> {
    let built = [true, cfg!(feature = "lmdb"), cfg!(feature = "sled"), cfg!(feature = "rocksdb")];
    ["bolt", "lmdb", "sled", "rocksdb"]
        .into_iter()
        .zip(built)
        .filter(|(_, is)| *is)
        .map(|(name, _)| name)
        .collect()
}

/// [`Server::start`] with lower thresholds, given as for `OXETCD_LIMITS`.
pub fn start_limited(data_dir: &Path, limits: &str, flags: &[&str]) -> Server {
    Server::start_after(&format!("export OXETCD_LIMITS={limits}"), data_dir, flags)
}

/// Runs the server program with arguments that make it exit.
pub fn run(args: &[&str]) -> Exited {
    let output = Command::new(oxetcd_testkit::server_program())
        .args(args)
        .stdin(Stdio::null())
        .output()
        .expect("the server program can be started");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    Exited { status: output.status, output: text.into_owned() }
}

/// The sorted paths of the files in `dir` with this extension.
pub fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("the directory can be read");
    let mut found: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    found.retain(|path| path.extension().is_some_and(|found| found == extension));
    found.sort();
    found
}
