//! Checks a member after a power cut, by comparing it with the member that kept running.

use crate::{
    power::{disk::Disk, load::connect},
    support::Server,
};
use oxetcd_api::etcdserverpb::{CompactionRequest, HashKvRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, maintenance_client::MaintenanceClient};
use tonic::transport::Channel;

/// Starts a member on `copy`, and compares it with the original, `live`. `compacted` is the last requested
/// compaction revision.
pub(crate) async fn of(
    copy: &Disk,
    flags: &[&str],
    live: &Server,
    acknowledged: i64,
    compacted: i64,
    seen: &str,
) {
    let found = Server::try_start(&copy.path().join("data"), flags);
    let found = found.unwrap_or_else(|refusal| panic!("{seen}: it does not start: {}", refusal.output));
    let found_channel = connect(&found).await;
    let live_channel = connect(live).await;
    let revision = revision(found_channel.clone()).await;
    assert!(revision >= acknowledged, "{seen}: it ends at {revision}, clients were told of {acknowledged}");
    let mut hashes = Vec::new();
    for channel in [found_channel, live_channel] {
        if compacted > 0 {
            // The request fails harmlessly if the revision is already compacted.
            let request = CompactionRequest { revision: compacted, physical: true };
            let _ = KvClient::new(channel.clone()).compact(request).await;
        }
        let answer = MaintenanceClient::new(channel).hash_kv(HashKvRequest { revision }).await;
        let answer = answer.unwrap_or_else(|status| panic!("{seen}: no hash at {revision}: {status}"));
        let answer = answer.into_inner();
        hashes.push((answer.hash, answer.compact_revision));
    }
    assert_eq!(hashes[0], hashes[1], "{seen}: hashes and compactions at {revision} differ");
    found.kill();
}

async fn revision(channel: Channel) -> i64 {
    let range = RangeRequest { key: "x".into(), ..Default::default() };
    let answer = KvClient::new(channel).range(range).await.expect("a read").into_inner();
    answer.header.expect("every answer has a header").revision
}
