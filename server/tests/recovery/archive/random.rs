//! Random requests, compactions, killed leaders and a failing store. Restores to random revisions must equal
//! what the cluster answered at them.
//!
//! `OXETCD_SEED` selects the requests and faults, though not their timing. `OXETCD_RESTORES=200` is the long
//! form.

use super::{Archive, everything, members::words, put};
use crate::harness::{
    ask::{self, ANSWER_LIMIT},
    cluster::{Cluster, program},
};
use etcd_client::{Client, Compare, CompareOp, DeleteOptions, PutOptions, Txn, TxnOp};
use fastrand::Rng;
use oxetcd_api::{etcdserverpb::RangeRequest, mvccpb::KeyValue};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::env_number;
use std::collections::BTreeMap;

const RESTORES: u64 = 20;
const RESTORES_PER_FAULT: u64 = 4;
const BURSTS_PER_FAULT: usize = 6;
/// Concurrent requests, so that one batch of entries makes several revisions.
const BURST: usize = 6;

type Answers = BTreeMap<i64, Vec<KeyValue>>;

async fn request(mut client: Client, mut rng: Rng) -> Result<(), etcd_client::Error> {
    let key = format!("k{}", rng.u8(..20));
    let other = format!("k{}", rng.u8(..20));
    let value: Vec<u8> = (0..rng.usize(..300)).map(|_| rng.u8(..)).collect();
    match rng.u8(..10) {
        0 => drop(client.delete(key, rng.bool().then(|| DeleteOptions::new().with_prefix())).await?),
        1 | 2 => {
            let is_old = Compare::version(&*key, CompareOp::Greater, rng.i64(0..3));
            let puts = [TxnOp::put(key, value, None), TxnOp::put(format!("{other}+"), "", None)];
            client
                .txn(Txn::new().when([is_old]).and_then(puts).or_else([TxnOp::delete(other, None)]))
                .await?;
        }
        3 | 4 => {
            // Some expire during the test.
            let lease = client.lease_grant(rng.i64(1..6), None).await?.id();
            client.put(key, value, Some(PutOptions::new().with_lease(lease))).await?;
            if rng.bool() {
                client.lease_revoke(lease).await?;
            }
        }
        _ => drop(client.put(key, value, None).await?),
    }
    Ok(())
}

/// Sends a burst of random requests, records what a read returns at each new revision, and sometimes
/// compacts.
async fn burst(url: &str, rng: &mut Rng, answers: &mut Answers) -> Result<(), Box<dyn std::error::Error>> {
    let mut client = Client::connect([url], None).await?;
    let requests = futures::future::join_all((0..BURST).map(|_| request(client.clone(), rng.fork())));
    tokio::time::timeout(ANSWER_LIMIT, requests).await?;
    let mut kv = KvClient::new(ask::connect(url).await?);
    let newest = ask::get(url, "k").await?.header;
    let newest = newest.ok_or("no header")?.revision;
    for revision in answers.last_key_value().map_or(1, |(known, _)| known + 1)..=newest {
        let found = ask::within(ANSWER_LIMIT, kv.range(RangeRequest { revision, ..everything() })).await?;
        answers.insert(revision, found.kvs);
    }
    if rng.u8(..4) == 0 {
        client.compact(newest - rng.i64(0..3), None).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn restores_match_recorded_cluster_state() {
    let seed = env_number::<u64>("OXETCD_SEED").unwrap_or(1);
    let restores = env_number("OXETCD_RESTORES").unwrap_or(RESTORES);
    eprintln!("OXETCD_SEED={seed}");
    let archive = Archive::new();
    let mut rng = Rng::with_seed(seed);
    let mut answers = Answers::new();
    let flags = archive.flags(&[
        "--archive-base-interval=2s",
        "--snapshot-count=50",
        "--snapshot-catchup-entries=10",
    ]);
    let mut cluster = Cluster::start_with(&program(), 3, &words(&flags)).await;
    archive.reaches(1).await;
    let mut down = None;
    for _ in 0..restores.div_ceil(RESTORES_PER_FAULT) {
        for _ in 0..BURSTS_PER_FAULT {
            archive.set_available(rng.u8(..4) > 0);
            let urls = cluster.running_urls();
            // A request may fail in an election; the next burst records its revisions.
            let _ = burst(&urls[rng.usize(..urls.len())], &mut rng, &mut answers).await;
        }
        match down.take() {
            Some(member) => cluster.restart(member).await,
            None => {
                let leader = cluster.leader().await;
                cluster.kill(leader);
                cluster.leader_among(&cluster.others(&[leader])).await;
                down = Some(leader);
            }
        }
    }
    archive.set_available(true);
    archive.reaches(put(&cluster.running_urls()[0], "last").await).await;
    cluster.stop_each(&cluster.indices()).await;

    let histories = archive.histories();
    let mut archived = Vec::new();
    for (history, spans) in &histories {
        let revisions = spans.iter().flat_map(|(first, last)| answers.range(first..=last));
        archived.extend(revisions.map(|(revision, keys)| (history, revision, keys)));
    }
    eprintln!("{} revisions, of which {} are archived: {histories:?}", answers.len(), archived.len());
    for _ in 0..restores {
        let (history, revision, keys) = rng.choice(&archived).copied().expect("some are archived");
        let restored = archive.restore(&["--history", history, &format!("--to-revision={revision}")]);
        assert_eq!(restored, Ok((*revision, keys.clone())));
    }
}
