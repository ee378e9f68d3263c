//! A member shows no password in its errors, its log or its process arguments.

use crate::support::Server;
use oxetcd_testkit::server_program;
use std::{fs, process::Command};

#[test]
fn a_password_in_the_wrong_place_is_not_repeated() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("settings"), "name: *hunter2\n").unwrap();
    for flag in ["--config-file=settings", "--root-password-file=hunter2"] {
        let output = Command::new(server_program()).arg(flag).current_dir(&dir).output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && !log.contains("hunter2"), "{log}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn passwords_among_the_arguments_are_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(
        dir.path(),
        &["--discovery-user=me:hunter2", "--discovery-password", "hunter2", "--name=kept"],
    );
    let line = fs::read_to_string(format!("/proc/{}/cmdline", server.pid())).unwrap().replace('\0', " ");
    assert!(line.contains("--discovery-user=me:xxxxxxx --discovery-password xxxxxxx --name=kept"), "{line}");
}
