//! Rows of `state` that were changed by anything but a flush.

use crate::{FIRST_TERM, assert_fails, open};
use bytes::Bytes;
use oxetcd_datastore::Severity;
use oxetcd_storage::{Op, Table};
use oxetcd_storage_cached::{Flush, RecordStore};
use oxetcd_testkit::Postgres;

const MISMATCH: &str = "does not match its checksum";

fn change(table: Table, key: &str, value: Option<&str>) -> Op {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    Op { table, key: bytes(key), value: value.map(bytes) }
}

fn flush(store: &dyn RecordStore, index: u64, changes: Vec<Op>) {
    assert!(store.flush(FIRST_TERM, &Flush { index, revision: 1, changes }).unwrap());
}

#[tokio::test]
#[ignore = "full tier"]
async fn load_fails_after_state_rows_are_changed_by_hand() {
    let Some(postgres) = Postgres::any() else { return };
    for damage in [
        "DELETE FROM {s}.state WHERE key = 'a'",
        "DELETE FROM {s}.state WHERE bucket <> 'meta'",
        "UPDATE {s}.state SET value = 'other' WHERE key = 'a'",
        "UPDATE {s}.state SET bucket = 'alarm' WHERE key = 'a'",
        "INSERT INTO {s}.state VALUES ('lease', sha256('b'), 'b', '2')",
    ] {
        let url = postgres.url();
        let store = open(&url).await.records();
        let sql = |sql: &str| postgres.sql(&sql.replace("{s}", Postgres::schema_of(&url)));
        let lease = |key, value| change(Table::Lease, key, value);
        flush(&*store, 1, vec![lease("a", Some("1")), lease("b", Some("2"))]);
        // A flush may be repeated, and may delete a key that does not exist.
        for _ in 0..2 {
            flush(&*store, 2, vec![lease("a", Some("")), lease("b", None), lease("c", None)]);
        }
        assert_eq!(store.load().unwrap().state.len(), 1);

        sql(damage);
        assert_fails(store.load(), Severity::Fatal, MISMATCH);
        flush(&*store, 3, vec![lease("d", Some("4"))]);
        assert_fails(store.load(), Severity::Fatal, MISMATCH);

        // The manual's way to accept the loss.
        sql("DELETE FROM {s}.state WHERE bucket = 'meta' AND key = 'stateChecksum'");
        store.load().unwrap();
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn flush_of_an_earlier_release_suspends_the_check_until_the_next_flush() {
    let Some(postgres) = Postgres::any() else { return };
    let url = postgres.url();
    let store = open(&url).await.records();
    let sql = |sql: &str| postgres.sql(&sql.replace("{s}", Postgres::schema_of(&url)));
    flush(&*store, 1, vec![change(Table::Lease, "a", Some("1"))]);
    // An earlier release leaves the checksum alone. These rows fill more than one page of the new one's scan.
    sql(
        "INSERT INTO {s}.state SELECT 'lease', sha256(int4send(n)), int4send(n), '' FROM generate_series(1, 5000) n; \
         UPDATE {s}.progress SET flushed_index = 2",
    );
    assert_eq!(store.load().unwrap().state.len(), 5001);
    flush(&*store, 3, vec![change(Table::Lease, "b", Some("2"))]);
    assert_eq!(store.load().unwrap().state.len(), 5002);
    sql("DELETE FROM {s}.state WHERE key = 'a'");
    assert_fails(store.load(), Severity::Fatal, MISMATCH);
}

#[tokio::test]
#[ignore = "full tier"]
async fn checksum_of_another_cluster_is_ignored() {
    let Some(postgres) = Postgres::any() else { return };
    let urls = [postgres.url(), postgres.url()];
    let original = open(&urls[0]).await.records();
    let restored = open(&urls[1]).await.records();
    flush(&*original, 1, vec![change(Table::Lease, "a", Some("1"))]);
    // This release drops the row from a snapshot.
    flush(&*restored, 1, vec![change(Table::Meta, "stateChecksum", Some("foreign"))]);
    assert_eq!(restored.load().unwrap().state, []);
    // An earlier release restores it.
    let [from, to] = urls.each_ref().map(|url| Postgres::schema_of(url));
    postgres.sql(&format!(
        "UPDATE {to}.state SET value = (SELECT value FROM {from}.state WHERE key = 'stateChecksum')"
    ));
    assert_eq!(restored.load().unwrap().state, []);
}
