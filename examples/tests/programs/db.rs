//! etcd as a library: the same program on four engines.

use crate::Outcome;
use oxetcd_db::{
    Compare, Db, Engine, Error, EventType, PutRequest, TxnRequest, WatchCreateRequest,
    concurrency::{Mutex, Session},
};
use oxetcd_examples::redb_engine::Redb;
use oxetcd_storage_bolt::Bolt;
use oxetcd_storage_lmdb::Lmdb;
use oxetcd_storage_sled::Sled;
use std::path::Path;

async fn run<E: Engine>(open: impl Fn(&Path) -> oxetcd_storage::Result<E>) -> Outcome {
    let dir = tempfile::tempdir()?;
    let db = Db::open(open(dir.path())?)?;
    let queued = db.put("jobs/1", "queued")?;
    let lease = db.grant(3600)?;
    db.put_with_lease("workers/1", "busy", lease)?;

    let session = Session::new(db.kv(), 3600).await?;
    let mut mutex = Mutex::new(&session, "locks/jobs");
    mutex.lock().await?;
    let finish = TxnRequest::when([mutex.fence(), Compare::value_eq("jobs/1", "queued")]);
    assert!(db.txn(&finish.and_then(PutRequest::new("jobs/1", "done")))?.succeeded);
    session.close().await?;
    db.close()?;

    let db = Db::open(open(dir.path())?)?;
    let history =
        db.watch(WatchCreateRequest { start_revision: queued, ..WatchCreateRequest::prefix("jobs/") })?;
    let events = history.take(2).collect::<Result<Vec<_>, _>>()?;
    assert_eq!(
        Vec::from_iter(events.iter().flat_map(|event| &event.kv).map(|kv| &kv.value)),
        ["queued", "done"]
    );

    let mut workers = db.watch(WatchCreateRequest::prefix("workers/"))?;
    db.revoke(lease)?;
    assert_eq!(workers.next().transpose()?.map(|event| event.r#type()), Some(EventType::Delete));

    db.compact(db.revision())?;
    assert!(matches!(db.get_at("jobs/1", queued), Err(Error::Compacted)));
    assert_eq!(Vec::from_iter(db.list("")?.into_iter().map(|kv| kv.value)), ["done"]);
    Ok(())
}

#[tokio::test]
async fn on_bolt() -> Outcome {
    run(|dir| Bolt::open(dir.join("db"))).await
}

#[tokio::test]
async fn on_lmdb() -> Outcome {
    run(|dir| Lmdb::open(dir, Default::default())).await
}

#[tokio::test]
async fn on_sled() -> Outcome {
    run(|dir| Sled::open(dir, Default::default())).await
}

#[tokio::test]
async fn on_an_engine_of_your_own() -> Outcome {
    run(Redb::open).await
}
