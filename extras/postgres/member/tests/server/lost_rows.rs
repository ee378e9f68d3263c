//! Rows that are deleted from the database by hand.

#![expect(clippy::disallowed_methods, reason = "the database's programs block")]

use crate::{
    harness::{ask, member::LIMIT, verdict::ask_until},
    postgres::members::{any_database, value},
};
use etcd_client::{Client, GetOptions, Txn, TxnOp, WatchOptions, WatchResponse};
use oxetcd_testkit::{Postgres, Server};
use tokio::{task::block_in_place, time::timeout};

const ALL_FLUSHED: &str = "SELECT flushed_index = last_index FROM {s}.progress, {s}.head";

async fn first_watch_response(client: &mut Client, prefix: &str, revision: i64) -> WatchResponse {
    let options = WatchOptions::new().with_prefix().with_start_revision(revision);
    let mut watch = client.watch(prefix, Some(options)).await.unwrap();
    loop {
        let response = timeout(LIMIT, watch.message()).await.expect("a response").unwrap().unwrap();
        if !response.created() {
            return response;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn lost_rows_fail_reads_and_watches_but_not_the_member() {
    let Some(database) = any_database() else { return };
    let endpoint = database.url();
    let in_schema = |sql: &str| sql.replace("{s}", Postgres::schema_of(&endpoint));
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--datastore-endpoint", &endpoint, "--max-txn-ops=5000"];
    let server = block_in_place(|| Server::start(dir.path(), &flags));
    let url = server.url();
    ask_until(|| ask::put(&url, "/cold", "lost-for-good")).await;
    // With this many changes, a watch of all keys scans the records instead of using the index.
    let puts: Vec<_> = (0..5000).map(|number| TxnOp::put(format!("/many/{number}"), "", None)).collect();
    let mut client = Client::connect([&url], None).await.unwrap();
    let written = client.txn(Txn::new().and_then(puts)).await.unwrap();
    let after_loss = written.header().unwrap().revision();
    drop(client);
    block_in_place(|| database.wait_for(&in_schema(ALL_FLUSHED)));
    block_in_place(|| server.terminate());

    let server = block_in_place(|| Server::start(dir.path(), &flags));
    let url = server.url();
    ask_until(|| ask::put(&url, "/warm", "lost-but-cached")).await;
    block_in_place(|| database.wait_for(&in_schema(ALL_FLUSHED)));
    let lose = in_schema("DELETE FROM {s}.records WHERE position('lost-'::bytea IN data) > 0");
    block_in_place(|| database.sql(&lose));

    let mut client = Client::connect([&url], None).await.unwrap();
    for prefix in ["/", "/cold"] {
        let response = first_watch_response(&mut client, prefix, 2).await;
        assert!(response.canceled(), "{} events of {prefix}", response.events().len());
        assert!(response.cancel_reason().contains("is missing"), "{response:?}");
    }
    assert!(first_watch_response(&mut client, "/", after_loss).await.events().len() >= 5000);

    // Scans report the loss as point reads do. Clients would retry `Unavailable` for ever.
    let hash_error = client.hash_kv(0).await.expect_err("rows are lost");
    let snapshot_error = async {
        let mut snapshot = client.snapshot().await?;
        while snapshot.message().await?.is_some() {}
        Ok::<(), etcd_client::Error>(())
    };
    for error in [hash_error, snapshot_error.await.expect_err("rows are lost")] {
        let etcd_client::Error::GRpcStatus(status) = error else { panic!("{error}") };
        assert_eq!(status.code(), tonic::Code::DataLoss, "{status}");
    }

    // The manual's recipe lists the keys, and reads each.
    let error = ask::get(&url, "/cold").await.expect_err("the row is lost");
    assert!(error.code() == tonic::Code::DataLoss && error.message().contains("is missing"), "{error}");
    let keys = client.get("/", Some(GetOptions::new().with_prefix().with_keys_only())).await.unwrap();
    assert_eq!(keys.kvs().len(), 5002);
    assert_eq!(value(&url, "/warm").await.as_deref(), Some("lost-but-cached"));
    drop(client);
    assert!(block_in_place(|| server.terminate()).success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn accepting_the_loss_of_the_newest_record_reuses_no_revision() {
    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/postgres.md")).unwrap();
    let (_, section) = manual.split_once("### After records were lost").unwrap();
    let accept_loss = section.split("```").nth(1).unwrap().trim_start_matches("sql");

    let Some(database) = any_database() else { return };
    let endpoint = database.url();
    let in_schema = |sql: &str| sql.replace("oxetcd.", "{s}.").replace("{s}", Postgres::schema_of(&endpoint));
    let dir = tempfile::tempdir().unwrap();
    // Each run writes the next revision, and the row of each second one is lost.
    for (revision, text) in (2..).zip(["kept", "lost-for-good", "kept", "lost-for-good", "kept"]) {
        let server = block_in_place(|| Server::start(dir.path(), &["--datastore-endpoint", &endpoint]));
        let mut client = Client::connect([server.url()], None).await.unwrap();
        let written = client.put(format!("/{revision}"), text, None).await.unwrap();
        assert_eq!(written.header().unwrap().revision(), revision);
        drop(client);
        block_in_place(|| {
            database.wait_for(&in_schema(ALL_FLUSHED));
            assert!(server.terminate().success());
            database.sql(&in_schema("DELETE FROM {s}.records WHERE position('lost-'::bytea IN data) > 0"));
            database.sql(&in_schema(accept_loss));
        });
    }
}
