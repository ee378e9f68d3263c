//! The server names its commit and release, and says when it is not optimised.

use crate::support::{Server, http_get};
use oxetcd_testkit::Process;
use std::process::Command;

const COMMIT: &str = env!("OXETCD_GIT_SHA");
const RELEASE: &str = env!("CARGO_PKG_VERSION");

#[test]
fn version_output_names_the_build() {
    let mut server = Command::new(oxetcd_testkit::server_program());
    server.arg("--version");
    let process = Process::spawn(server);
    assert!(process.wait().success());
    assert_eq!(process.log().lines().nth(1), Some(&*format!("Git SHA: {COMMIT} (oxetcd {RELEASE})")));
}

#[test]
#[ignore = "full tier"]
fn first_log_line_and_metric_name_the_build() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let log = server.process().log();
    let first: serde_json::Value = serde_json::from_str(log.lines().next().expect("a line")).expect("JSON");
    assert_eq!(first["git-sha"], COMMIT);
    assert_eq!(first["oxetcd-version"], RELEASE);
    let (_, metrics) = http_get(server.endpoint(), "/metrics");
    let sample = format!("oxetcd_build_info{{git_sha=\"{COMMIT}\",version=\"{RELEASE}\"}} 1\n");
    assert!(metrics.contains(&sample), "{metrics}");
}

#[test]
fn only_an_unoptimised_server_warns_once_and_names_the_release_flag() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    server.process().terminate();
    let log = server.process().log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("unoptimised build")).collect();
    // Cargo builds the server with the same profile as this test.
    assert_eq!(warnings.len(), usize::from(cfg!(debug_assertions)), "{log}");
    for warning in warnings {
        assert!(warning.contains(r#""level":"warn""#) && warning.contains("--release"), "{warning}");
    }
}
