//! Power cuts while the data of a stopped member moves to another engine.
//!
//! covers: etcdutl convert --backend --data-dir
#![cfg(all(feature = "lmdb", feature = "sled"))]

use crate::{
    disk::{BYTES, Disk},
    install::hash,
    load::{connect, put},
    support::Server,
};
use fastrand::Rng;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::{Process, Signal, skip};
use std::{collections::BTreeSet, ffi::OsString, fs, path::Path, process::Command};

fn names(data_dir: &Path) -> BTreeSet<OsString> {
    fs::read_dir(data_dir.join("member/snap"))
        .expect("a folder")
        .flatten()
        .map(|entry| entry.file_name())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn engine_conversion_survives_power_cut_at_every_stage() {
    let disk = match Disk::new(BYTES) {
        Ok(disk) => disk,
        Err(why) => return skip(&why),
    };
    let data_dir = disk.path().join("data");
    let server = Server::start(&data_dir, &["--snapshot-count", "20"]);
    let (mut client, mut rng, mut revision) = (KvClient::new(connect(&server).await), Rng::with_seed(3), 0);
    for number in 0..200 {
        revision = put(&mut client, number.to_string(), 20_000, &mut rng).await.expect("written");
    }
    let expected = hash(&server, revision).await;
    // From here on the log alone cannot bring the data back.
    server.wait_for_log("saved snapshot");
    server.kill();
    for engine in ["lmdb", "sled", "bolt"] {
        let mut convert = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdutl"));
        convert.args(["convert", "--backend", engine, "--data-dir"]).arg(&data_dir);
        let mut stage = names(&data_dir);
        let (convert, mut copies) = (Process::spawn(convert), Vec::new());
        while convert.is_running() {
            if names(&data_dir) != stage {
                convert.signal(Signal::STOP);
                copies.push(disk.cut());
                stage = names(&data_dir);
                convert.signal(Signal::CONT);
            }
            std::thread::yield_now();
        }
        assert!(convert.wait().success(), "to {engine}");
        copies.push(disk.cut());
        for (cut, copy) in copies.into_iter().enumerate() {
            let found = Server::start(&copy.path().join("data"), &[]);
            assert_eq!(hash(&found, revision).await, expected, "to {engine}, cut {cut}");
        }
    }
}
