//! Reads of a database that is not in the page cache leave the async workers, and return the same records.

use crate::{
    limits::memory::{PATIENCE, connect},
    support::Server,
};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest, TxnRequest, response_op::Response};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::usage::thread_times;
use std::{fs::File, path::Path, time::Instant};

/// Values of this size stay out of the engines' own caches.
const VALUE_BYTES: usize = 20_000;
const KEYS: u8 = 9;

fn drop_page_cache(path: &Path) {
    if path.is_dir() {
        for entry in path.read_dir().unwrap() {
            drop_page_cache(&entry.unwrap().path());
        }
    } else if let Ok(file) = File::open(path) {
        file.sync_data().unwrap();
        oxetcd_storage::fs::drop_page_cache(&file, 0, 0).unwrap();
    }
}

fn has_background_thread(server: &Server) -> bool {
    thread_times(server.pid()).unwrap().iter().any(|thread| thread.name == "background")
}

/// Puts the keys, with padding between them.
///
/// LMDB maps the pages near those that it changes, and mapped pages stay cached. So the middle key must be
/// far from any page of a tree. Several commits would put it beside some, or into the space that they have
/// freed, depending on their timing.
fn padded_puts() -> TxnRequest {
    (0..KEYS).fold(TxnRequest::default(), |txn, number| {
        txn.and_then(PutRequest::new(format!("k{number}"), vec![number; VALUE_BYTES]))
            .and_then(PutRequest::new(format!("padding{number}"), vec![0; 1 << 20]))
    })
}

async fn cold_reads_move_to_the_background(backend: &str) {
    // ext4 and XFS.
    const KNOWN_FILE_SYSTEMS: [rustix::fs::FsWord; 2] = [0xEF53, 0x5846_5342];
    let dir = tempfile::tempdir().unwrap();
    if !KNOWN_FILE_SYSTEMS.contains(&rustix::fs::statfs(dir.path()).unwrap().f_type) {
        return oxetcd_testkit::skip("the temporary directory may not report misses of the page cache");
    }
    let server = Server::start(dir.path(), &["--backend", backend, "--max-request-bytes=10000000"]);
    KvClient::new(connect(&server).await).txn(padded_puts()).await.unwrap();
    server.terminate();
    let server = Server::start(dir.path(), &["--backend", backend]);
    let mut kv = KvClient::new(connect(&server).await);
    for (request, is_in_txn, expected) in [
        (RangeRequest::key("k4"), false, 4..5),
        (RangeRequest::prefix("k"), false, 0..KEYS),
        (RangeRequest::prefix("k"), true, 0..KEYS),
    ] {
        crate::limits::memory::until("the end of idle threads", || !has_background_thread(&server)).await;
        let deadline = Instant::now() + PATIENCE;
        // A fast disk can answer within the attempt, and the thread can end before it is seen.
        while !has_background_thread(&server) {
            assert!(Instant::now() < deadline, "an async worker has read {request:?}");
            drop_page_cache(&dir.path().join("member/snap"));
            let range = if is_in_txn {
                let txn = kv.txn(TxnRequest::default().and_then(request.clone())).await.unwrap();
                let Some(Response::ResponseRange(range)) = txn.into_inner().responses.remove(0).response
                else {
                    panic!("no range")
                };
                range
            } else {
                kv.range(request.clone()).await.unwrap().into_inner()
            };
            assert!(
                range
                    .kvs
                    .into_iter()
                    .map(|kv| kv.value)
                    .eq(expected.clone().map(|number| vec![number; VALUE_BYTES]))
            );
        }
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn cold_reads_of_bolt_move_to_the_background() {
    cold_reads_move_to_the_background("bolt").await;
}

#[cfg(feature = "lmdb")]
#[tokio::test]
#[ignore = "full tier"]
async fn cold_reads_of_lmdb_move_to_the_background() {
    cold_reads_move_to_the_background("lmdb").await;
}
