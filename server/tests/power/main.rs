//! Power cuts for real: a member works on a disk of its own, is held for an instant, and what its disk has at that moment is
//! copied. A member that starts on the copy must have all that clients were told, and hash like the one that went on.
//!
//! Needs root and loop devices; without them the tests say so and pass. `OXETCD_CUTS=1000` asks for more than the usual
//! number of cuts, `OXETCD_SEED=...` for other moments: `cargo xtask cuts` sets both.

mod convert;
#[path = "../cluster/harness/dice.rs"]
mod dice;
mod disk;
mod failing;
mod install;
mod load;
mod moment;
#[path = "../support/mod.rs"]
mod support;
mod verdict;

use dice::Dice;
use disk::{BYTES, Disk};
use load::Load;
use moment::Moment;
use rustix::process::{Pid, Signal, kill_process};
use std::io::Write;
use support::Server;

/// Cuts, unless told otherwise.
const CUTS: u64 = 20;
/// After so many cuts a new member begins with an empty disk: copies stay small.
const CUTS_A_LIFE: u64 = 10;
/// Snapshots and their purges come often.
const FLAGS: [&str; 6] = ["--snapshot-count", "100", "--max-wals", "1", "--max-snapshots", "1"];

fn number(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(otherwise)
}

/// Not through `eprintln`, whose output is shown only if the test fails.
fn say(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

fn signal(process: u32, signal: Signal) {
    let pid = i32::try_from(process).ok().and_then(Pid::from_raw).expect("a process id");
    kill_process(pid, signal).expect("the server runs");
}

/// Lives of a member, one after the other, whose power is cut again and again.
async fn nothing_is_lost(engine: &str) {
    let (cuts, seed) = (number("OXETCD_CUTS", CUTS), number("OXETCD_SEED", 1));
    let flags = [&["--backend", engine][..], &FLAGS].concat();
    let (mut done, file_systems) = (0, disk::file_systems());
    while done < cuts {
        let file_system = file_systems[(done / CUTS_A_LIFE) as usize % file_systems.len()];
        let disk = match Disk::with(file_system, BYTES) {
            Ok(disk) => disk,
            Err(why) if done == 0 => return say(&format!("SKIPPED: no power is cut under {engine}: {why}")),
            Err(why) => panic!("there was a disk before: {why}"),
        };
        let data_dir = disk.path().join("data");
        let mut server = Server::start(&data_dir, &flags);
        let mut dice = Dice::new(seed << 32 | done);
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
            let under_way = moment.reach(&server, &data_dir, &load, &mut compacted, &mut dice).await;
            signal(server.pid(), Signal::STOP);
            let copy = disk.cut();
            // Whatever clients have heard by now was said before the cut.
            let acknowledged = load.acknowledged();
            load.pause();
            signal(server.pid(), Signal::CONT);
            let seen = format!("{engine} on {file_system}, cut {cut} of seed {seed}, {moment:?}");
            verdict::of(&copy, &flags, &server, acknowledged, compacted, &seen).await;
            under_way.await.expect("it does not panic");
        }
        done = cuts.min(done + CUTS_A_LIFE);
        if cuts > CUTS {
            say(&format!("{engine}: {done} cuts on {file_systems:?}, nothing lost"));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "lmdb")]
async fn lmdb_survives_power_cuts() {
    nothing_is_lost("lmdb").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "sled")]
async fn sled_survives_power_cuts() {
    nothing_is_lost("sled").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bolt_survives_power_cuts() {
    nothing_is_lost("bolt").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(feature = "rocksdb")]
async fn rocksdb_survives_power_cuts() {
    nothing_is_lost("rocksdb").await;
}
