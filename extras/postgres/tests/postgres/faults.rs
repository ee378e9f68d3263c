//! Restarts, failovers, unconfirmed commits, a full disk, and paused clients.

use crate::{FIRST_TERM, assert_fails, batch, lead, open, position, record, settings};
use oxetcd_datastore::{
    Severity::{Refused, Transient},
    StoreError,
};
use oxetcd_postgres::Database;
use oxetcd_storage_cached::{Fence, Flush, Reader};
use oxetcd_testkit::{Pooler, Postgres, poll, relay::Relay};
use std::{net::TcpListener, sync::Arc, thread, time::Duration};

/// Repeats a call through a few transient failures, as a member does.
async fn retry<T>(call: impl AsyncFn() -> Result<T, StoreError>) -> T {
    for _ in 0..20 {
        match call().await {
            Ok(value) => return value,
            Err(error) => assert_eq!(error.severity, Transient, "{error}"),
        }
    }
    panic!("the failure is not transient");
}

const AWAITS_STANDBY: &str = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

/// Waits in the background until a commit waits for a standby.
async fn commit_is_waiting(postgres: &Arc<Postgres>) {
    let postgres = postgres.clone();
    tokio::task::spawn_blocking(move || postgres.wait_for(AWAITS_STANDBY)).await.unwrap();
}

#[tokio::test]
#[ignore = "full tier"]
async fn calls_resume_after_a_crash_and_name_a_full_disk() {
    let Some(postgres) = Postgres::start() else { return };
    let url = postgres.url();
    let database = open(&url).await;
    let log = database.log();
    let records = database.records();
    lead(&*log).await;
    records.insert(FIRST_TERM, &[record(1, 10)]).unwrap();
    postgres.kill();
    assert_eq!(log.head().await.unwrap_err().severity, Transient);
    assert_eq!(records.load().unwrap_err().severity, Transient);
    postgres.restart();
    assert_eq!(log.append(batch(1, 10)).await.unwrap(), Some(2));
    assert_eq!(records.load().unwrap().progress.record_bytes, 10);

    postgres.sql(&format!(
        "CREATE FUNCTION no_space() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END'; \
         CREATE TRIGGER no_space BEFORE INSERT ON {}.log EXECUTE FUNCTION no_space()",
        Postgres::schema_of(&url)
    ));
    assert_fails(log.append(batch(2, 10)).await, Refused, "the database's disk is full");
    assert_eq!(log.head().await.unwrap().last, position(1));
}

#[tokio::test]
#[ignore = "full tier"]
async fn commits_wait_for_the_standby_and_a_cancelled_wait_is_no_success() {
    let Some(postgres) = Postgres::start().map(Arc::new) else { return };
    postgres
        .sql("ALTER ROLE etcd SET synchronous_commit = off; ALTER ROLE etcd SET client_min_messages = error");
    let database = open(&postgres.url()).await;
    let log = database.log();
    let records = database.records();
    lead(&*log).await;
    postgres.sql("ALTER SYSTEM SET synchronous_standby_names = 'absent'");
    postgres.restart();
    retry(async || log.head().await).await;
    let cancel = async || {
        commit_is_waiting(&postgres).await;
        postgres.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
    };
    let (appended, ()) = tokio::join!(log.append(batch(1, 1)), cancel());
    assert_fails(appended, Transient, "outcome is unknown");
    // This reader is not registered, so its heartbeat changes no reader.
    let heartbeat = tokio::task::spawn_blocking(move || records.heartbeat(Reader::default()));
    cancel().await;
    assert_fails(heartbeat.await.unwrap(), Transient, "outcome is unknown");
}

#[tokio::test]
#[ignore = "full tier"]
async fn all_connections_leave_a_former_primary() {
    let Some(primary) = Postgres::start().map(Arc::new) else { return };
    // The search for the primary must not take a local commit for a confirmed one.
    primary.sql("ALTER ROLE etcd SET synchronous_commit = local");
    let standby = primary.synchronous_standby();
    assert_fails(Database::open(&settings(&standby.url())).await, Refused, "read-only standby");
    let database = open(&Postgres::url_at(&[standby.port(), primary.port()])).await;
    let log = database.log();
    let records = database.records();
    lead(&*log).await;
    log.append(batch(1, 1)).await.unwrap().expect("appended");
    records.insert(FIRST_TERM, &[record(1, 1)]).unwrap();

    // The old primary keeps running and answers reads, but its commits wait for ever.
    standby.promote();
    tokio::select! {
        appended = log.append(batch(2, 1)) => panic!("{appended:?}"),
        () = commit_is_waiting(&primary) => {}
    }
    // A search waits only briefly for a second server. If the new primary is slower, the append times out on
    // the old one.
    retry(async || log.append(batch(2, 2)).await).await.expect("appended");
    // No later search can settle for the old primary, but the idle connections to it stay open.
    primary.sql("SET synchronous_commit = local; ALTER ROLE etcd NOLOGIN");
    assert_eq!(log.read(0, 9).await.unwrap(), [batch(1, 1), batch(2, 2)]);
    records.insert(FIRST_TERM, &[record(2, 1)]).unwrap();
    assert_eq!(records.load().unwrap().progress.record_bytes, 2);
    primary.sql("SET synchronous_commit = local; ALTER ROLE etcd LOGIN");

    standby.kill();
    let _ = log.head().await.expect_err("the connection is closed");
    // The failover is abandoned.
    primary.sql("ALTER SYSTEM RESET synchronous_standby_names");
    primary.restart();
    retry(async || log.set_halted(Some("behind".into())).await).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_primary_that_still_commits_stays_in_use_until_its_log_is_behind() {
    let Some(old) = Postgres::start() else { return };
    let new = old.synchronous_standby();
    let url = Postgres::url_at(&[new.port(), old.port()]);
    let running = open(&url).await.log();
    old.sql("ALTER SYSTEM RESET synchronous_standby_names");
    // A search gives the older timeline one second to commit, and a sync on a busy disk can take longer.
    old.sql("ALTER SYSTEM SET fsync = off");
    old.sql("SELECT pg_reload_conf()");
    new.promote();
    lead(&*running).await;
    running.reconnect();
    assert_eq!(running.head().await.unwrap().term, 1, "a search chose the promoted standby");
    assert_eq!(open(&url).await.log().head().await.unwrap().term, 1, "a start chose the promoted standby");

    new.sql(&format!("UPDATE {}.head SET term = 2, beat = 2", Postgres::schema_of(&url)));
    assert_eq!(open(&url).await.log().head().await.unwrap().term, 2);
}

#[tokio::test]
#[ignore = "full tier"]
async fn start_skips_frozen_address_and_finds_newest_primary() {
    let Some(old) = Postgres::start() else { return };
    let new = old.synchronous_standby();
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    new.promote();
    // Each attempt to connect would take an hour.
    let url = Postgres::url_at(&[frozen.local_addr().unwrap().port(), old.port(), new.port()]);
    let url = format!("{url}&connect_timeout=3600");
    lead(&*retry(async || Database::open(&settings(&url)).await).await.log()).await;
    assert_eq!(new.sql("SELECT count(*) FROM pg_tables WHERE tablename = 'head'"), "1");
}

#[tokio::test]
#[ignore = "full tier"]
async fn stale_server_behind_pooler_returns_errors() {
    let Some(old) = Postgres::start() else { return };
    let (new, Some(pooler)) = (old.synchronous_standby(), Pooler::start(&old)) else { return };
    let database = open(&Postgres::url_at(&[pooler.port()])).await;
    let store = database.records();
    let revisions = [record(1, 1).revision];
    new.promote();
    pooler.repoint(&new);
    let limit = Duration::from_secs(60);
    let interval = Duration::from_millis(10);
    let insert = || store.insert(FIRST_TERM, &[record(1, 1)]).is_ok_and(|is_stored| is_stored);
    assert!(poll::until(limit, interval, insert), "the new server stores nothing");
    assert!(store.flush(FIRST_TERM, &Flush { index: 1, revision: 1, changes: Vec::new() }).unwrap());
    pooler.repoint(&old);
    let stale = poll::retry(limit, interval, || match store.fetch(&revisions, 1) {
        Ok(found) => {
            assert_eq!(found.len(), 1);
            Err(())
        }
        failed => Ok(failed),
    })
    .expect("the pooler reaches the old server");
    assert_fails(stale, Transient, "the server is behind");
    assert_fails(store.list(revisions[0], 1, 1), Transient, "the server is behind");
    assert_fails(store.load(), Transient, "the server is behind");
}

/// A proxy that forwards only the first `limit` bytes of each client.
fn stalling_proxy(port: u16, limit: u64) -> Relay {
    let relay = Relay::start_on_thread(move |connection| async move {
        let (mut requests, mut responses) = connection.dial().await.unwrap();
        tokio::join!(requests.forward_up_to(limit), responses.forward());
    });
    relay.set_target(format!("127.0.0.1:{port}"));
    relay
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_leader_that_is_paused_in_mid_statement_loses_its_locks() {
    let Some(postgres) = Postgres::start() else { return };
    let url = postgres.url();
    let new = open(&url).await.records();
    let relay = stalling_proxy(postgres.port(), 100_000);
    let proxy = relay.address().port();
    let old = open(&url.replace(&format!(":{}/", postgres.port()), &format!(":{proxy}/"))).await.records();
    let paused = thread::spawn(move || old.insert(FIRST_TERM, &[record(1, 200_000)]));
    postgres.wait_for(
        "SELECT count(*) = 1 FROM pg_stat_activity \
         WHERE state = 'active' AND wait_event = 'ClientRead' AND query LIKE 'WITH inserted%'",
    );
    assert!(retry(async || new.insert(Fence { term: 2, restore: 0, index: 0 }, &[record(1, 5)])).await);
    assert_eq!(paused.join().unwrap().unwrap_err().severity, Transient);
    assert_eq!(new.load().unwrap().progress.record_bytes, 5);
}
