//! A volatile engine over a `BTreeMap`, below a member and under the contract suite.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bytes::Bytes;
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_server::Member;
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, EngineFactory, Result, Size, Table, Visit};
use parking_lot::Mutex;

use crate::from_docs::member::{config, connect};

type Rows = BTreeMap<(Table, Bytes), Bytes>;

/// Copied on write while a scan or a checkpoint shares the rows.
#[derive(Default)]
struct Tiny(Mutex<Arc<Rows>>);

impl Tiny {
    fn rows(&self) -> Arc<Rows> {
        self.0.lock().clone()
    }
}

impl Engine for Tiny {
    fn name(&self) -> &'static str {
        "tiny"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.0.lock().get(&(table, Bytes::copy_from_slice(key))).cloned())
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        for ((of, key), value) in self.rows().range((table, Bytes::copy_from_slice(from))..) {
            if *of != table || to.is_some_and(|to| key.as_ref() >= to) || visit(key, value).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn commit(&self, batch: &Batch, _: Durability) -> Result<()> {
        if batch.ops().iter().any(|op| op.key.is_empty()) {
            return Err(std::io::Error::other("empty key").into());
        }
        let mut shared = self.0.lock();
        let rows = Arc::make_mut(&mut shared);
        for op in batch.ops() {
            let key = (op.table, op.key.clone());
            match &op.value {
                Some(value) => rows.insert(key, value.clone()),
                None => rows.remove(&key),
            };
        }
        Ok(())
    }

    fn size(&self) -> Result<Size> {
        let bytes = self.rows().iter().map(|((_, key), value)| (key.len() + value.len()) as u64).sum();
        Ok(Size { total_bytes: bytes, in_use_bytes: bytes })
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(Tiny(Mutex::new(self.rows()))))
    }
}

impl Checkpoint for Tiny {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        Engine::scan(self, table, from, None, visit)
    }
}

/// Remembers the last engine, for the test to look into.
#[derive(Default)]
struct Factory(Mutex<Arc<Tiny>>);

impl EngineFactory for Factory {
    fn name(&self) -> &'static str {
        "tiny"
    }

    fn open(&self, _: &Path) -> Result<Arc<dyn Engine>> {
        let engine = Arc::new(Tiny::default());
        *self.0.lock() = engine.clone();
        Ok(engine)
    }
}

#[tokio::test]
async fn a_member_writes_to_the_engine() {
    let dir = tempfile::tempdir().unwrap();
    let factory = Arc::new(Factory::default());
    let member = Member::launch_with(config(dir.path()), factory.clone()).await.unwrap();
    connect(&member).await.put(PutRequest::new("key", "value")).await.unwrap();
    member.shutdown().await.unwrap();
    let rows = factory.0.lock().rows();
    assert_eq!(rows.keys().filter(|(table, _)| *table == Table::Key).count(), 1);
}

struct Volatile;

impl oxetcd_storage::contract::Subject for Volatile {
    type Engine = Tiny;

    fn open(&self, _: &Path) -> Result<Tiny> {
        Ok(Tiny::default())
    }
}

oxetcd_storage::engine_contract!(Volatile);
