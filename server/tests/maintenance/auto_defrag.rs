//! Automatic defragmentation.

use crate::support::{Server, wait_until};
use etcd_client::{Client, CompactionOptions};
use std::{error::Error, process::Command};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const FLAGS: [&str; 2] = ["--auto-defrag-free-percent=50", "--auto-defrag-free-megabytes=4"];

/// Leaves 7 MiB of the database unused.
async fn overwrite_and_compact(server: &Server) -> Outcome<Client> {
    let mut client = Client::connect([server.url()], None).await?;
    for _ in 0..8 {
        client.put("key", vec![1; 1 << 20], None).await?;
    }
    // A hash commits the write buffer.
    client.hash().await?;
    client.compact(9, Some(CompactionOptions::new().with_physical())).await?;
    Ok(client)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_member_defragments_after_a_compaction() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &FLAGS);
    let mut client = overwrite_and_compact(&server).await?;
    server.wait_for_log("finished defragment");
    let has_shrunk = async || client.status().await.is_ok_and(|status| status.db_size() < 2 << 20);
    wait_until("the database shrinks", has_shrunk).await;
    assert_eq!(client.get("key", None).await?.kvs()[0].value().len(), 1 << 20);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_member_backs_off_if_the_disk_has_no_room() -> Outcome {
    let dir = tempfile::tempdir()?;
    let mount = format!(
        r#"exec unshare -rm sh -c 'mount -t tmpfs -o size=250m none "$0" && exec "$@"' {:?}"#,
        dir.path()
    );
    if !Command::new("sh").args(["-c", &format!("{mount} true")]).status()?.success() {
        oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
        return Ok(());
    }
    let server = Server::start_after(&format!(r#"{mount} "$0" "$@""#), &dir.path().join("data"), &FLAGS);
    let mut client = overwrite_and_compact(&server).await?;
    server.wait_for_log("postponed the automatic defragmentation");
    let log = server.process().log();
    assert!(log.contains("the disk is too full") && !log.contains("starting defragment"), "{log}");
    client.put("afterwards", "value", None).await?;
    Ok(())
}
