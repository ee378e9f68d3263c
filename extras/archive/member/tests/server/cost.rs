//! How much a restore reads, and what it leaves on disk.

use super::{Archive, put, stop};
use crate::harness::{ask, verdict::ask_until};
use oxetcd_testkit::{Server, beside, skip};
use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

const VALUES: usize = 16;
const VALUE_BYTES: usize = 500_000;

/// The bytes that a restore up to `revision` reads. A shell's counters include those of its finished
/// children.
fn read_bytes(archive: &Archive, revision: i64) -> usize {
    let script = r#""$0" archive restore "$1" --to-revision="$2" --output="$2.db" && cat /proc/$$/io; exit"#;
    let mut shell = Command::new("sh");
    shell
        .args(["-c", script])
        .arg(beside("oxetcd-cli", "etcdutl"))
        .args([&archive.url, &revision.to_string()]);
    let output = shell.current_dir(archive.dir.path()).output().expect("sh starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let bytes = text.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok());
    bytes.unwrap_or_else(|| panic!("{output:?}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn replayed_compactions_do_not_read_the_store() {
    if !Path::new("/proc/self/io").exists() {
        return skip("the system does not count a process's reads");
    }
    let archive = Archive::new();
    let server = Server::start(&archive.path("data"), &[]);
    let url = server.url();
    let value = "v".repeat(VALUE_BYTES);
    for key in (0..VALUES).map(|number| format!("large/{number}")) {
        ask_until(|| ask::put(&url, &key, &value)).await;
    }
    stop(server);
    let server = archive.start("data", &[]);
    let url = server.url();
    let first = put(&url, "first").await;
    archive.reaches(first).await;
    let mut last = first;
    for _ in 0..10 {
        ask_until(|| ask::compact(&url)).await;
        last = put(&url, "later").await;
    }
    archive.reaches(last).await;
    stop(server);
    let [without, with] = [first, last].map(|revision| read_bytes(&archive, revision));
    assert!(with < without + VALUES * VALUE_BYTES, "{with} bytes with compactions, {without} without");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restore_follows_a_link_and_removes_the_database_of_a_killed_one() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "key").await).await;
    let leftover = archive.path("old.db.part.etcdutl-restore");
    fs::create_dir(&leftover).unwrap();
    fs::write(leftover.join("db"), "values").unwrap();
    fs::write(archive.path("old.db"), "").unwrap();
    symlink("old.db", archive.path("latest.db")).unwrap();
    archive.run("restore", &["--output=latest.db"]).unwrap();
    assert!(!leftover.exists() && archive.path("old.db").metadata().unwrap().len() > 0);
}
