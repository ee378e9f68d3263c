//! Power cuts while a lagging member installs a snapshot.

use crate::{
    disk::{BYTES, Disk},
    load::{connect, put},
    support::Server,
};
use fastrand::Rng;
use oxetcd_api::etcdserverpb::HashKvRequest;
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, maintenance_client::MaintenanceClient};
use oxetcd_testkit::{Process, Signal, free_port, poll, skip};
use std::{path::Path, process::Command, time::Duration};

const CUTS: u64 = 6;
/// More entries than the others keep for a lagging follower.
const WRITES: u64 = 100;
const BYTES_A_WRITE: usize = 100_000;
/// Longest time from a start to the power cut, enough to install a snapshot.
const WITHIN_US: u64 = 1_500_000;
/// Longest time that a member may take to catch up on a busy machine before the test gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// Member `at` of three.
fn member(engine: &str, at: usize, ports: &[u16; 3], data_dir: &Path) -> Command {
    let url = |at: usize| format!("http://127.0.0.1:{}", ports[at]);
    let cluster: Vec<String> = (0..ports.len()).map(|at| format!("m{at}={}", url(at))).collect();
    let mut command = Server::command(data_dir, &["--backend", engine]);
    command.args(["--name", &format!("m{at}"), "--initial-cluster", &cluster.join(",")]);
    command.args(["--listen-peer-urls", &url(at), "--initial-advertise-peer-urls", &url(at)]);
    command.args(["--snapshot-count", "50", "--snapshot-catchup-entries", "5", "--max-wals", "1"]);
    command
}

/// Hash of the keys at `revision`, once the member has come that far.
pub(crate) async fn hash(server: &Server, revision: i64) -> u32 {
    let mut client = MaintenanceClient::new(connect(server).await);
    let attempt = async || client.hash_kv(HashKvRequest { revision }).await;
    let answer = poll::retry_async(PATIENCE, Duration::from_millis(20), attempt).await;
    answer.unwrap_or_else(|status| panic!("it never came to {revision}: {status}")).into_inner().hash
}

async fn a_snapshot_is_installed_whole_or_again(engine: &str) {
    let mut disk = match Disk::new(BYTES) {
        Ok(disk) => disk,
        Err(why) => return skip(&why),
    };
    let (ports, rest) = ([free_port(), free_port(), free_port()], tempfile::tempdir().expect("a folder"));
    let mut rng = Rng::with_seed(7);
    // Two members are a quorum.
    let others =
        [0, 1].map(|at| Process::spawn(member(engine, at, &ports, &rest.path().join(at.to_string()))));
    let servers = others.map(|other| Server::ready(other).expect("it starts"));
    let mut client = KvClient::new(connect(&servers[0]).await);
    for _ in 0..CUTS {
        let mut revision = 0;
        for number in 0..WRITES {
            let written = put(&mut client, format!("{number}"), BYTES_A_WRITE, &mut rng).await;
            revision = written.unwrap_or(0).max(revision);
        }
        let lagging = Process::spawn(member(engine, 2, &ports, &disk.path().join("data")));
        // The sleep varies the time of the power cut; it is not for synchronisation.
        tokio::time::sleep(Duration::from_micros(rng.u64(..WITHIN_US))).await;
        lagging.signal(Signal::STOP);
        let copy = disk.cut();
        lagging.kill();
        disk = copy;

        let again = member(engine, 2, &ports, &disk.path().join("data"));
        let found =
            Server::launch(again).unwrap_or_else(|exited| panic!("it does not start: {}", exited.output));
        assert_eq!(hash(&found, revision).await, hash(&servers[0], revision).await);
        found.kill();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bolt_snapshot_install_is_atomic() {
    a_snapshot_is_installed_whole_or_again("bolt").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "lmdb")]
async fn lmdb_snapshot_install_is_atomic() {
    a_snapshot_is_installed_whole_or_again("lmdb").await;
}
