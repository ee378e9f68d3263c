//! Members on PostgreSQL under faults in random order. One member always reaches the database, so clients
//! must always make progress.
//!
//! `OXETCD_SEED` selects the limits and the faults, and `OXETCD_STEPS` says how many, or `OXETCD_CHAOS_S` for
//! how many seconds. `OXETCD_TEST_POSTGRES_URL` selects another database, which is neither restarted nor
//! replaced, and `OXETCD_TEST_CITUS` a temporary Citus cluster. With `OXETCD_TEST_POOLER`, members connect
//! through PgBouncer.

#![expect(
    clippy::disallowed_methods,
    reason = "the database's programs block, and proxies share the runtime"
)]

use crate::harness::{
    cluster::{Cluster, require_ours},
    database::DATABASE,
    network::{Fault, Index},
};
use fastrand::Rng;
use oxetcd_testkit::{FaultyPostgres, Postgres, env_number};
use std::time::Instant;
use tokio::task::block_in_place;

const STEPS: u64 = 12;
/// Calls that must be answered after every step.
const CALLS: u64 = 40;
/// Small, so that reads go to the database.
const FLAGS: [&str; 1] = ["--datastore-cache-bytes=4096"];
/// The final check reads the whole history in one call, which has no time for a round trip per few records.
const FULL_SCANS: &str = "hash_records=default,event_scan_records=default,datastore_page_records=default";

#[derive(Clone, Copy, Debug)]
enum Step {
    Kill,
    Replace,
    Pause,
    CutFromDatabase(Fault),
    /// Statements arrive, and their responses do not.
    LoseResponses,
    CutFromPeers,
    MoveLeader,
    CrashDatabase,
    PromoteStandby,
    /// The old primary runs on, and cannot commit.
    SupersedePrimary,
}

const ALL: [Step; 11] = [
    Step::Kill,
    Step::Replace,
    Step::Pause,
    Step::CutFromDatabase(Fault::Silent),
    Step::CutFromDatabase(Fault::Refused),
    Step::LoseResponses,
    Step::CutFromPeers,
    Step::MoveLeader,
    Step::CrashDatabase,
    Step::PromoteStandby,
    Step::SupersedePrimary,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn cluster_survives_random_faults() {
    let (true, Some(primary)) = (require_ours(), Postgres::any()) else { return };
    let mut database = FaultyPostgres::new(primary);
    let seed = env_number::<u64>("OXETCD_SEED").unwrap_or(1);
    let mut rng = Rng::with_seed(seed);
    let (mut cluster, _route) = Cluster::planned_on(&database.url(), &FLAGS).await;
    cluster.set_env("OXETCD_LIMITS", &format!("{seed},{FULL_SCANS}"));
    cluster.start_empty_members(3).await;
    let mut load = cluster.load();
    let mut steps = Vec::new();
    let began = Instant::now();
    let count = env_number("OXETCD_STEPS").unwrap_or(STEPS);
    let seconds = env_number::<u64>("OXETCD_CHAOS_S");
    for _ in
        (0..).take_while(|done| seconds.map_or(*done < count, |seconds| began.elapsed().as_secs() < seconds))
    {
        if steps.is_empty() {
            steps = ALL.to_vec();
            rng.shuffle(&mut steps);
        }
        let step = steps.pop().expect("refilled");
        let leader = cluster.leader().await;
        let any = rng.choice(cluster.indices()).expect("three members");
        let victim = if rng.u8(..4) == 0 { any } else { leader };
        eprintln!("m{victim}: {step:?}");
        match step {
            Step::MoveLeader => cluster.move_leader(any).await,
            Step::CrashDatabase => block_in_place(|| database.crash()),
            Step::PromoteStandby => _ = block_in_place(|| database.fail_over()),
            Step::SupersedePrimary => _ = block_in_place(|| database.supersede()),
            _ => harm(&mut cluster, victim, step),
        }
        load.more(CALLS).await;
        recover(&mut cluster, victim, step).await;
        load.more(CALLS).await;
    }
    cluster.verify(load).await;
    assert_eq!(cluster.running_urls().len(), 3, "no member has stopped by itself");
}

fn harm(cluster: &mut Cluster, victim: Index, step: Step) {
    match step {
        Step::Kill | Step::Replace => cluster.kill(victim),
        Step::Pause => cluster.member(victim).pause(),
        Step::CutFromDatabase(fault) => cluster.network.split(&[victim], &[DATABASE], fault),
        Step::LoseResponses => cluster.network.cut_one_way(DATABASE, victim, Fault::Silent),
        Step::CutFromPeers => cluster.isolate(victim, Fault::Silent),
        Step::MoveLeader | Step::CrashDatabase | Step::PromoteStandby | Step::SupersedePrimary => {}
    }
}

async fn recover(cluster: &mut Cluster, victim: Index, step: Step) {
    match step {
        Step::Kill => cluster.restart(victim).await,
        Step::Replace => {
            cluster.discard(victim);
            cluster.start_empty_members(1).await;
        }
        Step::Pause => cluster.member(victim).resume(),
        // The responses are lost for good.
        Step::LoseResponses => cluster.network.cut_one_way(DATABASE, victim, Fault::Refused),
        _ => {}
    }
    tokio::task::yield_now().await;
    cluster.heal();
}
