//! Compaction: automatic, interrupted, and on a full disk.

use crate::support::{Server, failpoints::Failpoints, http_get, start_limited, wait_until};
use etcd_client::{Client, DeleteOptions, GetOptions, Txn, TxnOp};
use std::{fs, process::Command};

#[tokio::test]
async fn periodic_auto_compaction_removes_old_revisions() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--auto-compaction-retention", "100ms"]);
    let mut client = Client::connect([server.url()], None).await?;
    for value in 0..10 {
        client.put("k", value.to_string(), None).await?;
    }
    let first = Some(GetOptions::new().with_revision(2));
    wait_until("revision 2 is compacted", async || client.get("k", first.clone()).await.is_err()).await;
    assert_eq!(client.get("k", None).await?.kvs()[0].value(), b"9");
    let metrics = http_get(server.endpoint(), "/metrics").1;
    assert!(!metrics.contains("etcd_debugging_mvcc_compact_revision -1\n"));
    Ok(())
}

// Multi-threaded, so that the client can respond to the server's shutdown while the test thread blocks.
#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_that_pauses_does_not_keep_a_member_from_stopping()
-> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let slow = ["--compaction-batch-limit", "1", "--compaction-sleep-interval", "1h"];
    let server = Server::start(dir.path(), &slow);
    let mut client = Client::connect([server.url()], None).await?;
    for value in 0..10 {
        client.put("k", value.to_string(), None).await?;
    }
    client.compact(5, None).await?;
    // The shutdown must interrupt the compaction's one-hour pause.
    assert!(server.terminate().success());
    // The compaction resumes after the next start.
    let server = Server::start(dir.path(), &[]);
    wait_until("the compaction ends", async || {
        !http_get(server.endpoint(), "/metrics").1.contains("etcd_debugging_mvcc_db_compaction_last 0\n")
    })
    .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn scattered_deletions_are_compacted_on_a_full_disk() -> Result<(), Box<dyn std::error::Error>> {
    for engine in crate::support::engines().into_iter().filter(|engine| ["bolt", "lmdb"].contains(engine)) {
        let dir = tempfile::tempdir()?;
        let wal = tempfile::tempdir()?;
        // Too small for bolt to allocate more than its reserve in advance.
        let mount = format!(
            r#"exec unshare -rm sh -c 'mount -t tmpfs -o size=16m none "$0" && exec "$@"' {:?}"#,
            dir.path()
        );
        if !Command::new("sh").args(["-c", &format!("{mount} true")]).status()?.success() {
            oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
            return Ok(());
        }
        let wal_dir = format!("--wal-dir={}", wal.path().join("wal").display());
        let flags =
            ["--backend", engine, &wal_dir, "--compaction-batch-limit=100000", "--backend-batch-interval=1h"];
        let server = Server::start_after(&format!(r#"{mount} "$0" "$@""#), &dir.path().join("data"), &flags);
        let mut client = Client::connect([server.url()], None).await?;
        for hundred in 0..100 {
            let put = |at| TxnOp::put(format!("{}/{hundred}/{at}", at % 10), [b'v'; 900], None);
            client.txn(Txn::new().and_then((0..100).map(put).collect::<Vec<_>>())).await?;
        }
        let deleted = client.delete("0/", Some(DeleteOptions::new().with_prefix())).await?;
        // A hash commits the write buffer.
        client.hash().await?;
        let filler = format!("/proc/{}/root{}/filler", server.pid(), dir.path().display());
        assert_eq!(fs::write(filler, vec![1; 16 << 20]).unwrap_err().kind(), std::io::ErrorKind::StorageFull);

        // An unread snapshot keeps the pages that deletions free.
        let snapshot = Client::connect([server.url()], None).await?.snapshot().await?;
        client.compact(deleted.header().unwrap().revision(), None).await?;
        server.wait_for_log("the compaction waits until no snapshot is being read");
        drop(snapshot);
        server.wait_for_log("finished scheduled compaction");
        client.put("afterwards", "v", None).await?;
        client.hash().await.expect(engine);
        let all = Some(GetOptions::new().with_all_keys().with_count_only());
        assert_eq!(client.get("", all).await?.count(), 9001);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_compaction_on_a_tight_disk_waits_for_the_check_after_a_restart()
-> Result<(), Box<dyn std::error::Error>> {
    const LIMITS: &str = "small_store_bytes=100";
    let original = tempfile::tempdir()?;
    let disk = tempfile::tempdir()?;
    // A start uses the index cache only with more than 256 MiB free.
    let mount = format!(r#"mount -t tmpfs -o size=500m none {:?}"#, disk.path());
    if !Command::new("unshare").args(["-rm", "sh", "-c", &mount]).status()?.success() {
        oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
        return Ok(());
    }
    let server = start_limited(original.path(), LIMITS, &[]);
    let mut client = Client::connect([server.url()], None).await?;
    for _ in 0..10 {
        client.put("key", vec![1; 1000], None).await?;
    }
    assert!(server.terminate().success());

    let control = Failpoints::new();
    let data = disk.path().join("data");
    let setup = format!(
        r#"export OXETCD_LIMITS={LIMITS} GOFAIL_HTTP={} GOFAIL_FAILPOINTS=beforeIndexCacheCheck=pause
        exec unshare -rm sh -c '{mount} && cp -r --sparse=always {:?} {data:?} && exec "$@"' sh "$0" "$@""#,
        control.address,
        original.path()
    );
    let server = Server::start_after(&setup, &data, &[]);
    control.reached("beforeIndexCacheCheck").await;
    let root = format!("/proc/{}/root{}", server.pid(), disk.path().display());
    let free_bytes = oxetcd_fs::free_bytes(root.as_ref()).ok_or("the free space is unknown")?;
    oxetcd_fs::extend(&fs::File::create(format!("{root}/filler"))?, free_bytes - (32 << 20))?;

    Client::connect([server.url()], None).await?.compact(10, None).await?;
    server.wait_for_log("the compaction waits");
    assert!(!server.process().log().contains("finished scheduled compaction"));
    control.resume("beforeIndexCacheCheck");
    server.wait_for_log("finished scheduled compaction");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_with_room_does_not_wait_for_a_snapshot() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    for _ in 0..20 {
        client.put("k", vec![1; 1 << 20], None).await?;
    }
    let unread = Client::connect([server.url()], None).await?.snapshot().await?;
    client.compact(20, None).await?;
    server.wait_for_log("finished scheduled compaction");
    assert!(!server.process().log().contains("the compaction waits"));
    drop(unread);
    server.wait_for_log(r#""error":"the client disconnected""#);
    Ok(())
}
