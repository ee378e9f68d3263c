//! Commands that talk to more than the members of `--endpoints`: to another cluster, or to each member by
//! itself.
//!
//! covers: etcdctl make-mirror --dest-cacert --dest-insecure-transport
//! covers: etcdctl cluster-health --forever
//! covers: etcdctl2 cluster-health --forever
//! covers: etcdctl top --once --depth --limit --sort --interval
//! covers: etcdutl recover --data-dir --dry-run
//! covers: etcdctl2 backup --data-dir --wal-dir --backup-dir --backup-wal-dir --with-v3
//! covers: etcdutl migrate-v2 --cacert --cert --key --from-cacert --from-cert --from-key

use super::{
    deadline::{OutputInTime as _, exit_in_time},
    server::{ETCDCTL, Server},
    terminal::Terminal,
};
use std::process::Command;

const ETCDUTL: &str = env!("CARGO_BIN_EXE_etcdutl");

#[test]
fn a_mirror_can_be_encrypted() {
    let server = Server::start();
    let destination = Server::start_encrypted();
    server.ctl(&["put", "a", "1"]);
    let address = format!("https://{}", destination.endpoint());
    let certificate = destination.certificate().to_string_lossy().into_owned();
    let trusted = format!("--dest-cacert={certificate}");
    let mut mirror =
        Terminal::open(&server, &["make-mirror", &address, &trusted, "--dest-insecure-transport=false"]);
    super::signals::restore_interrupt();
    let audience = Command::new(ETCDCTL)
        .args(["--endpoints", &address, "--cacert", &certificate, "--command-timeout=100s"])
        .args(["watch", "a", "--rev=1", "--", "sh", "-c", "kill -INT $PPID"])
        .spawn()
        .expect("etcdctl can be started");
    // The watcher interrupts itself when the mirrored key arrives.
    assert!(!exit_in_time(audience).success());
    mirror.interrupt();
    assert!(!mirror.wait().success());

    let (code, _, problem) = server.ctl(&["make-mirror", &address, "--dest-cacert=/no/such/file"]);
    assert_eq!(
        (code, problem.as_str()),
        (Some(128), "Error: open /no/such/file: no such file or directory\n")
    );
}

#[test]
#[ignore = "full tier"]
fn cluster_health_queries_each_member() {
    let server = Server::start();
    // The member's advertised address has no listener, or belongs to another server.
    let (_, members, _) = server.ctl(&["member", "list"]);
    let id = members.split(',').next().expect("there is one").to_owned();
    let (_, said, problem) = server.ctl(&["cluster-health"]);
    assert!(said.contains(&format!("member {id} ")), "{said}{problem}");
    let mut terminal = Terminal::open(&server, &["cluster-health", "--forever"]);
    terminal.expect("next check after 10 second...");
    terminal.interrupt();
    assert_eq!(terminal.wait().code(), Some(0));

    let output = Command::new(ETCDCTL)
        .args(["cluster-health", "--endpoints=127.0.0.1:1", "--command-timeout=1s"])
        .output_in_time()
        .expect("etcdctl can be started");
    assert_eq!(output.status.code(), Some(1));
    let said = String::from_utf8_lossy(&output.stdout);
    assert_eq!(said, "cluster may be unhealthy: failed to list members\n");
}

#[test]
#[ignore = "full tier"]
fn the_largest_prefixes_are_shown_once() {
    let server = Server::start();
    for key in ["a/1", "a/2", "b/1"] {
        server.ctl(&["put", key, "x"]);
    }
    let flags = ["--once", "--depth=1", "--limit=1", "--sort=keys", "--interval=1s"];
    let (code, said, problem) = server.ctl(&[&["top"], &flags[..]].concat());
    assert_eq!(code, Some(0), "{problem}");
    assert!(said.contains(" a/\n") && !said.contains(" b/\n"), "{said}");
}

#[test]
fn recover_requires_a_data_dir() {
    let recover = |args: &[&str]| {
        let output =
            Command::new(ETCDUTL).arg("recover").args(args).output_in_time().expect("it can be started");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (code, problem) = recover(&["--dry-run"]);
    assert_eq!(code, Some(1));
    assert!(problem.starts_with("Error: required flag(s) \"data-dir\" not set"), "{problem}");
    assert_eq!(recover(&["--data-dir=/no/such", "--dry-run"]).0, Some(1));
}

#[test]
fn backup_copies_stopped_member_data_dir() {
    let mut server = Server::start();
    server.ctl(&["put", "k", "v"]);
    server.stop();
    let place = |name: &str| server.dir.path().join(name);
    let flag = |name: &str, at: &str| format!("--{name}={}", place(at).display());
    let backup = |args: &[String]| {
        let output = Command::new(ETCDCTL).env("ETCDCTL_API", "2").arg("backup").args(args).output_in_time();
        let output = output.expect("etcdctl can be started");
        assert_eq!(output.stdout, b"");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let from = flag("data-dir", "data");
    let (code, said) = backup(&[from.clone(), flag("backup-dir", "copy"), "--with-v3".to_owned()]);
    assert_eq!(code, Some(0), "{said}");
    assert!(said.ends_with("copy; start it with `etcd --force-new-cluster`\n"), "{said}");
    assert!(place("copy/member/snap/db").is_file() && place("copy/member/wal").is_dir());
    // A WAL outside the data dir.
    std::fs::rename(place("data/member/wal"), place("log")).expect("it is there");
    let elsewhere = [
        from.clone(),
        flag("wal-dir", "log"),
        flag("backup-dir", "second"),
        flag("backup-wal-dir", "second-log"),
    ];
    assert_eq!(backup(&elsewhere).0, Some(0));
    assert!(place("second-log").is_dir() && !place("second/member/wal").exists());
    let (code, said) = backup(&[from.clone(), flag("backup-dir", "third")]);
    assert_eq!(code, Some(1));
    assert!(said.ends_with("data/member/wal: no such file or directory\n"), "{said}");
    assert_eq!(backup(&[from]), (Some(1), "--data-dir and --backup-dir are required\n".to_owned()));
}

#[test]
fn migrate_v2_reports_missing_files() {
    let migrate = |args: &[&str]| {
        let output =
            Command::new(ETCDUTL).arg("migrate-v2").args(args).output_in_time().expect("it can be started");
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or("").to_owned(),
        )
    };
    let missing = "Error: open /no/such: no such file or directory".to_owned();
    let from = "--from=https://127.0.0.1:1";
    assert_eq!(migrate(&[from, "--from-cacert=/no/such"]), (Some(128), missing.clone()));
    assert_eq!(migrate(&[from, "--from-cert=/no/such", "--from-key=/no/such"]), (Some(128), missing.clone()));
    let half = "Error: KeyFile and CertFile must both be present";
    assert!(migrate(&[from, "--from-cert=/no/such"]).1.starts_with(half));
    assert_eq!(migrate(&[]).0, Some(1));
    let no_log = "Error: stat /no/such/member/wal: no such file or directory".to_owned();
    assert_eq!(migrate(&["--data-dir=/no/such", "--cacert=/none"]), (Some(1), no_log.clone()));
    assert_eq!(migrate(&["--data-dir=/no/such", "--cert=/none", "--key=/none"]), (Some(1), no_log));
}
