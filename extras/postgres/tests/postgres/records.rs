//! The contract of `RecordStore`, and the tables' layout. The blocking calls are made from a runtime's only
//! thread.

use crate::{FIRST_TERM, batch, lead, open, record};
use oxetcd_api::Revision;
use oxetcd_storage::{Op, Table};
use oxetcd_storage_cached::{Fence, Flush, contract::CASES};
use oxetcd_testkit::Postgres;

pub(crate) async fn contract(url: impl Fn() -> String) {
    for (name, case) in CASES {
        eprintln!("contract: {name}");
        case(&*open(&url()).await.records());
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_contract_holds() {
    let Some(postgres) = Postgres::any() else { return };
    contract(|| postgres.url()).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_flushes_are_stored_whole_uncompressed_and_sharded_on_citus() {
    let Some(postgres) = Postgres::any() else { return };
    let url = postgres.url();
    let store = open(&url).await.records();
    let schema = Postgres::schema_of(&url);
    let records: Vec<_> = (1..=300).map(|main| record(main, 10_000)).collect();
    assert!(store.insert(FIRST_TERM, &records).unwrap());
    // More calls than a task's cooperative budget allows.
    for record in &records {
        assert_eq!(store.fetch(&[record.revision], usize::MAX).unwrap()[0].data.as_ref(), Some(&record.data));
    }
    assert_eq!(store.list(Revision::new(2, 0), 299, 1000).unwrap().len(), 298);
    assert_eq!(postgres.sql(&format!("SELECT min(pg_column_size(data)) FROM {schema}.records")), "10000");
    if postgres.sql("SELECT count(*) FROM pg_extension WHERE extname = 'citus'") == "1" {
        let method = format!(
            "SELECT partmethod FROM pg_dist_partition WHERE logicalrelid = '{schema}.records'::regclass"
        );
        assert_eq!(postgres.sql(&method), "h");
    }

    // These changes are too large for one SQL statement.
    let change =
        |at: u8| Op { table: Table::Meta, key: vec![at; 6 << 20].into(), value: Some(vec![at].into()) };
    assert!(
        store
            .flush(FIRST_TERM, &Flush { index: 1, revision: 300, changes: (0..4).map(change).collect() })
            .unwrap()
    );
    assert_eq!(store.load().unwrap().state.len(), 4);
}

#[tokio::test]
#[ignore = "full tier"]
async fn writes_of_entries_missing_from_log_are_refused() {
    let Some(postgres) = Postgres::any() else { return };
    let database = open(&postgres.url()).await;
    let store = database.records();
    let log = database.log();
    let fence = Fence { index: 1, ..FIRST_TERM };
    let flush = Flush { index: 1, revision: 2, changes: Vec::new() };
    assert!(!store.insert(fence, &[record(2, 5)]).unwrap() && !store.flush(fence, &flush).unwrap());
    assert_eq!(store.load().unwrap().progress, Default::default());
    lead(&*log).await;
    log.append(batch(1, 5)).await.unwrap().expect("the leader");
    assert!(store.insert(fence, &[record(2, 5)]).unwrap() && store.flush(fence, &flush).unwrap());
}
