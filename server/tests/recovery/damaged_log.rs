//! `etcdutl recover` vouches for no log that the member refuses.

use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    verdict::ask_until,
};
use oxetcd_testkit::beside;
use std::{fs, os::unix::fs::FileExt, process::Command};

const SECTOR_BYTES: usize = 512;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_refuses_a_log_with_a_zeroed_sector() {
    if !require_ours() {
        return;
    }
    // The writes stay out of the database, whose applied index would otherwise reveal the loss.
    let mut cluster = Cluster::start_with(&program(), 1, &["--backend-batch-interval=1h"]).await;
    let member = cluster.member(0);
    let url = member.url();
    let value = "v".repeat(3 * SECTOR_BYTES);
    for key in ["zeroed", "second", "third", "fourth"] {
        ask_until(|| ask::put(&url, key, &value)).await;
    }
    member.kill();
    let path = member.data_dir().join("member/wal/0000000000000000-0000000000000000.wal");
    let file = fs::File::options().read(true).write(true).open(path).unwrap();
    let mut start = vec![0; 64 * SECTOR_BYTES];
    file.read_exact_at(&mut start, 0).unwrap();
    let key_at = start.windows(6).position(|bytes| bytes == b"zeroed").expect("the first put");
    file.write_all_at(&[0; SECTOR_BYTES], (key_at + 1).next_multiple_of(SECTOR_BYTES) as u64).unwrap();

    let mut recover = Command::new(beside("oxetcd-cli", "etcdutl"));
    let output =
        recover.args(["recover", "--dry-run", "--data-dir"]).arg(member.data_dir()).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && output.stdout.is_empty(), "{output:?}");
    assert!(error.contains("zeros in place of synced records") && error.contains("A damaged log"), "{error}");
    member.launch();
    assert!(!member.end().await.success());
}
