//! What the tools say to an operator who has lost a quorum, or is looking for space.
//!
//! covers: etcdctl snapshot save --consistency
//! covers: etcdutl recover --wal-dir
//! covers: etcdutl export --wal-dir

use super::{
    deadline::OutputInTime as _,
    hints::screen,
    server::{PATIENCE, Server},
};
use oxetcd_testkit::{free_address, poll};
use std::{process::Command, time::Duration};

/// Runs etcdutl in the server's directory, and returns whether it succeeded, and its stderr.
fn utl(server: &Server, line: &str) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdutl"));
    let output = command.args(line.split(' ')).current_dir(&server.dir).output_in_time().expect("it starts");
    (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Saves a snapshot in the server's directory, and returns the stderr of that command.
fn save(server: &Server, name: &str) -> String {
    let (code, _, stderr) =
        server.ctl(&["snapshot", "save", &server.dir.path().join(name).to_string_lossy()]);
    assert_eq!(code, Some(0), "{stderr}");
    stderr
}

/// Adds a voter that never starts, and waits until the server has no leader.
fn lose_quorum(server: &Server) {
    let peer_urls = format!("--peer-urls=http://{}", free_address());
    assert_eq!(server.ctl(&["member", "add", "absent", &peer_urls]).0, Some(0));
    let has_no_leader = || server.ctl(&["endpoint", "status"]).1.contains("no leader");
    assert!(poll::until(PATIENCE, Duration::from_millis(100), has_no_leader));
}

#[test]
#[ignore = "full tier"]
fn a_member_without_a_leader_replaces_no_backup_and_a_restore_that_drops_members_warns() {
    let server = Server::start();
    assert!(!save(&server, "one.db").contains("Warning"));
    lose_quorum(&server);
    let current = server.dir.path().join("one.db");
    let saved = std::fs::read(&current).unwrap();
    let (code, _, stderr) = server.ctl(&["snapshot", "save", &current.to_string_lossy()]);
    assert!(code != Some(0) && stderr.contains("--consistency=s"), "{stderr}");
    assert!(std::fs::read(&current).unwrap() == saved);
    assert!(save(&server, "two.db").contains("Warning: no member that answers has a leader"));
    let replaced = server.dir.path().join("two.db");
    assert_eq!(server.ctl(&["snapshot", "save", "--consistency=s", &replaced.to_string_lossy()]).0, Some(0));
    for (arguments, warns) in [
        ("one.db --data-dir=a", false),
        ("two.db --data-dir=b", true),
        ("two.db --data-dir=c --initial-cluster=default=http://localhost:2380", false),
    ] {
        let (is_restored, stderr) = utl(&server, &format!("snapshot restore {arguments}"));
        assert!(is_restored, "{stderr}");
        assert_eq!(stderr.contains("a cluster of 2 members"), warns, "{arguments}: {stderr}");
    }
}

#[test]
#[ignore = "full tier"]
fn the_hint_after_a_timeout_depends_on_whether_any_endpoint_runs() {
    let server = Server::start();
    lose_quorum(&server);
    let dead = free_address();
    let other = free_address().to_string();
    for (endpoint, hint) in [(server.endpoint(), "may have lost its quorum"), (&other, "Hint: start `etcd`")]
    {
        let line = format!("ETCDCTL_COMMAND_TIMEOUT=2s etcdctl --endpoints={endpoint},{dead} get k");
        let shown = screen(server.dir.path(), "xterm", &line);
        assert!(shown.contains(hint), "{shown}");
    }
}

#[test]
#[ignore = "full tier"]
fn recover_and_export_read_a_separate_wal() {
    let wal = tempfile::tempdir().expect("a directory");
    let flag = format!("--wal-dir={}", wal.path().join("wal").display());
    let mut server = Server::start_with("http", &[&flag]);
    server.put("key", "value");
    server.stop();
    for command in ["recover --dry-run --data-dir=data", "export data key"] {
        let (_, stderr) = utl(&server, command);
        assert!(stderr.contains("if the member ran with --wal-dir"), "{command}: {stderr}");
        assert_eq!(utl(&server, &format!("{command} {flag}")), (true, String::new()), "{command}");
    }
    let (has_passed, stderr) =
        utl(&server, &format!("recover --dry-run --data-dir=data --data-dir=other {flag}"));
    assert!(!has_passed && stderr.contains("one --wal-dir for each --data-dir"), "{stderr}");
}

#[test]
#[ignore = "full tier"]
fn top_says_when_history_fills_the_database() {
    let server = Server::start();
    let value = "v".repeat(500_000);
    let tells_of_history =
        |prefix| server.ctl(&["top", "--interval=100ms", prefix]).2.contains("probably history");
    for key in ["a/1", "a/2", "a/3", "a/4"] {
        server.put(key, &value);
    }
    assert!(!tells_of_history(""));
    for _ in 0..12 {
        server.put("b/1", &value);
    }
    assert!(poll::until(PATIENCE, Duration::ZERO, || tells_of_history("")));
    assert!(!tells_of_history("b/"), "the other prefixes could explain the size");
}
