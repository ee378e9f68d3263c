//! A member with a large store starts from its index cache, and checks its database afterwards. Its snapshots
//! are copies of its file.

use crate::harness::{
    ask::{self, ANSWER_LIMIT, connect, within},
    cluster::{Cluster, require_ours},
    verdict::ask_until,
};
use crate::recovery::corruption::assert_never_serves;
use oxetcd_api::etcdserverpb::{DefragmentRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use std::{fs::File, os::unix::fs::FileExt};

const LOADED: &str = "loaded the index cache";
const MISMATCH: &str = "member/snap/corrupt.cache-mismatch";
const CHECKED: &str = "checked the database against the index cache";

/// A member that has restarted from its cache. Its key `leased` belongs to lease 7.
async fn restarted() -> Cluster {
    let mut cluster = Cluster::start_limited(1, "small_store_bytes=1000000,cache_tick_ms=50", &[]).await;
    let member = cluster.member(0);
    let url = member.url();
    let channel = connect(&url).await.unwrap();
    LeaseClient::new(channel.clone()).lease_grant(LeaseGrantRequest { id: 7, ttl: 3600 }).await.unwrap();
    KvClient::new(channel)
        .put(PutRequest { key: "leased".into(), lease: 7, ..Default::default() })
        .await
        .unwrap();
    let value = "v".repeat(64 << 10);
    for key in (0..30).map(|number| number.to_string()) {
        ask_until(|| ask::put(&url, &key, &value)).await;
    }
    let cache = member.data_dir().join("member/index-cache");
    member.process().wait_until_async(|| cache.exists().then_some(())).await.unwrap();
    member.terminate().await;
    member.launch();
    member.ready().await;
    assert!(member.log().contains(LOADED), "{}", member.log());
    member.logs(CHECKED, 1).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_key_that_was_revoked_and_compacted_stays_deleted_after_a_kill() {
    if !require_ours() {
        return;
    }
    let mut cluster = restarted().await;
    let member = cluster.member(0);
    let url = member.url();
    let mut leases = LeaseClient::new(connect(&url).await.unwrap());
    within(ANSWER_LIMIT, leases.lease_revoke(LeaseRevokeRequest { id: 7 })).await.unwrap();
    ask_until(|| ask::put(&url, "before", "v")).await;
    ask_until(|| ask::compact(&url)).await;
    ask_until(|| ask::put(&url, "after", "v")).await;
    let hash = ask_until(|| ask::hash_kv(&url, 0)).await.hash;
    member.kill();
    member.launch();
    member.ready().await;
    assert!(member.log().contains(LOADED), "{}", member.log());
    member.logs(CHECKED, 1).await;
    let url = member.url();
    assert_eq!(ask_until(|| ask::get(&url, "leased")).await.count, 0);
    assert_eq!(ask_until(|| ask::hash_kv(&url, 0)).await.hash, hash);

    let cache = member.data_dir().join("member/index-cache");
    let has_name = || std::fs::read(&cache).unwrap().windows(6).any(|bytes| bytes == b"leased");
    assert!(has_name());
    ask::maintenance(&url).await.unwrap().defragment(DefragmentRequest {}).await.unwrap();
    member.terminate().await;
    assert!(!has_name());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn damage_stops_the_member_and_its_next_start_reads_everything() {
    if !require_ours() {
        return;
    }
    let mut cluster = restarted().await;
    let member = cluster.member(0);
    member.terminate().await;
    let file = File::options().write(true).open(member.data_dir().join("member/snap/db")).unwrap();
    // The first page of every leaf of long values in the middle of the file gets a wrong id.
    let bytes = std::fs::read(member.data_dir().join("member/snap/db")).unwrap();
    for (id, page) in bytes.chunks(4096).enumerate().skip(150).take(150) {
        if page.starts_with(&(id as u64).to_le_bytes()) && page.ends_with(b"vvvv") {
            file.write_all_at(&[0; 8], id as u64 * 4096).unwrap();
        }
    }
    for is_from_cache in [true, false] {
        member.launch();
        assert!(!member.end().await.success());
        let log = member.log();
        assert!(log.contains("bbolt file is damaged"), "{log}");
        assert_eq!(log.contains(LOADED), is_from_cache, "{log}");
        assert!(!member.data_dir().join(MISMATCH).exists());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_snapshot_has_no_free_pages_and_is_repacked_near_the_quota() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(1).await;
    let url = cluster.member(0).url();
    // Each record gets a page of 4,096 bytes, but seven share four when they are repacked.
    let value = "v".repeat(2100);
    for key in (0..400).map(|number| (number % 300).to_string()) {
        ask_until(|| ask::put(&url, &key, &value)).await;
    }
    ask_until(|| ask::compact(&url)).await;
    let copied_bytes = cluster.backup(0).await.metadata().unwrap().len();
    assert!((300 * 4096..330 * 4096).contains(&copied_bytes), "{copied_bytes}");
    cluster.member(0).terminate().await;
    cluster.member(0).flags.push("--quota-backend-bytes=1500000".to_owned());
    cluster.restart(0).await;
    assert!(cluster.backup(0).await.metadata().unwrap().len() < 200 * 4096);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_mismatch_with_the_cache_is_remembered_until_the_records_match_again() {
    if !require_ours() {
        return;
    }
    let mut cluster = restarted().await;
    let member = cluster.member(0);
    let [db, cache, finding] =
        ["member/snap/db", "member/index-cache", MISMATCH].map(|name| member.data_dir().join(name));
    // Changes the first letter of the key in the oldest record, which is near the start of its page.
    let rename_key = |letter: &[u8]| {
        let file = File::options().write(true).open(&db).unwrap();
        for (id, page) in std::fs::read(&db).unwrap().chunks(4096).enumerate() {
            if let Some(at) = page[..128].windows(5).position(|bytes| bytes == b"eased") {
                file.write_all_at(letter, (id * 4096 + at - 1) as u64).unwrap();
            }
        }
    };
    for is_repaired in [true, false] {
        member.terminate().await;
        rename_key(b"t");
        member.launch();
        assert!(!member.end().await.success());
        assert_never_serves(member).await;
        assert!(
            [&finding, &cache].iter().all(|file| member.log().contains(file.to_str().unwrap())),
            "{}",
            member.log()
        );
        if is_repaired {
            rename_key(b"l");
        } else {
            std::fs::remove_file(&cache).unwrap();
            assert_never_serves(member).await;
            std::fs::remove_file(&finding).unwrap();
        }
        member.launch();
        member.ready().await;
        let url = member.url();
        assert_eq!(ask_until(|| ask::get(&url, "leased")).await.count, i64::from(is_repaired));
        assert!(!finding.exists());
    }
}
