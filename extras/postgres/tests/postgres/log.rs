//! The contract of `LogStore`.

use crate::{FIRST_TERM, batch, lead, open, position};
use oxetcd_datastore::{Batch, Claim, Evidence, Head, Leader, LogStore, Position};
use oxetcd_postgres::Database;
use oxetcd_testkit::Postgres;

async fn indexes(log: &dyn LogStore, after: u64, through: u64) -> Vec<u64> {
    log.read(after, through).await.unwrap().iter().map(|batch| batch.last.index).collect()
}

/// Every call, on a new database.
pub(crate) async fn contract(database: &Database) {
    let log = database.log();
    assert_eq!(log.head().await.unwrap(), Head::default());
    let leader =
        Leader { id: u64::MAX, peer_urls: vec!["http://a'\"{,}:1".into(), "b".into()], timeout_ms: 7 };
    let claim = |term, beat| log.claim(Claim { term, beat, leader: leader.clone() });
    assert_eq!((claim(1, 0).await.unwrap(), claim(0, 1).await.unwrap()), (None, None));
    let head = Head { term: 1, beat: 1, leader: leader.clone(), ..Head::default() };
    assert_eq!(claim(0, 0).await.unwrap(), Some(head.clone()));

    assert_eq!(log.append(batch(1, 10)).await.unwrap(), Some(2));
    assert_eq!(log.append(batch(1, 10)).await.unwrap(), Some(3), "repeated after a lost response");
    assert_eq!(
        log.append(Batch { previous: position(1), ..batch(1, 0) }).await.unwrap(),
        Some(4),
        "a heartbeat"
    );
    let diverged = Position { index: 1, hash: 1 };
    for refused in [
        batch(3, 1),
        Batch { term: 0, ..batch(2, 1) },
        Batch { term: 2, ..batch(2, 1) },
        Batch { previous: diverged, ..batch(2, 1) },
        Batch { last: diverged, ..batch(1, 1) },
    ] {
        assert_eq!(log.append(refused).await.unwrap(), None);
    }
    log.set_halted(Some("why".into())).await.unwrap();
    assert_eq!((log.append(batch(2, 1)).await.unwrap(), claim(1, 4).await.unwrap()), (None, None));
    log.resign(2).await.unwrap();
    let head = Head { beat: 4, last: position(1), ..head };
    assert_eq!(log.head().await.unwrap(), Head { halted: Some("why".into()), ..head.clone() });
    log.set_halted(None).await.unwrap();
    log.resign(1).await.unwrap();
    assert_eq!(log.head().await.unwrap(), Head { beat: 5, leader: Leader::default(), ..head });
    assert_eq!(log.read(0, u64::MAX).await.unwrap(), [batch(1, 10)]);

    for (index, len) in [(2, 5 << 20), (3, 1), (4, 1)] {
        log.append(batch(index, len)).await.unwrap().expect("appended");
    }
    assert!(log.read(1, 4).await.unwrap() == [batch(2, 5 << 20)], "a large batch comes alone");
    assert_eq!(indexes(&*log, 2, 9).await, [3, 4]);
    assert_eq!(indexes(&*log, 2, 3).await, [3]);
    assert_eq!(indexes(&*log, 4, 9).await, [0; 0]);
    assert!(database.records().delete_log(FIRST_TERM, 3).unwrap());
    assert_eq!(indexes(&*log, 0, 9).await, [4]);
}

#[tokio::test]
async fn the_contract_holds_and_one_claim_wins() {
    let Some(postgres) = Postgres::any() else { return };
    contract(&open(&postgres.url()).await).await;
    race(&postgres.url()).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn halt_mark_is_written_only_if_log_lost_known_entries() {
    let Some(postgres) = Postgres::any() else { return };
    let log = open(&postgres.url()).await.log();
    lead(&*log).await;
    let rows = [batch(1, 1), Batch { last: position(3), ..batch(2, 1) }, batch(4, 1)];
    for row in &rows {
        log.append(row.clone()).await.unwrap().expect("appended");
    }
    let head = log.head().await.unwrap();
    let positions = (0..6).flat_map(|index| [position(index), Position { index, hash: 7 }]).map(Some);
    let mut cases: Vec<_> = positions.map(|position| (1, 4, position)).collect();
    cases.extend([(0, 0, None), (2, 0, None), (1, 5, None)]);
    let mut halts = 0;
    for case in cases {
        let mut evidence = Evidence::default();
        (evidence.term, evidence.index, evidence.position) = case;
        let next = evidence.position.and_then(|known| rows.iter().find(|row| row.last.index > known.index));
        let expected = evidence.refutes(&head, next).then(|| "lost".to_owned());
        assert_eq!(log.halt_if_behind(evidence, "lost".into()).await.unwrap(), expected, "{evidence:?}");
        assert_eq!(log.halt_if_behind(Evidence::default(), "other".into()).await.unwrap(), expected);
        log.set_halted(None).await.unwrap();
        halts += usize::from(expected.is_some());
    }
    assert_eq!(halts, 10, "all but the ends of rows, and the evidence without a position");
}

/// Of concurrent claims one wins, and concurrent heartbeats all count.
async fn race(url: &str) {
    let logs = [open(url).await.log(), open(url).await.log(), open(url).await.log()];
    lead(&*logs[0]).await;
    for term in 1..30 {
        let claim = |at: usize| logs[at].claim(Claim { term, beat: 3 * term - 2, leader: Leader::default() });
        let (a, b, c) = tokio::try_join!(claim(0), claim(1), claim(2)).unwrap();
        assert_eq!([a, b, c].iter().flatten().count(), 1);
        let heartbeat = Batch { term: term + 1, last: position(0), ..batch(1, 0) };
        tokio::try_join!(logs[0].append(heartbeat.clone()), logs[1].append(heartbeat)).unwrap();
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_head_is_read_and_moved_by_prepared_statements() {
    let Some(postgres) = Postgres::start() else { return };
    postgres.sql("ALTER ROLE etcd SET log_statement = 'all'");
    let log = open(&postgres.url()).await.log();
    lead(&*log).await;
    log.append(batch(1, 0)).await.unwrap();
    log.head().await.unwrap();
    let text = postgres.log();
    let on_head: Vec<_> =
        text.lines().filter(|line| line.contains(".head ") && line.contains("beat")).collect();
    assert!(on_head.len() >= 3 && on_head.iter().all(|line| line.contains("execute s")), "{on_head:?}");
}

#[tokio::test]
#[ignore = "full tier"]
async fn pgbouncer_and_a_serializable_default_change_nothing() {
    let Some(postgres) = Postgres::start() else { return };
    postgres.sql("ALTER ROLE etcd SET default_transaction_isolation = serializable");
    let Some((_pgbouncer, port)) = postgres.pgbouncer() else { return };
    let url = || Postgres::url_at(&[port]);
    contract(&open(&url()).await).await;
    race(&url()).await;
    crate::records::contract(url).await;
    let wrong = crate::settings(&url().replace(Postgres::PASSWORD, "wrong"));
    crate::assert_fails(
        Database::open(&wrong).await,
        oxetcd_datastore::Severity::Refused,
        "authentication failed",
    );
}

#[tokio::test]
async fn a_head_that_a_long_transaction_has_bloated_is_not_scanned() {
    let Some(postgres) = Postgres::start() else { return };
    let url = postgres.url();
    let schema = Postgres::schema_of(&url);
    let log = open(&url).await.log();
    lead(&*log).await;
    for index in 1..=10 {
        log.append(batch(index, 1)).await.unwrap();
    }
    // The live row ends up on the last of many pages.
    postgres.sql(&format!(
        "DO $$ BEGIN FOR i IN 1..5000 LOOP UPDATE {schema}.head SET beat = beat; END LOOP; END $$"
    ));
    postgres.sql(&format!("VACUUM {schema}.head"));
    let index_scans = || postgres.sql("SELECT idx_scan FROM pg_stat_user_tables WHERE relname = 'head'");
    let is_indexed = async || {
        log.append(batch(10, 1)).await.unwrap().unwrap();
        log.head().await.unwrap();
        index_scans() != "0"
    };
    let pause = std::time::Duration::from_millis(50);
    assert!(oxetcd_testkit::poll::until_async(1200 * pause, pause, is_indexed).await);
}
