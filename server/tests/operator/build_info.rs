//! The server names its commit and release.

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
