//! Members that are restarted one after the other, as an upgrade does it.

use crate::members::{Members, PATIENCE};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_client::{Client, Config};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use tokio::time::timeout;

/// Unprocessed requests are retried on another member, and requests that may have arrived are not. So every
/// write succeeds exactly once.
#[tokio::test]
#[ignore = "full tier"]
async fn a_rolling_restart_fails_no_write() {
    let mut members = Members::start(3).await;
    let client =
        Client::connect(Config::new(members.endpoints())).await.expect("nothing is connected to yet");
    let over = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..8)
        .map(|writer| {
            let client = client.clone();
            let over = over.clone();
            tokio::spawn(async move {
                let key = bytes::Bytes::from(format!("k{writer}"));
                let mut writes = 0_i64;
                let mut failures = Vec::new();
                while !over.load(Ordering::Relaxed) {
                    let put = PutRequest { key: key.clone(), ..Default::default() };
                    match timeout(PATIENCE, client.put(put)).await.expect("it ends") {
                        Ok(_) => writes += 1,
                        Err(error) => failures.push(error.to_string()),
                    }
                }
                (key, writes, failures)
            })
        })
        .collect();
    for number in 0..3 {
        members.restart(number).await;
    }
    over.store(true, Ordering::Relaxed);
    for writer in writers {
        let (key, writes, failures) = writer.await.expect("no panic");
        assert_eq!(failures, Vec::<String>::new());
        let found = client.range(RangeRequest { key, ..Default::default() }).await.expect("members are up");
        assert_eq!(found.kvs[0].version, writes);
    }
}
