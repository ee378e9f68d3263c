//! Tests against a real PostgreSQL. Those that use `Postgres::any` run on `OXETCD_TEST_POSTGRES_URL` if it is
//! set.

mod durability;
mod faults;
mod limits;
mod log;
mod opening;
mod records;
mod security;
mod settings;
mod state_checksum;

use oxetcd_api::Revision;
use oxetcd_datastore::{Batch, Claim, Leader, LogStore, Position, Severity, StoreError};
use oxetcd_postgres::{Database, Settings};
use oxetcd_storage_cached::{Fence, Record};
use std::fmt::Debug;

const FIRST_TERM: Fence = Fence { term: 1, restore: 0, index: 0 };

/// Settings that do not depend on the environment of the tests.
fn settings(url: &str) -> Settings {
    Settings::parse_with_env(url, None, |_| None).expect("a valid URL")
}

async fn open(url: &str) -> Database {
    Database::open(&settings(url)).await.unwrap_or_else(|error| panic!("{error}"))
}

#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, StoreError>, severity: Severity, cause: &str) {
    let error = result.expect_err(cause);
    assert!(error.to_string().contains(cause), "{error}");
    assert!(!format!("{error:?}").contains(oxetcd_testkit::Postgres::PASSWORD), "{error:?}");
    assert_eq!(error.severity, severity, "{error}");
}

/// Starts the next term.
async fn lead(log: &dyn LogStore) {
    let head = log.head().await.unwrap();
    let leader = Leader { id: 1, peer_urls: Vec::new(), timeout_ms: 1000 };
    log.claim(Claim { term: head.term, beat: head.beat, leader }).await.unwrap().expect("no rival");
}

/// The end of the log after `index` entries.
fn position(index: u64) -> Position {
    Position { index, hash: index.wrapping_neg() }
}

/// The entry `index` of the first term.
fn batch(index: u64, len: usize) -> Batch {
    Batch {
        term: 1,
        previous: position(index - 1),
        last: position(index),
        data: vec![index as u8; len].into(),
    }
}

fn record(main: i64, len: usize) -> Record {
    let data = vec![main as u8; len].into();
    Record { revision: Revision::new(main, 0), tombstone: false, meta: "meta".into(), data }
}
