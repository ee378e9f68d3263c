//! Preallocation on a nearly full ext4, which keeps the blocks of a failed `fallocate`; and a file system
//! without a size.

use super::{disk::Disk, load::connect};
use crate::support::{self, Server};
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_consensus::{OsDisk, Wal, WalOptions};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_storage::{Batch, Durability, Engine, Error, Table, fs::reserve_space};
use oxetcd_storage_bolt::Bolt;
use oxetcd_testkit::{http::http, skip};
use std::{fs::File, io::ErrorKind, os::unix::fs::MetadataExt, process::Command, sync::Arc};

const MIB: u64 = 1 << 20;

/// An empty ext4 without a reserve for root; `None` if the test is skipped.
fn ext4() -> Option<Disk> {
    Disk::new(200 * MIB).map_err(|why| skip(&why)).ok()
}

/// Rounded, because extent trees and directories take a few blocks.
fn free_mib(disk: &Disk) -> u64 {
    (oxetcd_fs::free_bytes(&disk.path()).unwrap() + MIB / 2) / MIB
}

fn leave_free(disk: &Disk, mib: u64) {
    let ballast = File::create_new(disk.path().join("ballast")).unwrap();
    oxetcd_fs::extend(&ballast, oxetcd_fs::free_bytes(&disk.path()).unwrap() - mib * MIB).unwrap();
}

#[test]
fn failed_preallocation_releases_its_blocks_and_keeps_the_earlier_reserve() {
    let Some(disk) = ext4() else { return };
    let path = disk.path().join("file");
    std::fs::write(&path, "data").unwrap();
    let file = File::options().write(true).open(&path).unwrap();
    reserve_space(&file, 0, 8 * MIB).unwrap();
    leave_free(&disk, 20);
    // After a restart, an engine knows only the file's length.
    for from in [8 * MIB, 4] {
        assert_eq!(reserve_space(&file, from, 100 * MIB).unwrap_err().kind(), ErrorKind::StorageFull);
        assert_eq!(free_mib(&disk), 20);
        assert_eq!(file.metadata().unwrap().blocks() * 512 / MIB, 8);
        assert_eq!(std::fs::read(&path).unwrap(), b"data");
    }
}

#[test]
fn wal_segments_that_do_not_fit_leave_the_free_space() {
    // No segment fits; the second does not; the second would fill the disk.
    for (before_mib, is_created, after_mib) in [(10, false, 10), (30, true, 10), (41, true, 21)] {
        let Some(disk) = ext4() else { return };
        leave_free(&disk, before_mib);
        let options = WalOptions { segment_bytes: 20 * MIB, ..WalOptions::default() };
        let wal = Wal::create(Arc::new(OsDisk), &disk.path().join("wal"), b"", options);
        assert_eq!((wal.is_ok(), free_mib(&disk)), (is_created, after_mib));
    }
}

#[test]
fn bolt_leaves_the_free_space_that_it_does_not_need() {
    // Its increment does not fit; its increment would fill the disk.
    for before_mib in [10, 19] {
        let Some(disk) = ext4() else { return };
        leave_free(&disk, before_mib);
        let engine = Bolt::open(disk.path().join("db")).unwrap();
        let put =
            |bytes| engine.commit(Batch::new().put(Table::Key, "k", vec![1; bytes]), Durability::Synced);
        put(100_000).unwrap();
        assert!(matches!(put(20 << 20), Err(Error::Full(_))));
        assert_eq!(free_mib(&disk), before_mib - 2, "only the reserve for deletions is allocated");
    }
}

#[test]
fn bolt_takes_deletions_in_pieces_instead_of_the_last_free_space() {
    let Some(disk) = ext4() else { return };
    leave_free(&disk, 17);
    let engine = Bolt::open(disk.path().join("db")).unwrap();
    // About 8 MiB. Deleting every ninth key copies all of its pages.
    let keys: Vec<_> = (0..18_000_u32).map(|number| number.to_be_bytes().to_vec()).collect();
    let mut batch = Batch::new();
    for key in &keys {
        _ = batch.put(Table::Key, key.clone(), vec![1; 400]);
    }
    engine.commit(&batch, Durability::Synced).unwrap();
    let delete = |keys: &[Vec<u8>]| {
        let mut batch = Batch::new();
        for key in keys.iter().step_by(9) {
            _ = batch.delete(Table::Key, key.clone());
        }
        engine.commit(&batch, Durability::Synced)
    };
    assert!(matches!(delete(&keys), Err(Error::Full(_))));
    for keys in keys.chunks(1800) {
        delete(keys).unwrap();
    }
    assert!(free_mib(&disk) >= 4, "{} MiB are left", free_mib(&disk));
}

#[test]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
fn lmdb_compaction_leaves_the_free_space() {
    let Some(disk) = ext4() else { return };
    let server = Server::start(&disk.path().join("data"), &["--backend=lmdb", "--max-txn-ops=1000"]);
    let post = |path, body: &str| assert_eq!(http(server.endpoint(), "POST", path, body).status, 200);
    let puts: Vec<_> = (0..1000).map(|key| format!(r#"{{"request_put":{{"key":"{key:04}"}}}}"#)).collect();
    for _ in 0..3 {
        post("/v3/kv/txn", &format!(r#"{{"success":[{}]}}"#, puts.join(",")));
    }
    leave_free(&disk, 16);
    post("/v3/kv/compaction", r#"{"revision":4,"physical":true}"#);
    assert!(free_mib(&disk) >= 12, "{} MiB are left", free_mib(&disk));
}

#[tokio::test]
#[ignore = "full tier"]
async fn file_system_without_a_size_is_not_full() {
    let dir = tempfile::tempdir().unwrap();
    let on_ramfs =
        format!(r#"exec unshare -rm sh -c 'mount -t ramfs none "$0" && exec "$@"' {:?}"#, dir.path());
    if !Command::new("sh").args(["-c", &format!("{on_ramfs} true")]).status().unwrap().success() {
        return skip("cannot mount a ramfs");
    }
    for engine in support::engines() {
        let setup = format!(r#"{on_ramfs} "$0" "$@""#);
        let server = Server::start_after(&setup, &dir.path().join("data"), &["--backend", engine]);
        let put = PutRequest { key: "k".into(), ..Default::default() };
        KvClient::new(connect(&server).await).put(put).await.unwrap();
        assert_eq!(
            http(server.endpoint(), "POST", "/v3/maintenance/defragment", "{}").status,
            200,
            "{engine}"
        );
    }
}
