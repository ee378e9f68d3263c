//! A table of clusters of three that lose the disks of one member or of two.

use super::{DIVERGED, FLAGS, assert_refused, churn, grown};
use crate::{
    harness::{
        cluster::{Cluster, LONG_ELECTION_TIMEOUT, copy_dir, program, require_ours},
        network::{Fault, Index},
        recovery::etcdutl,
    },
    recovery::lost_entries::WAY_OUT,
};
use std::fs;

macro_rules! rows {
    ($($name:ident: $origin:ident, $fate:ident, $scope:ident;)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "full tier"]
        async fn $name() {
            check(Origin::$origin, Fate::$fate, Scope::$scope).await;
        }
    )*};
}

rows! {
    static_member_wiped:                     Static,    Wiped,      One;
    static_member_restored:                  Static,    Restored,   One;
    founder_wiped:                           Grown,     Wiped,      One;
    founder_restored:                        Grown,     Restored,   One;
    restored_member_rolled_back:             Restored,  RolledBack, One;
    autopilot_member_wiped:                  Autopilot, Wiped,      One;
    static_majority_wiped_beside_survivor:   Static,    Wiped,      MajorityBesideSurvivor;
    grown_majority_wiped_beside_survivor:    Grown,     Wiped,      MajorityBesideSurvivor;
    static_majority_wiped:                   Static,    Wiped,      MajorityInOutage;
    restored_majority_restored:              Restored,  Restored,   MajorityInOutage;
    grown_majority_rolled_back:              Grown,     RolledBack, MajorityInOutage;
    autopilot_majority_rolled_back:          Autopilot, RolledBack, MajorityInOutage;
    static_majority_wiped_in_partition:      Static,    Wiped,      MajorityInPartition;
}

#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Static,
    Grown,
    Restored,
    Autopilot,
}

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Wiped,
    /// From a backup, with the member's usual `--initial-cluster`.
    Restored,
    RolledBack,
}

/// Whose disks are lost, and where the survivor is when a majority returns.
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    One,
    MajorityBesideSurvivor,
    MajorityInOutage,
    MajorityInPartition,
}

const ALL: [Index; 3] = [0, 1, 2];
const MAJORITY: [Index; 2] = [0, 1];
const SURVIVOR: Index = 2;
const RESTARTS: usize = 3;

fn precious_keys() -> impl Iterator<Item = String> {
    (0..8).map(|number| format!("precious/{number}"))
}

async fn check(origin: Origin, fate: Fate, scope: Scope) {
    if !require_ours() {
        return;
    }
    // The only witness of one disk's rollback is the leader of that time.
    let mut cluster = found(origin, fate == Fate::RolledBack && scope == Scope::One).await;
    lose_disks(&mut cluster, fate, if scope == Scope::One { &[0] } else { &MAJORITY }).await;
    match scope {
        Scope::One => return supervise_one(&mut cluster, origin).await,
        Scope::MajorityBesideSurvivor => supervise_majority(&mut cluster).await,
        Scope::MajorityInOutage | Scope::MajorityInPartition => {
            supervise_survivor(&mut cluster, fate, scope).await
        }
    }
    recover_survivor(&mut cluster).await;
}

async fn found(origin: Origin, keeps_leader: bool) -> Cluster {
    let flags: Vec<_> = FLAGS.into_iter().chain(keeps_leader.then_some(LONG_ELECTION_TIMEOUT)).collect();
    let mut cluster = match origin {
        Origin::Static | Origin::Restored => Cluster::start_with(&program(), 3, &flags).await,
        Origin::Grown => grown(&flags).await,
        Origin::Autopilot => Cluster::on_autopilot(&flags[..2]).await,
    };
    cluster.put_everywhere("first", "value").await;
    if origin == Origin::Restored {
        let file = cluster.backup(0).await;
        cluster.restore(&file, &ALL, &[]);
        cluster.start_together(&ALL).await;
    }
    cluster
}

/// Writes the precious keys, and leaves the `victims` stopped, on disks that lack them.
async fn lose_disks(cluster: &mut Cluster, fate: Fate, victims: &[Index]) {
    cluster.move_leader(SURVIVOR).await;
    let backup = cluster.backup(SURVIVOR).await;
    for victim in victims.iter().filter(|_| fate == Fate::RolledBack) {
        let member = cluster.member(*victim);
        member.terminate().await;
        member.flags.retain(|flag| !super::SLOW_HEARTBEAT.contains(&flag.as_str()));
        copy_dir(&member.data_dir(), &member.data_dir().with_extension("old"));
        cluster.restart(*victim).await;
    }
    for key in precious_keys() {
        cluster.put_everywhere(&key, "value").await;
    }
    for victim in victims {
        cluster.wipe(*victim);
        let dir = cluster.member(*victim).data_dir();
        match fate {
            Fate::Wiped => {}
            Fate::Restored => cluster.member(*victim).restore_as_configured(&backup),
            Fate::RolledBack => fs::rename(dir.with_extension("old"), dir).expect("renamed"),
        }
    }
}

/// The member stays out, and the others go on, until autopilot or an operator replaces it.
async fn supervise_one(cluster: &mut Cluster, origin: Origin) {
    if origin == Origin::Autopilot {
        churn(cluster, [1, 2]).await;
        cluster.launch_stopped();
        cluster.whole().await;
    } else {
        for _ in 0..RESTARTS {
            assert_refused(cluster, 0, WAY_OUT).await;
            churn(cluster, [1, 2]).await;
        }
        cluster.replace_as_advised(0).await;
    }
    assert_eq!(cluster.running_urls().len(), 3);
    cluster.assert_everywhere("last", Some("value")).await;
    cluster.assert_equal_hashes().await;
}

/// The majority stays out, even when its only witness has stopped.
async fn supervise_majority(cluster: &mut Cluster) {
    for _ in 0..RESTARTS {
        assert_refused(cluster, 0, WAY_OUT).await;
        // A member that has joined a grown cluster asks only those that were there before it.
        let words = if cluster.member(1).initial.1 == "new" { WAY_OUT } else { "cannot fetch cluster info" };
        assert_refused(cluster, 1, words).await;
        cluster.stop_each(&[SURVIVOR]).await;
    }
}

/// The majority begins another history without a witness. The survivor stays out, however far that history
/// gets.
async fn supervise_survivor(cluster: &mut Cluster, fate: Fate, scope: Scope) {
    cluster.member(SURVIVOR).terminate().await;
    if scope == Scope::MajorityInPartition {
        cluster.isolate(SURVIVOR, Fault::Refused);
        cluster.member(SURVIVOR).launch();
        cluster.member(SURVIVOR).logs("initial corruption checking passed", 1).await;
    }
    cluster.start_together(&MAJORITY).await;
    // A majority that was rolled back, and has compacted beyond the survivor's revision, leaves no evidence.
    if fate != Fate::RolledBack {
        // The harness would wait for the status of a member that runs and does not serve.
        let is_cut_off = scope == Scope::MajorityInPartition;
        if is_cut_off {
            cluster.member(SURVIVOR).pause();
        }
        churn(cluster, MAJORITY).await;
        if is_cut_off {
            cluster.heal();
            let survivor = cluster.member(SURVIVOR);
            survivor.resume();
            assert!(
                survivor.ready_or_ended().await.is_err() && survivor.log().contains(DIVERGED),
                "{}",
                survivor.log()
            );
        }
    }
    for _ in 0..RESTARTS {
        assert_refused(cluster, SURVIVOR, DIVERGED).await;
        churn(cluster, MAJORITY).await;
    }
    let report = etcdutl(&program(), &["recover", "--dry-run"], &cluster.member(SURVIVOR).data_dir());
    assert!(report.contains("has writes that the others lack"), "{report}");
}

/// Both ways of continuing from the survivor have all its writes: in place, and by a restore of its database.
async fn recover_survivor(cluster: &mut Cluster) {
    let dir = cluster.member(SURVIVOR).data_dir();
    let copy = dir.with_extension("copy");
    copy_dir(&dir, &copy);
    cluster.force_new(SURVIVOR).await;
    assert_has_precious_keys(cluster).await;
    cluster.restore(&copy.join("member/snap/db"), &[SURVIVOR], &["--skip-hash-check"]);
    cluster.restart(SURVIVOR).await;
    assert_has_precious_keys(cluster).await;
}

async fn assert_has_precious_keys(cluster: &mut Cluster) {
    assert_eq!(cluster.running_urls().len(), 1);
    for key in precious_keys() {
        cluster.assert_everywhere(&key, Some("value")).await;
    }
    cluster.assert_everywhere("last", None).await;
}
