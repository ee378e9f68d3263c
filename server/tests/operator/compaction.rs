//! Automatic compaction.

use crate::support::{Server, http_get, wait_until};
use etcd_client::{Client, GetOptions};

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
