//! A member notices by itself that its records have changed on disk.

use crate::{
    harness::{
        ask,
        cluster::{Cluster, program, require_ours},
        member::Member,
        verdict::ask_until,
    },
    recovery::corruption::{assert_never_serves, flip},
    support::engines,
};
use oxetcd_api::etcdserverpb::{HashRequest, SnapshotRequest};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;
use oxetcd_testkit::beside;
use std::{fs, os::unix::fs::FileExt, process::Command};
use tonic::Status;

const MISMATCH: &str = "do not match their checksum";
const VALUE: &str = "balance=1000";

async fn sole_member(limits: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_limited(1, limits, flags).await;
    cluster.put_everywhere("account", VALUE).await;
    cluster
}

/// Changes the last bit of [`VALUE`] in the database file, while the member runs.
async fn flip_on_disk(member: &Member) {
    // A hash commits the write buffer.
    ask::maintenance(&member.url()).await.unwrap().hash(HashRequest {}).await.unwrap();
    let path = member.data_dir().join("member/snap/db");
    let (bytes, file) = (fs::read(&path).unwrap(), fs::File::options().write(true).open(&path).unwrap());
    for (at, _) in bytes.windows(VALUE.len()).enumerate().filter(|(_, bytes)| *bytes == VALUE.as_bytes()) {
        file.write_all_at(b"1", (at + VALUE.len() - 1) as u64).unwrap();
    }
}

async fn back_up(url: &str) -> Result<(), Status> {
    let mut stream = ask::maintenance(url).await?.snapshot(SnapshotRequest {}).await?.into_inner();
    while stream.message().await?.is_some() {}
    Ok(())
}

async fn assert_stops(member: &mut Member) {
    assert!(!member.end().await.success());
    assert!(member.log().contains(MISMATCH), "{}", member.log());
    assert_never_serves(member).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_sole_member_serves_only_after_the_command_that_it_names() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &[]).await;
    let member = cluster.member(0);
    member.terminate().await;
    flip(&member.data_dir());
    member.launch();
    assert_stops(member).await;

    let export = Command::new(beside("oxetcd-cli", "etcdutl"))
        .arg("export")
        .arg(member.data_dir())
        .arg("")
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&export.stdout).contains("balance=1001"), "{export:?}");
    let log = member.log();
    let accept = log.split('`').rfind(|part| part.starts_with("rm ")).expect("a command");
    assert!(Command::new("sh").args(["-c", accept]).status().unwrap().success());
    cluster.restart(0).await;
    cluster.assert_everywhere("account", Some("balance=1001")).await;

    // The accepted data are protected again.
    let member = cluster.member(0);
    member.terminate().await;
    flip(&member.data_dir());
    member.launch();
    assert_stops(member).await;
    // Repaired data need no command.
    flip(&member.data_dir());
    cluster.restart(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_fails_a_backup_and_the_periodic_check() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &[]).await;
    flip_on_disk(cluster.member(0)).await;
    assert!(back_up(&cluster.member(0).url()).await.is_err());
    assert_stops(cluster.member(0)).await;

    let mut cluster = sole_member("", &["--corrupt-check-time=300ms"]).await;
    flip_on_disk(cluster.member(0)).await;
    assert_stops(cluster.member(0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_large_store_is_verified_while_it_serves_even_after_a_crash() {
    if !require_ours() {
        return;
    }
    for is_killed in [false, true] {
        let mut cluster = sole_member("small_store_bytes=1", &[]).await;
        let member = cluster.member(0);
        flip_on_disk(member).await;
        match is_killed {
            true => member.kill(),
            false => member.terminate().await,
        }
        member.launch();
        assert_stops(member).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_member_raises_no_alarm_for_the_others() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &["--corrupt-check-time=500ms"]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    cluster.put_everywhere("account", VALUE).await;
    flip_on_disk(cluster.member(victim)).await;
    assert_stops(cluster.member(victim)).await;
    let url = cluster.member(leader).url();
    ask_until(|| ask::put(&url, "after", "")).await;
    assert_eq!(ask::alarms(&url).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_by_another_program_voids_the_checksum() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &[]).await;
    let member = cluster.member(0);
    member.terminate().await;
    // As a compaction by etcd does, this changes the records and the compacted revision.
    flip(&member.data_dir());
    let mut batch = Batch::new();
    for mark in ["scheduledCompactRev", "finishedCompactRev"] {
        batch.put(Table::Meta, mark, oxetcd_api::Revision::new(2, 0).to_bytes().to_vec());
    }
    Bolt::open(member.data_dir().join("member/snap/db")).unwrap().commit(&batch, Durability::Synced).unwrap();
    cluster.restart(0).await;
    cluster.assert_everywhere("account", Some("balance=1001")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn every_engine_keeps_the_checksum_through_compactions_and_crashes() {
    if !require_ours() {
        return;
    }
    for engine in engines() {
        let mut cluster = Cluster::start_with(&program(), 1, &["--backend", engine]).await;
        let file = cluster.member(0).data_dir().join("member/checksum");
        cluster.put_everywhere("key", "first").await;
        cluster.member(0).terminate().await;
        cluster.restart(0).await;
        for is_killed in [true, false] {
            let url = cluster.member(0).url();
            cluster.put_everywhere("key", "second").await;
            ask_until(|| ask::compact(&url)).await;
            cluster.put_everywhere("key", "third").await;
            back_up(&url).await.expect(engine);
            match is_killed {
                true => cluster.kill(0),
                false => cluster.member(0).terminate().await,
            }
            cluster.restart(0).await;
        }
        // Other records with the same revisions and log index do not pass for these.
        cluster.member(0).terminate().await;
        let mut statement = fs::read(&file).unwrap();
        statement[40] ^= 1;
        let crc = u64::from(crc32c::crc32c(&statement[..48]));
        statement[48..].copy_from_slice(&crc.to_le_bytes());
        fs::write(&file, statement).unwrap();
        cluster.member(0).launch();
        assert_stops(cluster.member(0)).await;
    }
}
