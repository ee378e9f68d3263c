//! Which member uploads.

#![expect(
    clippy::disallowed_methods,
    reason = "the database's programs block, and proxies share the runtime"
)]

use super::{AGE, Archive, put, until};
use crate::harness::{
    cluster::{Cluster, program},
    network::Fault,
};
use jiff::Timestamp;

fn words(flags: &[String]) -> Vec<&str> {
    flags.iter().map(String::as_str).collect()
}

/// Waits until every member has seen all its entries in the archive, and so could continue it.
async fn settle(cluster: &mut Cluster) {
    for index in cluster.indices() {
        until("a member has seen all in the archive", || cluster.member(index).metric(AGE, "") == 0.0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leader_changes_leave_no_gap() {
    let archive = Archive::new();
    let mut cluster = Cluster::start_with(&program(), 3, &words(&archive.flags(&[]))).await;
    let first = put(&cluster.member(0).url(), "first").await;
    archive.reaches(first).await;
    let mut written = Vec::new();
    for fault in ["kill", "isolate", "stop"] {
        settle(&mut cluster).await;
        // The leader has entries that it could not upload.
        archive.set_available(false);
        let leader = cluster.leader().await;
        written.push((put(&cluster.member(leader).url(), "before").await, "before"));
        match fault {
            "kill" => cluster.kill(leader),
            "isolate" => cluster.isolate(leader, Fault::Silent),
            _ => cluster.member(leader).terminate().await,
        }
        let successor = cluster.leader_among(&cluster.others(&[leader])).await;
        archive.set_available(true);
        let revision = put(&cluster.member(successor).url(), fault).await;
        written.push((revision, fault));
        archive.reaches(revision).await;
        match fault {
            "isolate" => cluster.heal(),
            _ => cluster.restart(leader).await,
        }
        cluster.assert_everywhere("k", Some(fault)).await;
    }
    // All members and disks are lost.
    drop(cluster);
    let (history, spans) = archive.histories().pop().expect("a history");
    assert!(matches!(spans[..], [(start, _)] if start <= first), "{spans:?}");
    for (revision, value) in written {
        let restored = archive.value(&["--history", &history, &format!("--to-revision={revision}")]);
        assert_eq!(restored.as_deref(), Ok(value));
    }
}

/// As when the leader is an official member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_follower_uploads_if_the_leader_does_not() {
    let archive = Archive::new();
    let flags = archive.flags(&[]);
    let mut cluster = Cluster::start_each(&program(), &[&[], &words(&flags), &[]]).await;
    cluster.move_leader(0).await;
    for value in ["first", "second"] {
        archive.reaches(put(&cluster.member(0).url(), value).await).await;
        assert_eq!(archive.value(&[]).as_deref(), Ok(value));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_on_postgres_archive_too() {
    let Some(database) = tokio::task::block_in_place(oxetcd_testkit::Postgres::any) else { return };
    let archive = Archive::new();
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 2, &words(&archive.flags(&[]))).await;
    let first = put(&cluster.member(0).url(), "first").await;
    archive.reaches(first).await;
    settle(&mut cluster).await;
    let leader = cluster.leader().await;
    let survivor = cluster.others(&[leader])[0];
    let second = put(&cluster.member(leader).url(), "second").await;
    cluster.kill(leader);
    archive.reaches(put(&cluster.member(survivor).url(), "third").await).await;
    drop(cluster);
    let (history, _) = archive.histories().pop().expect("a history");
    for (revision, value) in [(first, "first"), (second, "second")] {
        let restored = archive.value(&["--history", &history, &format!("--to-revision={revision}")]);
        assert_eq!(restored.as_deref(), Ok(value));
    }
    assert_eq!(archive.value(&[]).as_deref(), Ok("third"));
}

/// The only member with an archive is cut off, and catches up by a snapshot or by the log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn partitioned_follower_backfills_archive_with_uncertain_times() {
    // Whatever --snapshot-count is, the leader trims its log to the catch-up entries every few hundred
    // entries.
    for (kept, by_snapshot) in [(2, true), (1_000_000, false)] {
        let kept = format!("--snapshot-catchup-entries={kept}");
        let count = if by_snapshot { "--snapshot-count=10" } else { "--snapshot-count=10000" };
        let archive = Archive::new();
        let common = [count, &kept];
        let flags = archive.flags(&common);
        let mut cluster = Cluster::start_each(&program(), &[&common, &words(&flags), &common]).await;
        cluster.move_leader(0).await;
        let url = cluster.member(0).url();
        archive.reaches(put(&url, "first").await).await;
        cluster.isolate(1, Fault::Refused);
        until("it has lost its leader", || cluster.member(1).metric("etcd_server_has_leader", "") == 0.0)
            .await;
        let wanted = put(&url, "wanted").await;
        let time = Timestamp::now();
        let mut last = wanted;
        // Enough for the leader to drop the entries that it need not keep.
        while last < wanted + 600 {
            last = put(&url, "later").await;
        }
        until("it is behind by more than the tolerance", || {
            Timestamp::now().duration_since(time).as_secs() >= 2
        })
        .await;
        cluster.heal();
        archive.reaches(last).await;
        let printed = archive.run("restore", &["--output=restored.db", &format!("--to-time={time}")]);
        if by_snapshot {
            assert!(printed.unwrap_err().contains(&format!("the first revision after it is {last}")));
        } else {
            let printed = printed.expect("restored");
            let latest = printed["latest_revision"].as_i64().unwrap_or(i64::MAX);
            let earliest = printed["earliest_revision"].as_i64().expect("a warning");
            assert!((earliest..=latest).contains(&wanted), "{wanted}: {printed}");
        }
    }
}
