//! Words of the command line that look unusual, and mean what they mean to etcd's program.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use std::{
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    process::{Command, Output},
};

fn etcdctl(endpoint: &str, args: &[&OsStr]) -> Output {
    let run = Command::new(ETCDCTL).args(["--endpoints", endpoint]).args(args).output_in_time();
    run.expect("etcdctl can be started")
}

#[test]
fn accepts_unusual_endpoint_forms() {
    let server = Server::start();
    let (host, port) = server.endpoint().rsplit_once(':').expect("an address with a port");
    for endpoint in
        [format!("HTTP://{host}:{port}"), format!("http://user:pw@{host}:{port}"), format!(":{port}")]
    {
        let output = etcdctl(&endpoint, &["put", "key", "value"].map(OsStr::new));
        assert_eq!(output.stdout, b"OK\n", "{endpoint}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Names are UTF-8 in etcd's messages. Invalid bytes must not be converted into a different, valid name.
#[test]
fn non_utf8_name_is_refused() {
    let server = Server::start();
    let name = OsStr::from_bytes(b"a\xff");
    let [user, role, add, no_password] = ["user", "role", "add", "--no-password"].map(OsStr::new);
    for line in [&[user, add, name, no_password][..], &[role, add, name]] {
        let output = etcdctl(server.endpoint(), line);
        let problem = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(problem.ends_with("string field contains invalid UTF-8\n"), "{problem}");
        assert_eq!(output.status.code(), Some(1));
    }
    let (_, users, _) = server.ctl(&["user", "list"]);
    assert_eq!(users, "");
}

#[test]
fn save_and_restore_log_the_lines_that_scripts_wait_for_and_leave_no_spare_file() {
    let server = Server::start();
    let file = server.dir.path().join("s.db").display().to_string();
    let (_, _, log) = server.ctl(&["snapshot", "save", &file]);
    for line in
        ["opened snapshot stream; downloading", "completed snapshot read; closing", "fetched snapshot"]
    {
        assert!(log.contains(line), "no {line:?} in {log}");
    }
    let data = server.dir.path().join("restored");
    let restored = std::process::Command::new(env!("CARGO_BIN_EXE_etcdutl"))
        .args(["snapshot", "restore", &file, "--bump-revision=10", "--mark-compacted", "--data-dir"])
        .arg(&data)
        .output_in_time()
        .expect("etcdutl can be started");
    let log = String::from_utf8_lossy(&restored.stderr);
    for line in
        ["restoring snapshot", "bumping latest revision", "marking revision compacted", "restored snapshot"]
    {
        assert!(log.contains(line), "no {line:?} in {log}");
    }
    for entry in std::fs::read_dir(data.join("member/wal")).expect("a log") {
        let path = entry.expect("an entry").path();
        assert!(path.extension().is_none_or(|extension| extension != "tmp"), "{path:?}");
    }
}
