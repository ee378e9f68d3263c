//! The official server and ours take turns on one data dir, and each is killed under load in the middle of a
//! compaction.
//!
//! `OXETCD_TURNS=50` asks for more turns, `OXETCD_SEED` for other moments.

use crate::{
    mixed::{launch, official, version},
    state::{connect, names, snap},
};
use fastrand::Rng;
use oxetcd_api::etcdserverpb::{
    CompactionRequest, HashKvRequest, LeaseGrantRequest, PutRequest, RangeRequest,
};
use oxetcd_grpc::etcdserverpb::{
    kv_client::KvClient, lease_client::LeaseClient, maintenance_client::MaintenanceClient,
};
use oxetcd_testkit::env_number;
use std::{collections::BTreeMap, path::Path, process::Command};
use tokio::sync::mpsc;
use tonic::transport::Channel;

const WRITERS: u64 = 4;
const KEYS: usize = 1500;
/// Many small transactions of the engine, and quick elections.
const FLAGS: [&str; 4] = [
    "--backend-batch-interval=2ms",
    "--backend-batch-limit=1",
    "--heartbeat-interval=20",
    "--election-timeout=200",
];

/// The results that the server acknowledged.
#[derive(Default)]
struct Told {
    /// The newest revision of each key.
    keys: BTreeMap<String, i64>,
    revision: i64,
    /// A revision and its hash.
    hashed: Option<(i64, u32)>,
}

impl Told {
    /// Waits for so many acknowledgements, or until the writers have ended.
    async fn collect(&mut self, acknowledged: &mut mpsc::Receiver<(String, i64)>, count: usize) {
        for _ in 0..count {
            let Some((key, revision)) = acknowledged.recv().await else { return };
            let newest = self.keys.entry(key).or_default();
            *newest = revision.max(*newest);
            self.revision = self.revision.max(revision);
        }
    }

    async fn verify(&self, channel: &Channel, seen: &str) {
        let all =
            RangeRequest { key: "k".into(), range_end: "l".into(), keys_only: true, ..Default::default() };
        let found = KvClient::new(channel.clone()).range(all).await.expect("read").into_inner().kvs;
        let found: BTreeMap<_, _> = found.into_iter().map(|kv| (kv.key, kv.mod_revision)).collect();
        for (key, revision) in &self.keys {
            assert!(
                found.get(key.as_bytes()) >= Some(revision),
                "{seen}: {key} of revision {revision} is lost"
            );
        }
        if let Some((revision, before)) = self.hashed {
            assert_eq!(hash(channel, revision).await, before, "{seen}: the hash at {revision}");
        }
    }
}

async fn hash(channel: &Channel, revision: i64) -> u32 {
    let hashed = MaintenanceClient::new(channel.clone()).hash_kv(HashKvRequest { revision }).await;
    hashed.expect("hashed").into_inner().hash
}

/// Writes until the server is gone.
async fn write(channel: Channel, mut rng: Rng, acknowledged: mpsc::Sender<(String, i64)>) -> Option<()> {
    let grant = LeaseGrantRequest { ttl: 100_000, id: 0 };
    let lease = LeaseClient::new(channel.clone()).lease_grant(grant).await.ok()?.into_inner().id;
    loop {
        let key = format!("k{}", rng.usize(..KEYS));
        let longest = [1, 200, 200, 2000, 14_000][rng.usize(..5)];
        let value = vec![rng.u8(..); rng.usize(..longest)].into();
        let put = PutRequest { key: key.clone().into(), value, lease, ..Default::default() };
        let header = KvClient::new(channel.clone()).put(put).await.ok()?.into_inner().header?;
        acknowledged.send((key, header.revision)).await.ok()?;
    }
}

/// `snapshot status` of the official etcdutl runs bbolt's own check.
fn check_with_bbolt(official: &Path, dir: &Path, seen: &str) {
    let mut status = Command::new(official.with_file_name("etcdutl"));
    let output = status.args(["snapshot", "status"]).arg(snap(dir).join("db")).output().expect("it runs");
    assert!(output.status.success(), "{seen}: {}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn etcd_and_oxetcd_alternate_after_kills_external() {
    let turns: u64 = env_number("OXETCD_TURNS").unwrap_or(8);
    let seed: u64 = env_number("OXETCD_SEED").unwrap_or(1);
    let official = official();
    let dir = tempfile::tempdir().expect("a folder");
    // Before 3.5.3 etcd itself loses writes when it is killed.
    let is_fragile = ["3.5.0", "3.5.1", "3.5.2"].contains(&&*version(&official));
    let ports = (oxetcd_testkit::free_port(), oxetcd_testkit::free_port());
    let mut told = Told::default();
    let mut rng = Rng::with_seed(seed);
    for turn in 0..=turns {
        let program = (turn % 2 == 0).then_some(&*official);
        let seen =
            format!("seed {seed}, turn {turn}, {}", if program.is_some() { "official" } else { "ours" });
        let server = launch(program, dir.path(), ports, &FLAGS, &seen);
        let channel = connect(&server.url()).await;
        told.verify(&channel, &seen).await;
        let (sender, mut acknowledged) = mpsc::channel(1);
        for writer in 0..WRITERS {
            tokio::spawn(write(
                channel.clone(),
                Rng::with_seed(seed << 32 | turn << 8 | writer),
                sender.clone(),
            ));
        }
        drop(sender);
        told.collect(&mut acknowledged, 300 + rng.usize(..600)).await;
        let compaction = CompactionRequest { revision: told.revision - 100, physical: false };
        KvClient::new(channel.clone()).compact(compaction).await.expect("compacted");
        told.hashed = Some((told.revision, hash(&channel, told.revision).await));
        told.collect(&mut acknowledged, 5 + rng.usize(..40)).await;
        if is_fragile && program.is_some() {
            server.terminate();
        } else {
            server.kill();
        }
        told.collect(&mut acknowledged, usize::MAX).await;
        check_with_bbolt(&official, dir.path(), &seen);
    }
    assert!(
        names(dir.path()).iter().all(|name| snap(dir.path()).join(name).is_file()),
        "nothing is imported"
    );
}
