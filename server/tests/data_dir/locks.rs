//! One process per data dir: a second one detects the first, and changes nothing.
//!
//! Locks belong to open files, so that the test itself can play etcd's own server, or an older version of
//! ours.

use crate::{
    state::{connect, snap, write},
    support::{Server, files},
};
use nix::{
    fcntl::{FcntlArg, Flock, FlockArg, fcntl},
    libc,
};
use std::{
    fs::File,
    path::{Path, PathBuf},
};

/// The lock that etcd takes on Linux.
fn take_as_etcd(file: &File) -> bool {
    let whole = libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    fcntl(file, FcntlArg::F_OFD_SETLK(&whole)).is_ok()
}

fn log_file(dir: &Path) -> File {
    let newest: PathBuf = files(&dir.join("member/wal"), "wal").pop().expect("a log");
    File::options().read(true).write(true).open(newest).expect("it can be opened")
}

/// Every file with its length and time of change.
fn all_files(dir: &Path) -> Vec<(PathBuf, u64, std::time::SystemTime)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).expect("a folder").flatten() {
        let about = entry.metadata().expect("it is there");
        match about.is_dir() {
            true => found.extend(all_files(&entry.path())),
            false => found.push((entry.path(), about.len(), about.modified().expect("a time"))),
        }
    }
    found.sort();
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(target_os = "linux")]
#[ignore = "full tier"]
async fn a_data_dir_in_use_is_left_alone() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &[]);
    write(&connect(&server.url()).await, "first").await;
    assert!(!take_as_etcd(&log_file(dir.path())), "etcd would start beside this server");
    let as_older = || Flock::lock(log_file(dir.path()), FlockArg::LockExclusiveNonblock);
    assert!(as_older().is_err(), "an older version would start beside this server");
    assert!(server.terminate().success());

    // Simulate a snapshot that etcd is receiving from its leader.
    std::fs::write(snap(dir.path()).join("tmp123"), "half").expect("written");
    let before = all_files(dir.path());
    let refused = |who: &str| {
        let refusal =
            Server::try_start(dir.path(), &[]).err().unwrap_or_else(|| panic!("started beside {who}"));
        let named = format!("the data dir {} is in use", dir.path().display());
        assert!(refusal.output.contains(&named), "{who}: {}", refusal.output);
        assert_eq!(all_files(dir.path()), before, "{who}");
    };
    let etcd = log_file(dir.path());
    assert!(take_as_etcd(&etcd));
    refused("etcd");
    drop(etcd);
    let older = as_older().expect("nobody has it");
    refused("an older version");
    drop(older);
    assert!(Server::start(dir.path(), &[]).terminate().success());
}
