//! Detection of a member with corrupt data.

use crate::harness::{
    ask::{self, ANSWER_LIMIT, alarms, compact, connect, within},
    cluster::{Cluster, LONG_ELECTION_TIMEOUT, program, require_ours},
    member::Member,
    network::Index,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{AlarmMember, AlarmType, DeleteRangeRequest, PutRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_testkit::{READY, free_address, http, poll};
use std::{ops::ControlFlow, path::Path, time::Duration};
use tonic::{Code, Status};

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
const NO_START_CHECK: &str = "--feature-gates=InitialCorruptCheck=false";
/// All data are compared each second, and a member that differs may start.
const FLAGS: [&str; 2] = ["--corrupt-check-time=1s", NO_START_CHECK];

const OUTVOTED: &str = "member/snap/corrupt.outvoted";

/// As [`flip`], in a way that only a peer can notice: the member rebuilds its checksum.
pub(crate) fn damage(data_dir: &Path) {
    flip(data_dir);
    oxetcd_datadir::checksum_file::remove(&data_dir.join("member/snap")).expect("removed");
}

/// Changes one byte of the first record that a stopped member holds. A second call undoes that.
pub(crate) fn flip(data_dir: &Path) {
    let path = data_dir.join("member/snap/db");
    assert!(path.exists(), "the engine is not where it was");
    let engine = oxetcd_storage_bolt::Bolt::open(path).expect("nobody uses it");
    let mut first = None;
    let visit = &mut |key: &[u8], value: &[u8]| {
        first = Some((key.to_vec(), value.to_vec()));
        ControlFlow::Break(())
    };
    engine.scan(Table::Key, &[], None, visit).expect("readable");
    let (key, mut record) = first.expect("a record");
    // The last field of a record is its value, whose last byte is a letter.
    *record.last_mut().expect("a record has bytes") ^= 1;
    let mut batch = Batch::new();
    batch.put(Table::Key, key, record);
    engine.commit(&batch, Durability::Synced).expect("writable");
}

async fn put(url: &str) -> Result<(), Status> {
    let put = PutRequest { key: "key".into(), value: "value".into(), ..Default::default() };
    within(ANSWER_LIMIT, KvClient::new(connect(url).await?).put(put)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_member_does_not_start() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    let id = cluster.id(victim).await;
    let url = cluster.member(leader).url();
    cluster.put_everywhere("key", "value").await;
    cluster.member(victim).terminate().await;
    damage(&cluster.member(victim).data_dir());
    cluster.member(victim).launch();
    assert!(!cluster.member(victim).end().await.success());
    let log = cluster.member(victim).log();
    assert!(log.contains(&format!("{id:x} found data inconsistency with peers")), "{log}");
    let steps = log.lines().filter(|line| line.contains("It may hold the only copy of some writes"));
    assert_eq!(steps.filter(|line| !line.contains("waiting for a majority")).count(), 1, "{log}");
    put(&url).await.expect("the others go on");
    cluster.replace_as_advised(victim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_member_is_found_while_it_runs() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &FLAGS).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    let id = cluster.id(victim).await;
    let url = cluster.member(leader).url();
    cluster.put_everywhere("key", "value").await;
    cluster.member(victim).terminate().await;
    damage(&cluster.member(victim).data_dir());
    cluster.restart(victim).await;
    let found = poll::retry_async(LIMIT, POLL, async || {
        let alarms = alarms(&url).await;
        if alarms.is_empty() { Err(()) } else { Ok(alarms) }
    });
    let found = found.await.unwrap_or_else(|()| panic!("no alarm after {LIMIT:?}"));
    assert_eq!(found, [AlarmMember { member_id: id, alarm: AlarmType::Corrupt as i32 }]);
    let refused = put(&url).await.expect_err("data that differ must not diverge further");
    assert_eq!((refused.code(), refused.message()), (Code::DataLoss, "etcdserver: corrupt cluster"));
    let range = RangeRequest { key: "key".into(), ..Default::default() };
    let mut kv = KvClient::new(connect(&url).await.expect("a member that serves"));
    assert_eq!(within(ANSWER_LIMIT, kv.range(range)).await.expect("reads go on").count, 1);
    // Readiness fails but liveness does not: a restart would not repair the data.
    let ready = cluster.member(leader).get("/readyz");
    assert!(ready.starts_with("HTTP/1.1 503") && ready.contains("[+]serializable_read ok\n"), "{ready}");
    assert!(ready.contains("[-]data_corruption failed: alarm activated: CORRUPT\n"), "{ready}");
    let live = cluster.member(leader).get("/livez?verbose");
    assert!(live.starts_with("HTTP/1.1 200") && live.contains("[+]serializable_read ok\n"), "{live}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_that_missed_the_compaction_of_an_emptied_store_starts() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let absent = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    cluster.put_everywhere("key", "value").await;
    ask_until(|| compact(&url)).await;
    let delete = DeleteRangeRequest { key: "key".into(), ..Default::default() };
    ask_until(|| async {
        within(ANSWER_LIMIT, KvClient::new(connect(&url).await?).delete_range(delete.clone())).await
    })
    .await;
    cluster.assert_everywhere("key", None).await;
    cluster.member(absent).terminate().await;
    ask_until(|| compact(&url)).await;
    cluster.restart(absent).await;
    cluster.put_everywhere("key", "again").await;
    assert_eq!(alarms(&url).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_large_store_is_hashed_only_in_the_background_or_on_request() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_limited(3, "small_store_bytes=1", &[LONG_ELECTION_TIMEOUT]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    ask_until(|| ask::put(&url, "first", "value")).await;
    // The hash that a compaction leaves is as of the previous compacted revision.
    let compact_and_hash = async || {
        ask_until(|| put(&url)).await;
        ask_until(|| compact(&url)).await;
        let revision = ask_until(|| ask::get(&url, "any")).await.header.unwrap().revision;
        ask_until(|| ask::hash_kv(&url, revision)).await
    };
    // After the first compaction the member knows its size.
    compact_and_hash().await;
    // A client that hashes before and after a compaction sees no change.
    ask_until(|| put(&url)).await;
    let before = ask_until(|| ask::hash_kv(&url, 0)).await;
    ask_until(|| compact(&url)).await;
    assert_eq!(ask_until(|| ask::hash_kv(&url, before.hash_revision)).await.hash, before.hash);
    let unhashed = compact_and_hash().await;
    assert_eq!(unhashed.compact_revision, unhashed.hash_revision);
    let peer = cluster.member(leader).peer.to_string();
    let body = format!(r#"{{"revision":{}}}"#, unhashed.hash_revision);
    let as_peer = move || oxetcd_testkit::http::http(&peer, "GET", "/members/hashkv", &body);
    assert_eq!(tokio::task::spawn_blocking(as_peer).await.unwrap().status, 200);
    assert_eq!(compact_and_hash().await.compact_revision, unhashed.hash_revision);

    cluster.put_everywhere("key", "value").await;
    cluster.member(victim).terminate().await;
    damage(&cluster.member(victim).data_dir());
    for is_deferred in [true, false] {
        cluster.member(victim).launch();
        assert!(!cluster.member(victim).end().await.success());
        let log = cluster.member(victim).log();
        assert!(log.contains("found data inconsistency with peers"), "{log}");
        assert_eq!(log.contains("its hash will be compared while it serves"), is_deferred, "{log}");
        assert_never_serves(cluster.member(victim)).await;
        std::fs::remove_file(cluster.member(victim).data_dir().join(OUTVOTED)).unwrap();
        cluster.member(victim).flags.push("--feature-gates=InitialCorruptCheck=true".to_owned());
    }
    assert_eq!(alarms(&url).await, []);
}

/// Starts a member that must exit before it serves, and name the file of its finding.
pub(crate) async fn assert_never_serves(member: &mut Member) {
    member.launch();
    assert!(!member.end().await.success());
    let log = member.log();
    assert!(!log.contains(READY) && log.contains("member/snap/corrupt."), "{log}");
}

/// Three members, of which the returned one has stopped because the others have outvoted it.
async fn outvoted() -> (Cluster, Index) {
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    cluster.put_everywhere("key", "value").await;
    cluster.member(victim).terminate().await;
    damage(&cluster.member(victim).data_dir());
    assert_never_serves(cluster.member(victim)).await;
    (cluster, victim)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_outvoted_member_votes_and_serves_only_once_a_majority_confirms_it() {
    if !require_ours() {
        return;
    }
    let (mut cluster, victim) = outvoted().await;
    let others = cluster.others(&[victim]);
    cluster.stop_each(&others).await;
    cluster.member(others[0]).flags.push("--election-timeout=1000".to_owned());
    let probed = free_address();
    cluster.member(victim).flags.push(format!("--listen-metrics-urls=http://{probed}"));
    cluster.member(victim).launch();
    // The healthy member is not disputed by its hash, and gets no vote from it.
    cluster.member(others[0]).launch();
    cluster.member(others[0]).logs("initial corruption checking passed", 1).await;
    cluster.member(victim).logs("found different hash values", 1).await;
    cluster.member(others[0]).logs("failed to publish local member", 1).await;
    assert!(!cluster.member(victim).log().contains("leader changed"));
    assert!(!cluster.member(victim).log().contains(READY));
    assert!(http::is_healthy(probed, "/health?serializable=true") && !http::is_healthy(probed, "/health"));

    cluster.member(victim).terminate().await;
    damage(&cluster.member(victim).data_dir());
    cluster.restart(victim).await;
    cluster.assert_everywhere("key", Some("value")).await;
    assert!(!cluster.member(victim).data_dir().join(OUTVOTED).exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn no_flag_overrules_a_finding_until_its_file_is_deleted() {
    if !require_ours() {
        return;
    }
    let (mut cluster, victim) = outvoted().await;
    for flag in ["--feature-gates=InitialCorruptCheck=false", "--force-new-cluster"] {
        cluster.member(victim).flags.push(flag.to_owned());
        assert_never_serves(cluster.member(victim)).await;
    }
    cluster.member(victim).flags.pop();
    std::fs::remove_file(cluster.member(victim).data_dir().join(OUTVOTED)).unwrap();
    // If one voter answered well before the other, the member has also stored that.
    oxetcd_datadir::Marker::Disputed.clear(&cluster.member(victim).data_dir().join("member/snap")).unwrap();
    cluster.restart(victim).await;
    let url = cluster.member(victim).url();
    assert_eq!(ask_until(|| ask::get(&url, "key")).await.kvs[0].value, "valud");
    assert_eq!(ask_until(|| ask::members(&url, true)).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tie_stores_no_finding() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(2).await;
    cluster.put_everywhere("key", "value").await;
    let member = cluster.member(1);
    member.terminate().await;
    damage(&member.data_dir());
    member.launch();
    assert!(!member.end().await.success());
    assert!(member.log().contains("no majority of the voters has the same data"), "{}", member.log());
    assert!(!member.data_dir().join(OUTVOTED).exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn damage_is_found_in_a_store_that_is_idle_since_its_compaction() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    cluster.put_everywhere("key", "value").await;
    ask_until(|| compact(&url)).await;
    for index in cluster.indices() {
        cluster.member(index).logs("finished scheduled compaction", 1).await;
    }
    cluster.member(victim).terminate().await;
    damage(&cluster.member(victim).data_dir());
    assert_never_serves(cluster.member(victim)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_member_tells_no_hash_to_a_leaders_check() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "value").await;
    for index in cluster.indices() {
        cluster.kill(index);
    }
    let member = cluster.member(0);
    std::fs::write(member.data_dir().join("member/snap/refused.diverged"), "").unwrap();
    member.launch();
    member.logs("waiting for a majority to confirm", 1).await;
    let peer = member.peer.to_string();
    let answer =
        tokio::task::spawn_blocking(move || http::http(&peer, "GET", "/members/hashkv", "{}")).await.unwrap();
    assert_eq!((answer.status, answer.body.trim()), (400, "corrupt cluster"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_learner_stops_itself_and_raises_no_alarm() {
    if !require_ours() {
        return;
    }
    for flag in ["--corrupt-check-time=1s", "--compact-hash-check-time=1s"] {
        // It takes two voters to show that the learner is the damaged one.
        let mut cluster = Cluster::start_steady(2, &[flag, NO_START_CHECK]).await;
        let leader = cluster.leader().await;
        let url = cluster.member(leader).url();
        ask_until(|| ask::put(&url, "first", "value")).await;
        let learner = cluster.add_learner(&program()).await;
        cluster.member(learner).terminate().await;
        damage(&cluster.member(learner).data_dir());
        // The leader must find the difference first.
        let flags = std::mem::take(&mut cluster.member(learner).flags);
        cluster.member(learner).flags.push(NO_START_CHECK.to_owned());
        cluster.restart(learner).await;
        ask_until(|| compact(&url)).await;
        ask_until(|| put(&url)).await;
        cluster.member(leader).logs("a learner's hash differs", 1).await;
        cluster.member(learner).terminate().await;
        cluster.member(learner).flags = flags;
        cluster.restart(learner).await;
        ask_until(|| compact(&url)).await;
        assert!(!cluster.member(learner).end().await.success());
        assert!(cluster.member(learner).data_dir().join(OUTVOTED).exists());
        assert_eq!(alarms(&url).await, []);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_sole_voter_raises_the_alarm_and_leaves_its_learner_running() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(1, &FLAGS).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "first", "value")).await;
    let learner = cluster.add_learner(&program()).await;
    cluster.member(0).terminate().await;
    damage(&cluster.member(0).data_dir());
    cluster.restart(0).await;
    cluster.member(0).logs("found data inconsistency between members", 1).await;
    cluster.member(learner).logs("found different hash values from remote peer", 2).await;
    assert_eq!(alarms(&url).await, [AlarmMember { member_id: 0, alarm: AlarmType::Corrupt as i32 }]);
    assert!(!cluster.member(learner).data_dir().join(OUTVOTED).exists());
}
