//! Members on PostgreSQL: joining, leaving, and a database that is away or has lost data.

#![expect(
    clippy::disallowed_methods,
    reason = "the database's programs block, and proxies share the runtime"
)]

use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    network::Index,
    v2,
    verdict::ask_until,
};
use etcd_client::{Client, PutOptions};
use oxetcd_testkit::{Postgres, Server};
use tokio::task::block_in_place;
use tonic::{Code, Status};

pub(crate) fn own_database() -> Option<Postgres> {
    require_ours().then(Postgres::start)?
}

pub(crate) fn any_database() -> Option<Postgres> {
    require_ours().then(Postgres::any)?
}

pub(crate) async fn value(url: &str, key: &str) -> Option<String> {
    let found = ask_until(|| ask::get(url, key)).await.kvs.pop();
    found.map(|kv| String::from_utf8_lossy(&kv.value).into_owned())
}

async fn client(cluster: &mut Cluster, index: Index) -> Client {
    Client::connect([cluster.member(index).url()], None).await.unwrap()
}

/// Waits until the member list has exactly these names.
async fn members_become(url: &str, names: &[&str]) {
    ask_until(|| async {
        let mut found: Vec<String> =
            ask::members(url, true).await?.into_iter().map(|member| member.name).collect();
        found.sort();
        if found == names { Ok(()) } else { Err(Status::unknown(format!("the members are {found:?}"))) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_with_replica_enrols_as_a_learner_and_serves() {
    let Some(database) = any_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 1, &[]).await;
    let replica = cluster.prepare(&program()).await;
    cluster.member(replica).flags.push("--replica".to_owned());
    cluster.restart(replica).await;
    let mut load = cluster.load();
    load.more(50).await;
    assert!(ask::status(&cluster.member(replica).url()).await.unwrap().is_learner);
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn sole_survivor_serves_and_all_members_are_replaceable() {
    let Some(database) = any_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 3, &["--enable-v2"]).await;
    let mut load = cluster.load();
    load.more(50).await;
    let leader = cluster.leader().await;
    let other = cluster.others(&[leader])[0];
    let survivor = cluster.others(&[leader])[1];
    let url = cluster.member(survivor).url();
    let id = cluster.id(survivor).await;
    cluster.kill(leader);
    cluster.kill(other);
    load.more(50).await;
    let written = || async {
        v2::ask(&url, "PUT", "/v2/keys/old?value=api").await.ok().filter(|answer| answer.status < 300)
    };
    ask_until(|| async { written().await.ok_or(Status::unknown("not written")) }).await;

    cluster.kill(survivor);
    cluster.restart(survivor).await;
    assert_eq!(cluster.id(survivor).await, id, "the peer URLs identify a member");
    cluster.kill(survivor);
    for index in cluster.indices() {
        assert!(!cluster.discard(index).data_dir().join("member/snap/db").exists(), "members store no data");
    }
    let fresh = cluster.start_empty_members(2).await;
    load.more(50).await;
    assert!(cluster.member(fresh[0]).get("/v2/keys/old").contains(r#""value":"api""#));
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn stopped_members_leave_the_list_and_removed_ones_can_return() {
    let Some(database) = any_database() else { return };
    let (mut cluster, _route) =
        Cluster::start_on(&database.url(), 3, &["--datastore-member-timeout=10s"]).await;
    let url = cluster.member(0).url();
    members_become(&url, &["m0", "m1", "m2"]).await;
    cluster.kill(2);
    let id = cluster.id(1).await;
    let admin = client(&mut cluster, 0).await;
    // Refused or lost during an election.
    ask_until(|| async {
        let is_listed = ask::members(&url, true).await?.iter().any(|member| member.id == id);
        let _ = admin.clone().member_remove(id).await;
        if is_listed { Err(Status::unknown("still listed")) } else { Ok(()) }
    })
    .await;
    assert!(cluster.member(1).end().await.success());
    assert!(!cluster.member(1).log().contains("data-dir used by this member"));
    members_become(&url, &["m0"]).await;

    cluster.restart(1).await;
    assert_ne!(cluster.id(1).await, id);
    members_become(&url, &["m0", "m1"]).await;
    let refusal = admin.clone().defragment().await.unwrap_err().to_string();
    assert!(refusal.contains("vacuum"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_outage_fails_calls_and_ends_no_lease() {
    const TTL_S: i64 = 10;
    let Some(database) = own_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 2, &[]).await;
    let url = cluster.member(0).url();
    let mut holder = client(&mut cluster, 0).await;
    let lease =
        ask_until(|| async { holder.clone().lease_grant(TTL_S, None).await.map_err(unknown) }).await.id();
    let leased = || Some(PutOptions::new().with_lease(lease));
    ask_until(|| async { holder.clone().put("leader", "me", leased()).await.map_err(unknown) }).await;
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(TTL_S as u64 + 1);
    block_in_place(|| database.stop());

    for index in cluster.indices() {
        cluster.member(index).logs("the database is unavailable", 1).await;
        let url = cluster.member(index).url();
        for status in [ask::put(&url, "k", "v").await.unwrap_err(), ask::get(&url, "k").await.unwrap_err()] {
            assert_eq!(status.code(), Code::Unavailable, "{status:?}");
        }
        assert!(cluster.member(index).get("/readyz").starts_with("HTTP/1.1 503"));
        assert!(cluster.member(index).get("/livez").starts_with("HTTP/1.1 200"));
    }
    // A member stops, and another starts, while the database is away for longer than the lease lasts.
    cluster.member(1).terminate().await;
    cluster.member(1).launch();
    cluster.member(1).logs("waiting for the database", 1).await;
    tokio::time::sleep_until(deadline).await;
    block_in_place(|| database.restart());
    assert_eq!(value(&url, "leader").await.as_deref(), Some("me"));
    assert!(holder.lease_time_to_live(lease, None).await.unwrap().ttl() > 0);
    assert_eq!(value(&url, "k").await, None, "a refused write is not made later");
    cluster.member(1).ready().await;
    // Leases still end.
    ask_until(|| async {
        ask::get(&url, "leader").await?.kvs.is_empty().then_some(()).ok_or(unknown("alive"))
    })
    .await;
}

/// As when a worker of Citus is down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_start_waits_for_a_database_that_answers_only_in_part() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &[]).await;
    cluster.member(0).terminate().await;
    let fail = format!(
        "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE connection_failure; END'; \
         CREATE TRIGGER fail BEFORE INSERT ON {}.readers EXECUTE FUNCTION fail()",
        Postgres::schema_of(&endpoint)
    );
    block_in_place(|| database.sql(&fail));
    cluster.member(0).launch();
    cluster.member(0).logs("waiting for the database", 1).await;
    block_in_place(|| database.sql("DROP FUNCTION fail CASCADE"));
    cluster.member(0).ready().await;
}

pub(crate) fn unknown(error: impl ToString) -> Status {
    Status::unknown(error.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_database_that_went_back_in_time_halts_the_cluster() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &[]).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "key", "old")).await;
    let backup = block_in_place(|| database.backup());
    ask_until(|| ask::put(&url, "key", "new")).await;
    let mut seen = revision(&url).await;
    block_in_place(|| database.restore(&backup));

    assert!(!cluster.member(0).end().await.success());
    assert!(cluster.member(0).log().contains("went back in time"), "{}", cluster.member(0).log());
    cluster.member(0).launch();
    assert!(
        cluster.member(0).ready_or_ended().await.is_err(),
        "a supervisor's restart must not hide the loss"
    );
    assert!(cluster.member(0).log().contains("--force-new-cluster"), "{}", cluster.member(0).log());
    for (flags, passes) in [(&[][..], false), (&["--force-new-cluster"], true)] {
        let report = check(&endpoint, flags);
        assert!(report.0 == passes && report.1.contains("the cluster is halted"), "{report:?}");
    }
    cluster.member(0).flags.push("--force-new-cluster".into());
    cluster.restart(0).await;
    assert_eq!(value(&url, "key").await.as_deref(), Some("old"));
    assert!(revision(&url).await > seen);

    // The flag is forgotten. It lifts neither a halt of this member, nor one of a member that has not seen
    // it.
    let sql =
        |sql: &str| block_in_place(|| database.sql(&sql.replace("{s}", Postgres::schema_of(&endpoint))));
    for halt in ["UPDATE {s}.head SET term = 0", "UPDATE {s}.head SET halted = 'by another member'"] {
        seen = revision(&url).await;
        sql(halt);
        assert!(!cluster.member(0).end().await.success());
        cluster.member(0).launch();
        assert!(cluster.member(0).ready_or_ended().await.is_err(), "a leftover flag must not hide the loss");
        let (passes, report) = check(&endpoint, &["--force-new-cluster"]);
        assert!(!passes && report.contains("UPDATE head SET halted = 'accepted'"), "{report}");
        sql("UPDATE {s}.head SET halted = 'accepted', term = term + 100");
        cluster.restart(0).await;
        assert!(revision(&url).await > seen + 1, "the revision is bumped again");
        ask_until(|| ask::put(&url, "key", "newest")).await;
    }
}

async fn revision(url: &str) -> i64 {
    ask_until(|| ask::get(url, "key")).await.header.unwrap().revision
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_start_skips_the_revisions_that_were_lost_while_all_members_were_stopped() {
    let Some(database) = own_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 2, &[]).await;
    let url = cluster.member(0).url();
    cluster.put_everywhere("key", "old").await;
    let backup = block_in_place(|| database.backup());
    cluster.put_everywhere("key", "lost").await;
    let seen = revision(&url).await;
    cluster.stop_each(&[0, 1]).await;
    block_in_place(|| database.restore(&backup));

    cluster.member(0).flags.push("--force-new-cluster".into());
    cluster.restart(0).await;
    cluster.restart(1).await;
    cluster.assert_everywhere("key", Some("old")).await;
    let bumped = revision(&url).await;
    assert!(bumped > seen);
    assert_eq!(revision(&cluster.member(1).url()).await, bumped);
    assert!(ask::hash_kv(&url, seen).await.is_err(), "the lost revision is compacted");

    // A second loss needs a second bump, although the member has had no startup without the flag.
    cluster.stop_each(&[1, 0]).await;
    block_in_place(|| database.restore(&backup));
    cluster.restart(0).await;
    let bumped_again = revision(&url).await;
    assert!(bumped_again > bumped);

    // The bump is durable without a record at its revision.
    cluster.stop_each(&[0]).await;
    cluster.member(0).flags.pop();
    cluster.restart(0).await;
    assert_eq!(revision(&url).await, bumped_again);
    cluster.put_everywhere("key", "new").await;
    assert_eq!(revision(&url).await, bumped_again + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_wait_while_tables_are_missing_and_halt_on_stale_restore() {
    const WAITS: &str = "will exit once they are restored";
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let sql =
        |sql: &str| block_in_place(|| database.sql(&sql.replace("{s}", Postgres::schema_of(&endpoint))));
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 2, &[]).await;
    let url = cluster.member(0).url();
    sql("CREATE TABLE dump AS TABLE {s}.head");
    ask_until(|| ask::put(&url, "key", "new")).await;
    sql("ALTER SCHEMA {s} RENAME TO away");
    for index in cluster.indices() {
        cluster.member(index).logs(WAITS, 1).await;
    }
    assert_eq!(ask::put(&url, "key", "newer").await.unwrap_err().code(), Code::Unavailable);
    cluster.member(1).process().signal(oxetcd_testkit::Signal::TERM);
    assert!(!cluster.member(1).end().await.success());

    sql("DELETE FROM away.head; ALTER SCHEMA away RENAME TO {s}");
    sql("INSERT INTO {s}.head TABLE dump");
    assert!(!cluster.member(0).end().await.success());
    assert!(sql("SELECT halted FROM {s}.head").contains("went back in time"));
}

#[test]
fn raft_data_are_not_ignored() {
    let dir = tempfile::tempdir().unwrap();
    Server::start(dir.path(), &[]).terminate();
    let exited =
        Server::try_start(dir.path(), &["--datastore-endpoint=postgres://etcd@127.0.0.1:1/etcd"]).err();
    assert!(format!("{exited:?}").contains("holds the data of a raft member"), "{exited:?}");
}

/// Whether `etcd check-config` passes, and its report.
fn check(url: &str, flags: &[&str]) -> (bool, String) {
    let mut command = std::process::Command::new(crate::harness::cluster::program());
    let output = command.args(["check-config", "--datastore-endpoint", url]).args(flags).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
#[ignore = "full tier"]
fn check_config_tries_the_database_and_creates_nothing() {
    let Some(database) = own_database() else { return };
    let url = database.url();
    assert!(check(&url, &[]).0);
    let (passes, report) = check(&url, &["--initial-cluster-state=existing"]);
    assert!(!passes && report.contains("holds no cluster"), "{report}");
    let schemas =
        format!("SELECT count(*) FROM pg_namespace WHERE nspname = '{}'", Postgres::schema_of(&url));
    assert_eq!(database.sql(&schemas).trim(), "0");
    let wrong = url.replace(Postgres::PASSWORD, "hunter2");
    let (passes, report) = check(&wrong, &[]);
    assert!(!passes && report.contains("password") && !report.contains("hunter2"), "{report}");
    assert!(check(&wrong, &["--offline"]).0);

    let dir = tempfile::tempdir().unwrap();
    Server::start(dir.path(), &["--datastore-endpoint", &url]).terminate();
    assert!(check(&url, &["--initial-cluster-state=existing"]).0);
    database
        .sql(&format!("UPDATE {}.progress SET record_bytes = record_bytes + 7", Postgres::schema_of(&url)));
    let (passes, report) = check(&url, &[]);
    assert!(!passes && report.contains("7 bytes of records are missing"), "{report}");
}

#[test]
#[ignore = "full tier"]
fn a_member_of_an_existing_cluster_creates_no_empty_one() {
    let (Some(database), dir) = (any_database(), tempfile::tempdir().unwrap()) else { return };
    let endpoint = format!("--datastore-endpoint={}", database.url());
    let existing = [&endpoint[..], "--initial-cluster-state=existing"];
    let exited = Server::try_start(dir.path(), &existing).err();
    assert!(format!("{exited:?}").contains("holds no cluster"), "{exited:?}");
    Server::start(dir.path(), &[&endpoint]).terminate();
    assert!(Server::start(dir.path(), &existing).terminate().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_does_not_fail_a_write_that_can_still_commit() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &[]).await;
    let mut client = client(&mut cluster, 0).await;
    ask_until(|| async { client.clone().put("k", "old", None).await.map_err(unknown) }).await;
    block_in_place(|| database.stop());
    let put = tokio::spawn(async move { client.put("k", "new", None).await });
    cluster.member(0).logs("the database is unavailable", 1).await;
    assert_eq!(cluster.member(0).metric("etcd_server_proposals_failed_total", ""), 0.0);
    block_in_place(|| database.restart());
    // On a slow machine it may time out, or have arrived too late to be proposed.
    if put.await.unwrap().is_ok() {
        assert_eq!(value(&cluster.member(0).url(), "k").await.as_deref(), Some("new"));
    }
}

#[test]
#[ignore = "full tier"]
fn no_empty_cluster_is_created_after_a_lost_schema_or_beside_kine() {
    let Some(postgres) = own_database() else { return };
    let dir = tempfile::tempdir().unwrap();
    let start = |name: &str, url: &str, flags: &[&str]| {
        Server::try_start(&dir.path().join(name), &[&["--datastore-endpoint", url], flags].concat())
    };
    let url = postgres.url();
    assert!(start("served", &url, &[]).unwrap().terminate().success());
    postgres.sql(&format!("ALTER SCHEMA {} RENAME TO elsewhere", Postgres::schema_of(&url)));
    let said = start("served", &url, &[]).err().expect("it serves an empty store").output;
    assert!(said.contains("has served a cluster from the database"), "{said}");

    postgres.sql("CREATE TABLE kine (name text, prev_revision bigint)");
    start("beside-no-keys", &postgres.url(), &[]).unwrap();
    postgres.sql("INSERT INTO kine VALUES ('/registry/key', 0)");
    let said = start("new", &url, &[]).err().expect("it serves an empty store").output;
    assert!(said.contains("kine's table") && said.contains("--force-new-cluster"), "{said}");
    assert!(start("served", &url, &["--force-new-cluster"]).unwrap().terminate().success());
    start("new", &url, &[]).expect("the schema exists");
}
