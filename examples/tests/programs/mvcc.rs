//! The MVCC store alone: its caller commits and compacts.

use crate::Outcome;
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_examples::redb_engine::Redb;
use oxetcd_mvcc::{NoLeases, Progress, Store};
use oxetcd_storage::{Buffer, Durability, Engine, Memory};
use std::sync::Arc;

// Random requests, compactions and crashes on an outside engine, against the reference model.
oxetcd_mvcc::engine_suite!(Redb::open, durable);

fn open(engine: impl Engine) -> Outcome<Store> {
    Ok(Store::open(Arc::new(Buffer::new(Arc::new(engine))), &mut |_, _| {})?.0)
}

fn put(store: &Store, value: &'static str) -> Outcome {
    store.apply_put(&store.buffer().begin(), &PutRequest::new("key", value), &mut NoLeases)?;
    Ok(())
}

#[test]
fn what_is_committed_survives() -> Outcome {
    let dir = tempfile::tempdir()?;
    let store = open(Redb::open(dir.path())?)?;
    put(&store, "committed")?;
    store.buffer().commit(Durability::Synced)?;
    put(&store, "pending")?;
    drop(store);
    let store = open(Redb::open(dir.path())?)?;
    assert_eq!(store.range(&RangeRequest::key("key"))?.to_message()?.kvs[0].value, "committed");
    Ok(())
}

#[test]
fn compactions_and_commits_run_between_steps() -> Outcome {
    let store = open(Memory::new())?;
    put(&store, "old")?;
    put(&store, "new")?;
    let step = store.buffer().begin();
    let mut compaction = store.compact(&step, store.revision())?;
    for error in [
        compaction.run_batch(100).unwrap_err().to_string(),
        store.buffer().commit(Durability::Synced).unwrap_err().to_string(),
        store.buffer().checkpoint().err().unwrap().to_string(),
    ] {
        assert!(error.contains("inside an open step"), "{error}");
    }
    drop(step);
    while compaction.run_batch(100)? != Progress::Done {}
    assert_eq!(compaction.removed(), 1);
    assert!(store.buffer().commit(Durability::Synced)?);
    Ok(())
}

#[test]
#[should_panic = "steps do not nest"]
fn steps_do_not_nest() {
    let buffer = Buffer::new(Arc::new(Memory::new()));
    let _steps = (buffer.begin(), buffer.begin());
}
