//! Disks that do not lose power, but fail: full ones, ones that hang, ones that do not write for a while.

use crate::{
    power::{
        FLAGS,
        disk::{BYTES, Disk},
        load::connect,
        number,
    },
    support::{Exited, Server},
};
use oxetcd_api::{
    etcdserverpb::{PutRequest, RangeRequest},
    mvccpb::KeyValue,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::{Signal, skip};
use std::{collections::BTreeSet, fs, io::Write, path::Path, time::Duration};
use tokio::task::JoinSet;
use tonic::transport::Channel;

/// How long a disk hangs, in seconds, unless `OXETCD_HANG_S` says otherwise.
const HANG_S: u64 = 4;
/// Enough for the engine to catch up with the log.
const FREED_BYTES: u64 = 150_000_000;

/// Puts a new key, and returns whether the put was acknowledged.
async fn put(channel: Channel, number: usize, bytes: usize) -> bool {
    let key = format!("k{number:06}").into();
    let value = vec![7; bytes].into();
    KvClient::new(channel).put(PutRequest { key, value, ..Default::default() }).await.is_ok()
}

/// Writes keys one after the other until the member gives up. Returns how many it has acknowledged.
async fn fill(server: &Server, first: usize, bytes: usize) -> usize {
    let channel = Channel::from_shared(server.url()).expect("a URL").connect_lazy();
    let mut number = first;
    while put(channel.clone(), number, bytes).await {
        number += 1;
        assert!(number < 20_000, "the disk never failed");
    }
    number
}

/// All keys that there are. None may have been written twice.
async fn keys(server: &Server) -> BTreeSet<String> {
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), keys_only: true, ..Default::default() };
    let found = KvClient::new(connect(server).await).range(all).await.expect("a read").into_inner().kvs;
    let name = |kv: KeyValue| {
        let name = String::from_utf8_lossy(&kv.key).into_owned();
        assert_eq!(kv.version, 1, "{name} was written more than once");
        name
    };
    found.into_iter().map(name).collect()
}

async fn expect_all(server: &Server, acknowledged: impl IntoIterator<Item = usize>) {
    let found = keys(server).await;
    let lost: Vec<_> =
        acknowledged.into_iter().filter(|key| !found.contains(&format!("k{key:06}"))).collect();
    assert!(lost.is_empty(), "acknowledged and lost, of {} keys: {lost:?}", found.len());
}

/// Asserts that the server exits by itself and logs the cause.
fn expect_stopped(server: Server) {
    let (status, log) = server.wait();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(!log.contains("panicked") && log.contains("stopping after a fatal error"), "{log}");
}

/// Takes all room that is left.
fn fill_up(path: &Path) {
    let mut file = fs::File::create(path).expect("a name needs no room");
    for bytes in [1 << 20, 4096, 1] {
        while file.write_all(&vec![1; bytes]).is_ok() {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_full_disk_loses_nothing() {
    // Space for two WAL segments, a margin, and the ballast that is freed at the end.
    let disk = match Disk::new(220_000_000 + FREED_BYTES) {
        Ok(disk) => disk,
        Err(why) => return skip(&why),
    };
    let data_dir = disk.path().join("data");
    let ballast = disk.path().join("ballast");
    let reserved = fs::File::create(&ballast).expect("made");
    rustix::fs::fallocate(reserved, rustix::fs::FallocateFlags::empty(), 0, FREED_BYTES)
        .expect("there is room");
    let flags = ["--quota-backend-bytes", "-1"];
    let server = Server::start(&data_dir, &flags);
    let acknowledged = fill(&server, 0, 500_000).await;
    expect_stopped(server);
    fill_up(&disk.path().join("rest"));
    let mut later = acknowledged + 1..acknowledged + 1;
    match Server::try_start(&data_dir, &flags) {
        // The member serves until its engine's first commit, or until the WAL's preallocated space runs out.
        Ok(server) => {
            later.end = fill(&server, later.start, 500_000).await;
            let (status, log) = server.wait();
            assert!(status.code() == Some(1) && !log.contains("panicked"), "{status}: {log}");
        }
        Err(Exited { output, .. }) => {
            assert!(output.contains("No space left") && !output.contains("panicked"), "{output}");
        }
    }
    fs::remove_file(ballast).expect("it is there");
    expect_all(&Server::start(&data_dir, &flags), (0..acknowledged).chain(later)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn disk_that_hangs_only_delays_writes() {
    let disk = match Disk::new(BYTES) {
        Ok(disk) => disk,
        Err(why) => return skip(&why),
    };
    let server = Server::start(&disk.path().join("data"), &FLAGS);
    let channel = connect(&server).await;
    let hanging = disk.hang();
    let mut puts = JoinSet::new();
    for number in 0..50 {
        let channel = channel.clone();
        puts.spawn(async move { (number, put(channel, number, 1000).await) });
    }
    // The sleep sets how long the disk hangs; it is not for synchronisation.
    tokio::time::sleep(Duration::from_secs(number("OXETCD_HANG_S", HANG_S))).await;
    assert!(
        puts.try_join_next().is_none_or(|done| !done.expect("it does not panic").1),
        "acknowledged without a disk"
    );
    drop(hanging);
    let done = puts.join_all().await;
    assert!(server.is_running());
    // Puts that timed out may still have been applied.
    expect_all(&server, done.into_iter().filter(|(_, done)| *done).map(|(number, _)| number)).await;
    assert!(put(channel, 100, 1000).await, "it works as before");
}

/// After a failed sync, the page cache holds data that the device lacks. The next start must not rely on that
/// data, or a power cut would leave a hole.
async fn a_failed_sync_is_not_built_on(engine: &str) {
    let disk = match Disk::failing(48 << 20) {
        Ok(disk) => disk,
        Err(why) => return skip(&why),
    };
    let data_dir = disk.path().join("data");
    let flags = [&["--backend", engine][..], &FLAGS].concat();
    let server = Server::start(&data_dir, &flags);
    let failed_at = fill(&server, 0, 100_000).await;
    expect_stopped(server);
    disk.heal();

    let server = Server::start(&data_dir, &flags);
    let channel = connect(&server).await;
    // Skips the write whose outcome is unknown.
    for number in failed_at + 1..failed_at + 50 {
        assert!(put(channel.clone(), number, 10_000).await, "the device writes again");
    }
    server.process().signal(Signal::STOP);
    let copy = disk.cut();
    server.process().signal(Signal::CONT);
    let found = Server::start(&copy.path().join("data"), &flags);
    expect_all(&found, (0..failed_at).chain(failed_at + 1..failed_at + 50)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn lmdb_does_not_build_on_a_failed_sync() {
    a_failed_sync_is_not_built_on("lmdb").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "sled")]
#[ignore = "full tier"]
async fn sled_does_not_build_on_a_failed_sync() {
    a_failed_sync_is_not_built_on("sled").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn bolt_does_not_build_on_a_failed_sync() {
    a_failed_sync_is_not_built_on("bolt").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_system_that_cannot_allocate_is_not_written_block_by_block() {
    let dir = tempfile::tempdir().unwrap();
    let on_ramfs =
        format!(r#"exec unshare -rm sh -c 'mount -t ramfs none "$0" && exec "$@"' {:?}"#, dir.path());
    if !std::process::Command::new("sh").args(["-c", &format!("{on_ramfs} true")]).status().unwrap().success()
    {
        return skip("cannot mount a ramfs");
    }
    let server = Server::start_after(&format!(r#"{on_ramfs} "$0" "$@""#), &dir.path().join("data"), &[]);
    assert!(put(connect(&server).await, 0, 1000).await);
    let writes = oxetcd_testkit::usage::write_calls(server.pid()).unwrap();
    assert!(writes < 5000, "{writes} writes; a segment of the log has 15,625 blocks");
}
