//! A stored refusal does not stand in the way of an operator who means it.

use super::{assert_refused, grown};
use crate::{
    harness::{
        cluster::{Cluster, copy_dir, require_ours},
        recovery::NO_RECONFIG_CHECK,
    },
    recovery::lost_entries::WAY_OUT,
};
use std::fs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_restored_founder_serves_once_all_old_members_have_stopped() {
    if !require_ours() {
        return;
    }
    let mut cluster = grown(&[NO_RECONFIG_CHECK]).await;
    cluster.move_leader(1).await;
    cluster.put_everywhere("key", "value").await;
    let backup = cluster.backup(0).await;
    cluster.wipe(0);
    cluster.member(0).restore_as_configured(&backup);
    for old in [1, 2] {
        assert_refused(&mut cluster, 0, "stop all old members").await;
        cluster.kill(old);
    }
    cluster.restart(0).await;
    cluster.assert_everywhere("key", Some("value")).await;
    assert!(!cluster.member(0).data_dir().join("member/snap/refused.unlisted-peer").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_wiped_founder_founds_anew_as_its_message_says() {
    if !require_ours() {
        return;
    }
    let file = "member/snap/refused.unlisted-peer";
    let mut cluster = grown(&[NO_RECONFIG_CHECK]).await;
    cluster.put_everywhere("key", "value").await;
    cluster.wipe(0);
    // The member listens for three heartbeats, and serves if the others stall for that long. It exits as soon as it
    // hears one of them, so a long interval costs no time.
    let long_heartbeat = ["--heartbeat-interval=10000", "--election-timeout=50000"];
    cluster.member(0).flags.extend(long_heartbeat.map(str::to_owned));
    assert_refused(&mut cluster, 0, &format!("stop all old members and delete {file} in its data dir")).await;
    for index in [1, 2] {
        cluster.kill(index);
    }
    fs::remove_file(cluster.member(0).data_dir().join(file)).unwrap();
    cluster.member(0).flags = vec![NO_RECONFIG_CHECK.to_owned()];
    cluster.restart(0).await;
    cluster.assert_everywhere("key", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_cluster_is_wiped_or_restored_one_member_at_a_time() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "value").await;
    let backup = cluster.backup(0).await;
    for restores in [false, true] {
        for index in [0, 1] {
            cluster.wipe(index);
            assert_refused(&mut cluster, index, WAY_OUT).await;
        }
        cluster.wipe(2);
        for index in (0..3).filter(|_| restores) {
            cluster.member(index).restore_as_configured(&backup);
        }
        cluster.member(2).launch();
        let listens =
            if restores { "waiting for a majority of the restored members" } else { "serving peers" };
        cluster.member(2).logs(listens, 1).await;
        for index in [0, 1] {
            // A supervisor repeats a start whose question has timed out.
            crate::harness::autopilot::until(async || {
                cluster.member(index).launch();
                cluster.member(index).ready_or_ended().await.map_err(|status| status.to_string())
            })
            .await;
        }
        cluster.member(2).ready().await;
        cluster.assert_everywhere("key", restores.then_some("value")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_refusal_ends_when_the_real_data_are_copied_over_the_refused_ones() {
    if !require_ours() {
        return;
    }
    let mut cluster = grown(&[NO_RECONFIG_CHECK]).await;
    cluster.put_everywhere("key", "value").await;
    cluster.stop_each(&[0]).await;
    let dir = cluster.member(0).data_dir();
    let real = dir.with_extension("real");
    let marker = dir.join("member/snap/refused.unlisted-peer");
    fs::rename(&dir, &real).unwrap();
    assert_refused(&mut cluster, 0, WAY_OUT).await;
    copy_dir(&real, &dir);
    let note = fs::read(&marker).unwrap();
    // As an earlier release or a full disk leaves it.
    fs::write(&marker, "").unwrap();
    assert_refused(&mut cluster, 0, WAY_OUT).await;
    fs::write(&marker, note).unwrap();
    cluster.restart(0).await;
    cluster.assert_everywhere("key", Some("value")).await;
    assert!(!marker.exists());
}
