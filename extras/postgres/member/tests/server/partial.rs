//! A database that works only in part: for some members, or for small rows.

#![expect(
    clippy::disallowed_methods,
    reason = "the database's programs block, and proxies share the runtime"
)]

use crate::{
    harness::{ask, cluster::Cluster, verdict::ask_until},
    postgres::{
        failover::readiness_becomes,
        members::{own_database, unknown, value},
    },
};
use etcd_client::{Client, DeleteOptions};
use oxetcd_testkit::Postgres;
use std::time::{Duration, Instant};
use tokio::{task::block_in_place, time::timeout};

fn sql(database: &Postgres, endpoint: &str, sql: &str) {
    block_in_place(|| database.sql(&sql.replace("{s}", Postgres::schema_of(endpoint))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leader_without_record_access_steps_down() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &[]).await;
    let fail =
        "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE connection_failure; END'";
    sql(&database, &endpoint, fail);
    let reader = block_in_place(|| {
        database.sql(&format!("SELECT id FROM {}.readers", Postgres::schema_of(&endpoint)))
    });
    cluster.start_empty_members(1).await;
    cluster.move_leader(0).await;
    let cut = format!(
        "CREATE TRIGGER fail BEFORE UPDATE ON {{s}}.readers FOR EACH ROW WHEN (NEW.id = {reader}) EXECUTE FUNCTION fail()"
    );
    sql(&database, &endpoint, &cut);
    let url = cluster.member(1).url();
    let id = cluster.id(1).await;
    ask_until(|| async { (ask::status(&url).await?.leader == id).then_some(()).ok_or(unknown("follows")) })
        .await;
    ask_until(|| ask::put(&url, "key", "value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_that_cannot_apply_renews_no_revoked_lease() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &["--election-timeout=5000"]).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "uncached", "value")).await;
    // The next start would cache a record that it replays from the log. Setting the version would shift the
    // indexes below.
    let is_flushed = format!("SELECT flushed_revision >= 2 FROM {}.progress", Postgres::schema_of(&endpoint));
    block_in_place(|| database.wait_for(&is_flushed));
    cluster.version_is_decided().await;
    cluster.member(0).terminate().await;
    cluster.restart(0).await;
    let mut client = Client::connect([&url], None).await.unwrap();
    let revoked = client.lease_grant(600, None).await.unwrap().id();
    let kept = client.lease_grant(600, None).await.unwrap().id();
    // As for a shard that is down, reads of records fail, and applying waits for them.
    sql(&database, &endpoint, "REVOKE SELECT ON {s}.records FROM etcd");
    let committed = async || ask_until(|| ask::status(&url)).await.raft_index;
    let mut deleter = client.clone();
    let mut revoker = client.clone();
    let before = committed().await;
    let reaches = async |index| {
        ask_until(|| async { (committed().await >= index).then_some(()).ok_or(unknown("not committed")) })
            .await
    };
    tokio::spawn(async move { deleter.delete("uncached", Some(DeleteOptions::new().with_prev_key())).await });
    reaches(before + 1).await;
    tokio::spawn(async move { revoker.lease_revoke(revoked).await });
    reaches(before + 2).await;

    client.lease_keep_alive(kept).await.expect("other leases are renewed");
    let mut renewal = Box::pin(client.lease_keep_alive(revoked));
    let early = timeout(Duration::from_millis(500), &mut renewal).await.map(|answer| answer.map(drop));
    assert!(early.is_err(), "it must wait: {early:?}");
    sql(&database, &endpoint, "GRANT SELECT ON {s}.records TO etcd");
    assert!(renewal.await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_large_append_may_outlast_the_request_timeout() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &[]).await;
    // As behind a proxy on a slow link, the member hears nothing while its statement travels. The notice then
    // keeps a busy machine from adding up to the connection's own timeout.
    let slow = "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS \
            'BEGIN PERFORM pg_sleep(4); RAISE WARNING ''slow''; PERFORM pg_sleep(3.5); RETURN NEW; END'; \
        CREATE TRIGGER slow BEFORE INSERT ON {s}.log FOR EACH ROW WHEN (octet_length(NEW.data) > 100000) EXECUTE FUNCTION slow()";
    sql(&database, &endpoint, slow);
    let url = cluster.member(0).url();
    let large = "v".repeat(200_000);
    // A put may also fail before it reaches the database.
    ask_until(|| async {
        assert!(ask::put(&url, "large", &large).await.is_err());
        database.log().contains("WARNING:  slow").then_some(()).ok_or(unknown("not tried"))
    })
    .await;
    ask_until(|| ask::put(&url, "small", "value")).await;
    assert_eq!(value(&url, "large").await, Some(large));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn writes_slow_down_while_the_flush_is_behind() {
    // A twentieth of the election timeout.
    const LONGEST_PAUSE: Duration = Duration::from_millis(250);
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    // A quarter of the budget may be unflushed.
    let flags = ["--election-timeout=5000", "--memory-budget-bytes=16777216"];
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &flags).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "key", "value")).await;
    let fail = "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE connection_failure; END'; \
        CREATE TRIGGER fail BEFORE INSERT ON {s}.records EXECUTE FUNCTION fail()";
    sql(&database, &endpoint, fail);
    for _ in 0..5 {
        ask::put(&url, "large", &"v".repeat(1 << 20)).await.unwrap();
    }
    let is_paced = async || {
        let began = Instant::now();
        ask::put(&url, "key", "value").await.unwrap();
        began.elapsed() >= LONGEST_PAUSE
    };
    ask_until(|| async { is_paced().await.then_some(()).ok_or(unknown("not paced")) }).await;
    for _ in 0..3 {
        assert!(is_paced().await);
    }
    cluster.member(0).logs("the database stores records too slowly", 1).await;
    sql(&database, &endpoint, "DROP TRIGGER fail ON {s}.records");
    ask_until(|| async { (!is_paced().await).then_some(()).ok_or(unknown("still paced")) }).await;
    cluster.member(0).terminate().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn no_member_is_ready_until_a_full_disk_has_room() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 3, &[]).await;
    let fill = "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END'; \
        CREATE TRIGGER fail BEFORE INSERT ON {s}.log FOR EACH ROW WHEN (octet_length(NEW.data) > 8000) EXECUTE FUNCTION fail()";
    sql(&database, &endpoint, fill);
    let url = cluster.member(0).url();
    let value = "v".repeat(20_000);
    // A put may also fail before it reaches the database.
    ask_until(|| async {
        assert!(ask::put(&url, "key", &value).await.is_err());
        database.log().contains("ERROR:  disk_full").then_some(()).ok_or(unknown("not tried"))
    })
    .await;
    for index in cluster.indices() {
        cluster.member(index).logs("the database refuses a write of this size", 1).await;
        readiness_becomes(&mut cluster, index, "503").await;
    }
    // Readiness must recover without client writes, which a load balancer would withhold.
    sql(&database, &endpoint, "DROP FUNCTION fail CASCADE");
    for index in cluster.indices() {
        readiness_becomes(&mut cluster, index, "200").await;
    }
    ask_until(|| ask::put(&url, "key", &value)).await;
}
