//! The server's own limits and settings: connections, time limits, publications.

use crate::{FIRST_TERM, batch, lead, open, record};
use oxetcd_api::Revision;
use oxetcd_storage::{Op, Table};
use oxetcd_storage_cached::{Flush, Reader};
use oxetcd_testkit::{Pooler, Postgres, poll};
use std::{sync::Arc, thread, time::Duration};

const WAITING: &str = "FROM pg_stat_activity WHERE usename = 'etcd' AND wait_event_type = 'Lock'";

async fn wait_for(postgres: &Arc<Postgres>, query: String) {
    let postgres = postgres.clone();
    tokio::task::spawn_blocking(move || postgres.wait_for(&query)).await.unwrap();
}

#[tokio::test]
#[ignore = "full tier"]
async fn an_abandoned_query_is_cancelled_but_not_through_a_pooler() {
    let Some(postgres) = Postgres::start().map(Arc::new) else { return };
    let Some(pooler) = Pooler::start(&postgres) else { return };
    postgres.sql("ALTER SYSTEM SET max_prepared_transactions = 1");
    postgres.restart();
    for (url, check_ms) in [(postgres.url(), 0), (Postgres::url_at(&[pooler.port()]), 2000)] {
        postgres.sql(&format!("ALTER ROLE etcd SET client_connection_check_interval = {check_ms}"));
        let log = open(&url).await.log();
        postgres.sql(&format!("BEGIN; LOCK {}.log; PREPARE TRANSACTION 'lock'", Postgres::schema_of(&url)));
        for _ in 0..3 {
            tokio::select! {
                read = log.read(0, 1) => panic!("{read:?}"),
                () = wait_for(&postgres, format!("SELECT count(*) = 1 {WAITING}")) => {}
            }
            wait_for(&postgres, format!("SELECT count(*) = 0 {WAITING}")).await;
        }
        postgres.sql("ROLLBACK PREPARED 'lock'");
        assert_eq!(log.read(0, 1).await.unwrap(), []);
    }
    assert_eq!(postgres.log().matches("canceling statement due to user request").count(), 3);
}

#[tokio::test]
#[ignore = "full tier"]
async fn reconnect_keeps_connection_when_server_is_at_its_limit() {
    let Some(postgres) = Postgres::start() else { return };
    let log = open(&postgres.url()).await.log();
    lead(&*log).await;
    postgres.sql("ALTER ROLE etcd CONNECTION LIMIT 0");
    for _ in 0..3 {
        log.reconnect();
        assert_eq!(log.head().await.unwrap().term, 1);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_server_probes_its_side_of_a_connection() {
    let Some(postgres) = Postgres::start() else { return };
    let url = postgres.url();
    let log = open(&format!("{url}&keepalives_idle=7&options=-c%20tcp_keepalives_count%3D3")).await.log();
    let head = format!("{}.head", Postgres::schema_of(&url));
    postgres.sql(&format!(
        "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
             NEW.leader_urls := ARRAY(SELECT setting FROM pg_settings WHERE starts_with(name, 'tcp_') ORDER BY name); \
             RETURN NEW; END $$; \
         CREATE TRIGGER note BEFORE UPDATE ON {head} FOR EACH ROW EXECUTE FUNCTION note()"
    ));
    lead(&*log).await;
    assert_eq!(log.head().await.unwrap().leader.peer_urls, ["3", "7", "2", "15000"]);
}

#[tokio::test]
#[ignore = "full tier"]
async fn calls_share_the_connections_that_the_server_admits() {
    const SESSIONS: &str = "FROM pg_stat_activity WHERE usename = 'etcd'";
    let Some(postgres) = Postgres::start() else { return };
    let database = open(&postgres.url()).await;
    let log = database.log();
    let records = database.records();
    let read_at_once = || {
        thread::scope(|scope| {
            for _ in 0..6 {
                scope.spawn(|| (0..10).for_each(|_| _ = records.session(1).unwrap()));
            }
        });
    };
    // The records take all connections that there are.
    let has_several = || {
        read_at_once();
        postgres.sql(&format!("SELECT count(*) > 2 {SESSIONS}")) == "t"
    };
    assert!(poll::until(Duration::from_secs(60), Duration::ZERO, has_several));
    postgres.sql("ALTER ROLE etcd CONNECTION LIMIT 2");

    let refusal = log.head().await.unwrap_err();
    assert!(refusal.to_string().contains("too many connections"), "{refusal}");
    postgres.wait_for(&format!("SELECT count(*) = 1 {SESSIONS}"));
    // A session leaves that list just before it stops counting.
    let admitted = async { while log.head().await.is_err() {} };
    tokio::time::timeout(Duration::from_secs(60), admitted).await.expect("a place is free");
    read_at_once();
    let (one, other) = tokio::join!(log.head(), log.head());
    assert_eq!(one.unwrap(), other.unwrap());
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_statement_that_timed_out_is_repeated_smaller() {
    const ROWS: usize = 20;
    let Some(postgres) = Postgres::start() else { return };
    let url = postgres.url();
    let log = open(&url).await.log();
    lead(&*log).await;
    for index in 1..=ROWS as u64 {
        log.append(batch(index, 1)).await.unwrap().expect("appended");
    }
    // Simulate a statement timeout: each statement is cancelled at its fourth row.
    postgres.sql(
        "CREATE FUNCTION tick() RETURNS bool LANGUAGE plpgsql AS $$ \
         DECLARE now text := statement_timestamp(); seen text := coalesce(current_setting('test.rows', true), ''); \
         BEGIN IF NOT starts_with(seen, now) THEN seen := now; END IF; \
             IF seen = now || '|||' THEN RAISE query_canceled; END IF; \
             RETURN set_config('test.rows', seen || '|', true) IS NOT NULL; END $$",
    );
    for table in ["log", "records", "state"] {
        let table = format!("{}.{table}", Postgres::schema_of(&url));
        postgres.sql(&format!(
            "ALTER TABLE {table} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; \
             CREATE POLICY slow ON {table} USING (tick()) WITH CHECK (tick())"
        ));
    }
    // Force index scans, or rows that a statement skips would count towards its limit.
    postgres.sql("ALTER ROLE etcd SET enable_seqscan = off; ALTER ROLE etcd SET enable_bitmapscan = off");
    // Plans that still need such a scan then look costly, and compiling them takes seconds.
    postgres.sql("ALTER ROLE etcd SET jit = off");
    let database = open(&url).await;
    let log = database.log();
    let store = database.records();

    let records: Vec<_> = (1..=ROWS as i64).map(|main| record(main, 10)).collect();
    let revisions: Vec<_> = records.iter().map(|record| record.revision).collect();
    assert!(store.insert(FIRST_TERM, &records).unwrap());
    assert_eq!(store.fetch(&revisions, usize::MAX).unwrap().len(), ROWS);
    let listed = store.list(Revision::default(), i64::MAX, 1000).unwrap();
    assert_eq!(listed.iter().map(|record| record.revision).collect::<Vec<_>>(), revisions);
    let change = |at| Op { table: Table::Meta, key: vec![at as u8].into(), value: Some("v".into()) };
    let flush = Flush { index: 1, revision: ROWS as i64, changes: (0..ROWS).map(change).collect() };
    assert!(store.flush(FIRST_TERM, &flush).unwrap());
    assert_eq!(store.load().unwrap().state.len(), ROWS);
    assert!(store.delete_records(FIRST_TERM, 1, &revisions[1..]).unwrap());
    assert_eq!(store.load().unwrap().progress.record_bytes, 10);
    assert_eq!(log.read(0, u64::MAX).await.unwrap()[0], batch(1, 1));
    assert!(store.delete_log(FIRST_TERM, ROWS as u64 - 1).unwrap());
    assert_eq!(log.read(0, u64::MAX).await.unwrap(), [batch(ROWS as u64, 1)]);
}

#[tokio::test]
#[ignore = "full tier"]
async fn everything_works_under_a_publication_of_all_tables() {
    let Some(postgres) = Postgres::start() else { return };
    postgres.sql("ALTER SYSTEM SET wal_level = logical");
    postgres.restart();
    postgres.sql("CREATE PUBLICATION everything FOR ALL TABLES");
    let database = open(&postgres.url()).await;
    assert_eq!(database.records().heartbeat(Reader::default()).unwrap().readers, [], "it is not registered");
    crate::log::contract(&database).await;
    crate::records::contract(|| postgres.url()).await;
}
