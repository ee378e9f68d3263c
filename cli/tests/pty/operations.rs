//! Reports for operators: the live view of the store, and the data that a recovery would lose.
//!
//! covers: etcdctl top --interval --once --depth --limit --sort

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
    terminal::Terminal,
};
use oxetcd_testkit::relay::Relay;
use std::{fs, path::Path, process::Command};

#[test]
fn top_follows_changes_on_a_terminal() {
    let server = Server::start();
    for key in ["a/1", "a/2", "b/1"] {
        server.ctl(&["put", key, "one"]);
    }
    let mut terminal = Terminal::open(&server, &["top", "--interval=100ms"]);
    terminal.expect("  a/\r\n");
    server.ctl(&["put", "c/1", "two"]);
    terminal.expect("  c/\r\n");
    server.ctl(&["del", "--prefix", "a/"]);
    // After the deletion, a refresh shows two keys.
    terminal.expect("   2 ");
    terminal.interrupt();
    assert_eq!(terminal.wait().code(), Some(0));
}

#[test]
fn top_prints_once_without_a_terminal() {
    let server = Server::start();
    for key in ["x/a/1", "x/a/2", "x/b/1", "y"] {
        server.ctl(&["put", key, "one"]);
    }
    let (code, shown, problem) =
        server.ctl(&["top", "x/", "--depth=1", "--limit=1", "--sort=keys", "--interval=100ms"]);
    assert_eq!(code, Some(0), "{problem}");
    let prefixes: Vec<_> =
        shown.lines().skip(2).map(|line| line.split_whitespace().collect::<Vec<_>>()).collect();
    let cells: Vec<_> = prefixes.iter().map(|row| [row[0], row[1], row[row.len() - 1]]).collect();
    assert_eq!(cells, [["3", "24", "(all)"], ["2", "16", "x/a/"], ["1", "8", "others)"]], "{shown}");
    assert_eq!(server.ctl(&["top", "--once", "--sort=nothing"]).0, Some(128));
}

fn recover(args: &[&str]) -> (Option<i32>, String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_etcdutl")).arg("recover").args(args).output_in_time();
    let output = output.expect("etcdutl can be started");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// Copies the log of a member, which may be running.
fn copy_log(from: &Path, to: &Path) {
    let from = from.join("member/wal");
    let to = to.join("member/wal");
    fs::create_dir_all(&to).expect("a folder can be made");
    for entry in fs::read_dir(from).expect("there is a log") {
        let entry = entry.expect("it can be listed");
        if entry.file_name().to_string_lossy().ends_with(".wal") {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("it can be copied");
        }
    }
}

#[test]
fn recover_dry_run_reports_losses() {
    let mut server = Server::start();
    server.ctl(&["put", "before", "1"]);
    let full = server.dir.path().join("data");
    let early = server.dir.path().join("early");
    copy_log(&full, &early);
    server.ctl(&["put", "after1", "1"]);
    server.ctl(&["del", "after1"]);
    server.stop();
    let dirs = [&early, &full].map(|dir| format!("--data-dir={}", dir.display()));
    let (code, shown, problem) = recover(&["--dry-run", &dirs[0], &dirs[1]]);
    assert_eq!(code, Some(0), "{problem}");
    let (of_early, of_full) = shown.split_once("data: member").expect("both are shown");
    assert!(
        of_early.contains("1 voters, 2 members inspected")
            && of_early.contains("these logs contain every acknowledged write")
    );
    assert!(of_early.contains("lost, although acknowledged") && of_early.contains("\"after1\""));
    assert!(
        of_full.contains("<- loses least") && of_full.contains("nothing in these logs is lost"),
        "{shown}"
    );
    // A second dry run succeeds too, because the first changed nothing.
    assert_eq!(recover(&["--dry-run", &dirs[0], &dirs[1]]).0, Some(0));
    let (code, _, problem) = recover(&[&dirs[1]]);
    assert!(code == Some(1) && problem.contains("--force-new-cluster"), "{problem}");
    assert_eq!(recover(&["--dry-run"]).0, Some(1));
    assert_eq!(recover(&["--dry-run", "--data-dir=/nowhere"]).0, Some(1));

    copy_log(&early, &full);
    let (code, shown, problem) = recover(&["--dry-run", &dirs[1]]);
    assert!(
        code == Some(1) && shown.is_empty() && problem.contains("but its log ends at"),
        "{shown}{problem}"
    );
}

/// A relay to `endpoint` that forwards `bytes` bytes of responses, then stalls with the connection open.
fn stalling(endpoint: &str, bytes: u64) -> Relay {
    let relay = Relay::start_on_thread(move |connection| async move {
        let (mut requests, mut responses) = connection.dial().await.expect("the server listens");
        tokio::join!(requests.forward(), responses.forward_up_to(bytes));
        std::future::pending::<()>().await;
    });
    relay.set_target(endpoint);
    relay
}

#[test]
#[ignore = "full tier"]
fn a_snapshot_that_hangs_ends_with_the_timeout() {
    let server = Server::start();
    let value = "x".repeat(100_000);
    for number in 0..5 {
        assert_eq!(server.ctl(&["put", &format!("key{number}"), &value]).0, Some(0));
    }
    let file = server.dir.path().join("copy.db");
    let relay = stalling(server.endpoint(), 200_000);
    let output = Command::new(ETCDCTL)
        .args(["--endpoints", &relay.address().to_string()])
        .args(["--command-timeout=3s", "snapshot", "save"])
        .arg(&file)
        .output_in_time()
        .expect("etcdctl can be started");
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("context deadline exceeded"), "{output:?}");
    let left = fs::read_dir(server.dir.path()).expect("a folder").flatten();
    assert!(left.into_iter().all(|entry| !entry.file_name().to_string_lossy().starts_with("copy")));
}
