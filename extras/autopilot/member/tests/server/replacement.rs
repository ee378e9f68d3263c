//! Which members with unusable data are replaced, and which wait or stop.

use super::data::{assert_in_place, assert_set_aside, copies, damage, digests, member_dir};
use crate::{
    harness::{
        ask,
        autopilot::{OWN_TOKEN, until},
        cluster::{Cluster, copy_dir, require_ours},
        network::Index,
        timers,
    },
    recovery::{
        damage::{KEY, lose_page},
        old_disks::{AHEAD, assert_refused, rolled_back, term},
    },
};
use oxetcd_testkit::Signal;
use std::{fs, os::unix::fs::symlink};

const RECOVERY: &str = "`etcdutl recover --dry-run`, and start it once with --force-new-cluster";

/// The leader, then the followers.
async fn by_role(cluster: &mut Cluster) -> [Index; 3] {
    let leader = cluster.leader().await;
    let followers = cluster.others(&[leader]);
    [leader, followers[0], followers[1]]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn without_a_quorum_members_wait_and_name_the_command() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[OWN_TOKEN]).await;
    cluster.put_everywhere("key", "value").await;

    // The quorum returns by itself.
    let [down, damaged, _] = by_role(&mut cluster).await;
    cluster.kill(down);
    let data = damage(&mut cluster, damaged);
    let dir = member_dir(&mut cluster, damaged);
    cluster.member(damaged).launch();
    cluster.member(damaged).waits_because(RECOVERY).await;
    assert_in_place(&dir, &data);
    cluster.launch_stopped();
    cluster.whole().await;
    assert_set_aside(&dir, &data);

    // The quorum is lost permanently.
    let [first, second, survivor] = by_role(&mut cluster).await;
    cluster.wipe(first);
    cluster.wipe(second);
    cluster.launch_stopped();
    cluster.member(first).waits_because(RECOVERY).await;
    cluster.member(second).waits_because(RECOVERY).await;
    cluster.kill(survivor);
    cluster.member(survivor).flags.push("--force-new-cluster".to_owned());
    cluster.launch_stopped();
    cluster.whole().await;
    cluster.assert_everywhere("key", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_waiting_member_opens_a_volume_that_is_mounted_late() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    let before = cluster.whole().await;
    let [down, late, _] = by_role(&mut cluster).await;
    cluster.kill(down);
    cluster.kill(late);
    // Replacing a link is atomic, as mounting is.
    let dir = cluster.member(late).data_dir();
    let [volume, below, link] = ["volume", "below", "link"].map(|name| dir.with_extension(name));
    let mount = |target| symlink(target, &link).and_then(|()| fs::rename(&link, &dir)).expect("linked");
    fs::rename(&dir, &volume).expect("renamed");
    fs::create_dir(&below).expect("made");
    mount(&below);
    cluster.member(late).launch();
    cluster.member(late).waits_because(RECOVERY).await;
    mount(&volume);
    cluster.member(late).ready().await;
    cluster.launch_stopped();
    assert_eq!(cluster.whole().await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_rolled_back_member_is_replaced() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    let victim = loop {
        let [_, victim, _] = by_role(&mut cluster).await;
        let id = cluster.id(victim).await;
        let dir = cluster.member(victim).data_dir();
        let old = dir.with_extension("old");
        cluster.member(victim).terminate().await;
        copy_dir(&dir, &old);
        cluster.restart(victim).await;
        let before = term(&mut cluster, victim).await;
        for number in 0..10 {
            cluster.put_everywhere("key", &number.to_string()).await;
        }
        cluster.wipe(victim);
        fs::rename(old, dir).expect("renamed");
        cluster.launch_stopped();
        if cluster.whole().await[&victim] != id {
            break victim;
        }
        // Only the leader that has counted its acknowledgements can notice.
        assert!(term(&mut cluster, victim).await > before, "it votes again under the same leader");
    };
    assert_eq!(copies(&member_dir(&mut cluster, victim)).len(), 1);
    cluster.assert_everywhere("key", Some("9")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn damaged_member_with_separate_wal_dir_is_replaced() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(3, &[]).await;
    cluster.set_timers(timers::REAL);
    for index in cluster.indices() {
        let member = cluster.member(index);
        member.env = vec![("ETCD_WAL_DIR", member.data_dir().with_file_name("log").display().to_string())];
    }
    cluster.launch_stopped();
    let before = cluster.whole().await;
    let victim = cluster.leader().await;
    lose_page(&mut cluster, victim).await;
    assert!(ask::get(&cluster.member(victim).url(), KEY).await.is_err(), "the page is intact");
    let dir = member_dir(&mut cluster, victim);
    until(async || copies(&dir).pop().ok_or_else(|| "nothing is set aside".to_owned())).await;
    assert_ne!(cluster.whole().await[&victim], before[&victim]);
    cluster.assert_everywhere(KEY, Some(&"v".repeat(1000))).await;

    assert!(dir.join("set-aside-1/snap/db").exists());
    let old_log = cluster.member(victim).data_dir().with_file_name("log").join("set-aside-1");
    assert!(old_log.join("0000000000000000-0000000000000000.wal").exists());
    // The old log does not disturb a start on the new one.
    let after = cluster.whole().await;
    cluster.kill(victim);
    cluster.launch_stopped();
    assert_eq!(cluster.whole().await, after);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_replaced_member_keeps_its_reloaded_settings_and_survives_sighup() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    let [_, victim, other] = by_role(&mut cluster).await;
    cluster.kill(victim);
    cluster.member(victim).launch_with_file(&[]);
    let before = cluster.whole().await;
    cluster.member(victim).reload(&["--quota-backend-bytes=50000000"]).await;
    // The relaunch must not depend on the file, and the reload after it must fail.
    fs::remove_file(cluster.member(victim).config_file()).expect("removed");
    lose_page(&mut cluster, victim).await;

    // Without a quorum, the relaunch waits.
    cluster.kill(other);
    let url = cluster.member(victim).url();
    let _ = ask::hash_kv(&url, 0).await;
    cluster.member(victim).waits_because(RECOVERY).await;
    cluster.member(victim).process().signal(Signal::HUP);
    cluster.launch_stopped();
    assert_ne!(cluster.whole().await[&victim], before[&victim]);
    cluster.member(victim).logs("failed to reload the configuration file", 1).await;
    assert_eq!(ask::status(&url).await.expect("a status").db_size_quota, 50_000_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_ahead_of_the_majority_stops_with_its_data_in_place() {
    if !require_ours() {
        return;
    }
    let mut cluster = rolled_back(Cluster::on_autopilot(&[]).await).await;
    let id = cluster.id(AHEAD).await;
    let dir = member_dir(&mut cluster, AHEAD);
    // A supervisor's restart changes nothing.
    for _ in 0..2 {
        cluster.member(AHEAD).launch();
        assert_refused(&mut cluster).await;
    }
    assert!(copies(&dir).is_empty());
    assert_eq!(cluster.id(AHEAD).await, id);
    cluster.force_new(AHEAD).await;
    cluster.assert_everywhere("lost9", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn three_set_aside_copies_block_start_until_deleted() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    let [_, victim, _] = by_role(&mut cluster).await;
    let id = cluster.id(victim).await;
    let dir = member_dir(&mut cluster, victim);
    let data = damage(&mut cluster, victim);
    for number in 1..=3 {
        fs::create_dir(dir.join(format!("set-aside-{number}"))).expect("made");
    }
    cluster.launch_stopped();
    assert!(cluster.member(victim).ready_or_ended().await.is_err_and(|status| !status.success()));
    assert!(cluster.member(victim).log().contains("it has set its data aside 3 times already"));
    assert_eq!((cluster.id(victim).await, &digests(&dir)), (id, &data));

    for copy in &copies(&dir) {
        fs::remove_dir(copy).expect("still empty");
    }
    cluster.launch_stopped();
    assert_ne!(cluster.whole().await[&victim], id);
    assert_set_aside(&dir, &data);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn repaired_member_restores_quorum_and_stale_volume_is_replaced() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    cluster.put_everywhere("key", "value").await;
    let before = cluster.whole().await;
    let [down, victim, _] = by_role(&mut cluster).await;
    cluster.member(victim).terminate().await;
    cluster.kill(down);
    let dir = cluster.member(victim).data_dir();
    let database = member_dir(&mut cluster, victim).join("snap/db");
    let intact = fs::read(&database).expect("read");
    fs::write(&database, [0xa5; 32 << 10]).expect("written");
    cluster.member(victim).launch();
    cluster.member(victim).waits_because(RECOVERY).await;
    cluster.kill(victim);
    fs::write(&database, intact).expect("written");
    cluster.restart(victim).await;
    assert!(!cluster.member(victim).log().contains("the data is unusable"));
    cluster.launch_stopped();
    assert_eq!(cluster.whole().await, before);

    // One start without its volume, and the next with it.
    let volume = dir.with_extension("volume");
    cluster.kill(victim);
    fs::rename(&dir, &volume).expect("renamed");
    cluster.launch_stopped();
    let second = cluster.whole().await[&victim];
    cluster.wipe(victim);
    fs::rename(&volume, &dir).expect("renamed");
    cluster.launch_stopped();
    cluster.member(victim).logs("check that the right volume is mounted", 1).await;
    assert!(![before[&victim], second].contains(&cluster.whole().await[&victim]));
    cluster.assert_everywhere("key", Some("value")).await;
}
