//! Power cuts while the data of a stopped member moves to another engine.
//!
//! covers: etcdutl convert --backend --data-dir
#![cfg(all(feature = "lmdb", feature = "sled"))]

use crate::{
    dice::Dice,
    disk::{BYTES, Disk},
    install::hash,
    load::{connect, put},
    say, signal,
    support::Server,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use rustix::process::Signal;
use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    path::Path,
    process::{Command, Stdio},
};

fn names(data_dir: &Path) -> BTreeSet<OsString> {
    fs::read_dir(data_dir.join("member/snap"))
        .expect("a folder")
        .flatten()
        .map(|entry| entry.file_name())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_engine_leaves_whole_data_at_every_stage() {
    let disk = match Disk::new(BYTES) {
        Ok(disk) => disk,
        Err(why) => return say(&format!("SKIPPED: no power is cut while the engine is changed: {why}")),
    };
    let data_dir = disk.path().join("data");
    let server = Server::start(&data_dir, &["--snapshot-count", "20"]);
    let (mut client, mut dice, mut revision) = (KvClient::new(connect(&server).await), Dice::new(3), 0);
    for number in 0..200 {
        revision = put(&mut client, number.to_string(), 20_000, &mut dice).await.expect("written");
    }
    let expected = hash(&server, revision).await;
    // From here on the log alone cannot bring the data back.
    server.wait_for_log("saved snapshot");
    server.kill();
    for engine in ["lmdb", "sled", "bolt"] {
        let mut convert = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdutl"));
        convert.args(["convert", "--backend", engine, "--data-dir"]).arg(&data_dir).stdout(Stdio::null());
        let mut stage = names(&data_dir);
        let (mut convert, mut copies) = (convert.spawn().expect("etcdutl can be started"), Vec::new());
        while convert.try_wait().expect("it can be asked").is_none() {
            if names(&data_dir) != stage {
                signal(convert.id(), Signal::STOP);
                copies.push(disk.cut());
                stage = names(&data_dir);
                signal(convert.id(), Signal::CONT);
            }
            std::thread::yield_now();
        }
        assert!(convert.wait().expect("it has ended").success(), "to {engine}");
        copies.push(disk.cut());
        for (cut, copy) in copies.into_iter().enumerate() {
            let found = Server::start(&copy.path().join("data"), &[]);
            assert_eq!(hash(&found, revision).await, expected, "to {engine}, cut {cut}");
        }
    }
}
