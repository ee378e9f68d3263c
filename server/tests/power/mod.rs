//! Kills, power cuts and failing disks. [`replay`] cuts the power at chosen points of a recording, and needs
//! only strace.
//!
//! The tests in this file add concurrent clients and a real file system, and serve engines that cannot be
//! recorded. A member is suspended, and its block device is copied. A member started on the copy must have
//! every acknowledged write, and the same hash as the original.
//!
//! They need root and loop devices, and are skipped without them. `OXETCD_CUTS=1000` asks for more than the
//! usual number of cuts, `OXETCD_SEED=...` for other moments and limits: `cargo xtask cuts --cuts` sets both.

mod disk;
mod failing;
mod kill;
mod load;
mod moment;
mod replay;
mod space;
mod verdict;

use crate::support;
use disk::{BYTES, Disk};
use fastrand::Rng;
use load::Load;
use moment::Moment;
use oxetcd_testkit::{Signal, skip};
use std::io::Write;

/// Cuts, unless told otherwise: during writes, a compaction and a defragmentation.
const CUTS: u64 = 3;
/// The same for RocksDB, which [`replay`] does not cover.
const ROCKSDB_CUTS: u64 = 20;
/// After so many cuts a new member begins with an empty disk: copies stay small.
const CUTS_A_LIFE: u64 = 10;
/// Snapshots and their purges come often.
const FLAGS: [&str; 6] = ["--snapshot-count", "100", "--max-wals", "1", "--max-snapshots", "1"];

fn number(name: &str, otherwise: u64) -> u64 {
    oxetcd_testkit::env_number(name).unwrap_or(otherwise)
}

/// Lives of a member, one after the other, whose power is cut again and again.
async fn nothing_is_lost(engine: &str) {
    let usual_cuts = if engine == "rocksdb" { ROCKSDB_CUTS } else { CUTS };
    let cuts = number("OXETCD_CUTS", usual_cuts);
    let seed = number("OXETCD_SEED", 1);
    let flags = [&["--backend", engine][..], &FLAGS].concat();
    let mut done = 0;
    let file_systems = disk::file_systems();
    while done < cuts {
        let file_system = file_systems[(done / CUTS_A_LIFE) as usize % file_systems.len()];
        let disk = match Disk::with(file_system, BYTES) {
            Ok(disk) => disk,
            Err(why) if done == 0 => return skip(&why),
            Err(why) => panic!("there was a disk before: {why}"),
        };
        let data_dir = disk.path().join("data");
        // These two limits are scaled to the load's large values.
        let limits = format!("{},wal_segment_bytes=1000000,unlinked_step_bytes=default", seed << 32 | done);
        let server = support::start_limited(&data_dir, &limits, &flags);
        let mut rng = Rng::with_seed(seed << 32 | done);
        let load = Load::start(&server, seed + done).await;
        let mut compacted = 0;
        for cut in done..cuts.min(done + CUTS_A_LIFE) {
            if !server.is_running() {
                let (status, log) = server.wait();
                panic!(
                    "{engine}, before cut {cut} of seed {seed}: the member has ended with {status}: {log}"
                );
            }
            let moment = Moment::of(cut);
            load.resume().await;
            let under_way = moment.reach(&server, &data_dir, &load, &mut compacted, &mut rng).await;
            server.process().signal(Signal::STOP);
            let copy = disk.cut();
            // The server is suspended, so every acknowledgement so far precedes the cut.
            let acknowledged = load.acknowledged();
            load.pause();
            server.process().signal(Signal::CONT);
            let seen = format!("{engine} on {file_system}, cut {cut} of seed {seed}, {moment:?}");
            verdict::of(&copy, &flags, &server, acknowledged, compacted, &seen).await;
            under_way.await.expect("it does not panic");
        }
        done = cuts.min(done + CUTS_A_LIFE);
        if cuts > usual_cuts {
            // libtest would capture `eprintln!`.
            let _ = writeln!(std::io::stderr(), "{engine}: {done} cuts on {file_systems:?}, nothing lost");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn lmdb_survives_power_cuts() {
    nothing_is_lost("lmdb").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "sled")]
#[ignore = "full tier"]
async fn sled_survives_power_cuts() {
    nothing_is_lost("sled").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn bolt_survives_power_cuts() {
    nothing_is_lost("bolt").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "rocksdb")]
async fn rocksdb_survives_power_cuts() {
    nothing_is_lost("rocksdb").await;
}
