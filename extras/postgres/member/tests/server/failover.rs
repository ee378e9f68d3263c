//! Members on PostgreSQL through untidy failovers and partitions, and beside a copy of their database.

#![expect(
    clippy::disallowed_methods,
    reason = "the database's programs block, and proxies share the runtime"
)]

use crate::{
    harness::{
        ask,
        cluster::Cluster,
        database::DATABASE,
        network::{Fault, Index},
        verdict::ask_until,
    },
    postgres::members::{any_database, own_database, unknown, value},
};
use oxetcd_testkit::Postgres;
use tokio::task::block_in_place;

const DISCONNECT: &str = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'etcd'";

async fn put_at(cluster: &mut Cluster, members: &[Index], key: &str, value: &str) {
    for index in members {
        let url = cluster.member(*index).url();
        ask_until(|| ask::put(&url, key, value)).await;
    }
}

pub(crate) async fn readiness_becomes(cluster: &mut Cluster, index: Index, status: &str) {
    let member = &*cluster.member(index);
    ask_until(|| async {
        let response = block_in_place(|| member.get("/readyz"));
        response.starts_with(&format!("HTTP/1.1 {status}")).then_some(()).ok_or(unknown(response))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_stale_server_is_not_taken_for_lost_data() {
    let Some(old) = own_database() else { return };
    let new = block_in_place(|| old.synchronous_standby());
    let endpoint = old.url();
    let is_halted = format!("SELECT halted IS NOT NULL FROM {}.head", Postgres::schema_of(&endpoint));
    let (mut cluster, route) = Cluster::start_on(&endpoint, 2, &[]).await;
    block_in_place(|| new.promote());
    route.redirect(new.port());
    block_in_place(|| old.sql(DISCONNECT));
    put_at(&mut cluster, &[0, 1], "key", "new").await;

    // The members' only address leads back to the old primary, on which their mark shows but does not commit.
    route.redirect(old.port());
    block_in_place(|| new.sql(DISCONNECT));
    let cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    block_in_place(|| {
        old.wait_for(&format!("{is_halted} WHERE (SELECT count(*) >= 0 FROM ({cancel}) cancelled)"))
    });
    assert!(ask::get(&cluster.member(0).url(), "key").await.is_err(), "nothing is served from that server");

    route.redirect(new.port());
    put_at(&mut cluster, &[0, 1], "other", "v").await;
    assert_eq!(value(&cluster.member(1).url(), "key").await.as_deref(), Some("new"));
    assert_eq!(block_in_place(|| new.sql(&is_halted)), "f");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_leave_a_primary_that_cannot_commit() {
    let Some(old) = own_database() else { return };
    let new = block_in_place(|| old.synchronous_standby());
    let (mut cluster, _route) = Cluster::start_on(&Postgres::url_at(&[old.port(), new.port()]), 2, &[]).await;
    block_in_place(|| new.sql("ALTER SYSTEM SET primary_conninfo = ''"));
    block_in_place(|| new.sql("SELECT pg_reload_conf()"));
    // Wait until the members have rejected the standby and returned to the old primary.
    for index in cluster.indices() {
        cluster.member(index).logs("the database is unavailable", 1).await;
    }
    block_in_place(|| new.promote());
    put_at(&mut cluster, &[0, 1], "key", "new").await;
    cluster.kill(1);
    cluster.restart(1).await;
    assert_eq!(value(&cluster.member(1).url(), "key").await.as_deref(), Some("new"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_on_copied_and_original_database_ignore_each_other() {
    let Some(database) = own_database() else { return };
    let endpoint = database.url();
    let schema = Postgres::schema_of(&endpoint);
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 3, &[]).await;
    put_at(&mut cluster, &[0], "precious", "original").await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let mover = cluster.others(&[leader])[1];
    let tables = ["cluster", "head", "log", "progress", "readers", "records", "state"].map(|table| {
        format!("CREATE TABLE copy.{table} (LIKE {schema}.{table} INCLUDING ALL); INSERT INTO copy.{table} TABLE {schema}.{table};")
    });
    let copy = format!(
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SET ROLE etcd; CREATE SCHEMA copy; {} COMMIT",
        tables.concat()
    );
    block_in_place(|| database.sql(&copy));

    // The moved member keeps its id and address, so the original's leader, which the copy also lists, keeps
    // sending to it.
    cluster.kill(mover);
    for flag in &mut cluster.member(mover).flags {
        *flag = flag.replace(schema, "copy");
    }
    cluster.member(mover).launch();
    put_at(&mut cluster, &[leader, follower], "later", "original").await;
    cluster.member(mover).ready().await;
    put_at(&mut cluster, &[mover], "precious", "copy").await;
    cluster.member(follower).logs("does it run on a copy?", 1).await;
    put_at(&mut cluster, &[leader, follower], "later", "original").await;
    for index in [leader, follower] {
        assert_eq!(value(&cluster.member(index).url(), "precious").await.as_deref(), Some("original"));
    }
    assert_eq!(value(&cluster.member(mover).url(), "later").await, None);
    assert_eq!(value(&cluster.member(mover).url(), "precious").await.as_deref(), Some("copy"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn partitioned_leader_steps_down_and_database_loss_fails_readiness() {
    let Some(database) = any_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 3, &[]).await;
    let cut = cluster.leader().await;
    let others = cluster.others(&[cut]);
    cluster.isolate(cut, Fault::Silent);
    put_at(&mut cluster, &others, "key", "new").await;
    let leader = cluster.leader_among(&others).await;
    cluster.member(leader).logs("can reach the database, but cannot reach this leader", 1).await;
    // The isolated member follows the log in the database, so it does not block compactions.
    let url = cluster.member(cut).url();
    let revision = revision_at(&cluster.member(leader).url()).await;
    ask_until(|| async { (revision_at(&url).await >= revision).then_some(()).ok_or(unknown("behind")) })
        .await;

    cluster.heal();
    readiness_becomes(&mut cluster, cut, "200").await;
    cluster.network.split(&[cut], &[DATABASE], Fault::Refused);
    cluster.member(cut).logs("cannot write to the database", 1).await;
    readiness_becomes(&mut cluster, cut, "503").await;
    assert!(cluster.member(cut).get("/livez").starts_with("HTTP/1.1 200"));
    cluster.heal();
    readiness_becomes(&mut cluster, cut, "200").await;
}

async fn revision_at(url: &str) -> i64 {
    ask_until(|| ask::status(url)).await.header.map_or(0, |header| header.revision)
}
