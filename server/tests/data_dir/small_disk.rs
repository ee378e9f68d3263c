//! What a member says and leaves on a disk with little room.
#![cfg(target_os = "linux")]

use crate::support::Server;
use etcd_client::Client;
use std::{fs, path::PathBuf, process::Command};
use tempfile::TempDir;

const MIB: u64 = 1 << 20;

/// A member whose database is on a tmpfs of 300 MiB, which ends with its process. Its log is elsewhere.
struct OnSmallDisk {
    server: Server,
    /// The tmpfs, as this process reaches it.
    disk: PathBuf,
    _dirs: [TempDir; 2],
}

impl OnSmallDisk {
    fn start(flags: &[&str]) -> Option<Self> {
        let [dir, wal] = [(); 2].map(|()| TempDir::new().expect("a folder"));
        let mount = format!(
            r#"exec unshare -rm sh -c 'mount -t tmpfs -o size=300m none "$0" && exec "$@"' {:?}"#,
            dir.path()
        );
        if !Command::new("sh").args(["-c", &format!("{mount} true")]).status().expect("a shell").success() {
            oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
            return None;
        }
        let wal_dir = format!("--wal-dir={}", wal.path().join("wal").display());
        let flags = [flags, &[wal_dir.as_str()]].concat();
        let server = Server::start_after(&format!(r#"{mount} "$0" "$@""#), &dir.path().join("data"), &flags);
        let disk = format!("/proc/{}/root{}", server.pid(), dir.path().display()).into();
        Some(OnSmallDisk { server, disk, _dirs: [dir, wal] })
    }

    fn leave_free(&self, bytes: u64) {
        let free_bytes = oxetcd_fs::free_bytes(&self.disk).expect("a size");
        fs::write(self.disk.join("filler"), vec![0; (free_bytes - bytes) as usize]).expect("written");
    }
}

#[test]
#[ignore = "full tier"]
fn a_quota_beyond_the_disk_gets_a_warning() {
    let cases = [("bolt", 250, false), ("bolt", 310, true), ("memory", 310, false)];
    // sled needs 80 MiB free.
    let with_reserve =
        [("sled", 200, false), ("sled", 250, true)].into_iter().filter(|_| cfg!(feature = "sled"));
    for (engine, quota_mib, is_beyond) in cases.into_iter().chain(with_reserve) {
        let quota = format!("--quota-backend-bytes={}", quota_mib * MIB);
        let Some(member) = OnSmallDisk::start(&[&quota, &format!("--backend={engine}")]) else { return };
        let log = member.server.process().log();
        assert_eq!(log.contains("the disk will be full before the quota is reached"), is_beyond, "{log}");
    }
}

/// sled needs 80 MiB free, and the export leaves 64 more.
#[test]
#[cfg(feature = "sled")]
#[ignore = "full tier"]
fn an_export_leaves_the_engine_its_reserve() {
    for (free_mib, has_room) in [(120, false), (170, true)] {
        let Some(member) = OnSmallDisk::start(&["--backend=sled"]) else { return };
        member.leave_free(free_mib * MIB);
        let log = member.server.terminate_and_read();
        assert_eq!(log.contains("wrote the database for the official etcd"), has_room, "{log}");
        assert_eq!(log.contains("the official etcd may refuse this data dir"), !has_room, "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_defragmentation_without_room_logs_what_it_needs() {
    let Some(member) = OnSmallDisk::start(&["--backend=bolt"]) else { return };
    let mut client = Client::connect([member.server.url()], None).await.expect("connected");
    for key in 0..20 {
        client.put([key], vec![key; MIB as usize], None).await.expect("written");
    }
    // A hash commits the write buffer.
    client.hash().await.expect("hashed");
    member.leave_free(5 * MIB);
    client.defragment().await.expect_err("there is no room");
    member.server.wait_for_log("failed to defragment");
    let log = member.server.process().log();
    let line = log.lines().find(|line| line.contains("failed to defragment")).expect("a line");
    let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
    let figure = |name: &str| line[name].as_u64().unwrap_or_else(|| panic!("no {name} in {line}"));
    assert!(figure("in_use_bytes") > 20 * MIB && figure("free_bytes") < 20 * MIB, "{line}");
    client.put("afterwards", "v", None).await.expect("written");
}
