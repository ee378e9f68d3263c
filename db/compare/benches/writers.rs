//! Durable puts per second with 1 and 16 writers: `oxetcd-db` beside redb and fjall. `BENCH_DIR` selects the
//! disk.

use criterion::{Criterion, SamplingMode, Throughput, criterion_group, criterion_main};
use oxetcd_db::{
    Bolt, Bytes, Db, Engine, Memory,
    storage::{self, Batch, Checkpoint, Durability, Size, Table, Visit},
};
use std::{
    env,
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::Duration,
};

const VALUE: &[u8] = &[0x5a; 256];
/// Puts of each writer in one iteration.
const PUTS: u64 = 50;

/// Measures the function that `open` returns, which durably writes one key.
fn measure<Put: Fn(&[u8]) + Sync>(criterion: &mut Criterion, name: &str, open: impl Fn(&Path) -> Put) {
    let mut group = criterion.benchmark_group(name);
    group.sample_size(10).sampling_mode(SamplingMode::Flat);
    for writers in [1, 16] {
        let dir = tempfile::tempdir_in(env::var_os("BENCH_DIR").unwrap_or(".".into())).unwrap();
        let put = open(dir.path());
        let next = AtomicU64::new(0);
        let write = || (0..PUTS).for_each(|_| put(&next.fetch_add(1, Ordering::Relaxed).to_be_bytes()));
        group.throughput(Throughput::Elements(writers * PUTS));
        group.bench_function(writers.to_string(), |bencher| {
            bencher.iter(|| thread::scope(|scope| (0..writers).for_each(|_| _ = scope.spawn(write))));
        });
    }
}

fn oxetcd(engine: impl Engine) -> impl Fn(&[u8]) {
    let db = Db::open(engine).unwrap();
    move |key| _ = db.put(key, VALUE).unwrap()
}

fn stores(criterion: &mut Criterion) {
    measure(criterion, "oxetcd-db on bolt", |dir| oxetcd(Bolt::open(dir.join("db")).unwrap()));
    measure(criterion, "redb", |dir| {
        let db = redb::Database::create(dir.join("db")).unwrap();
        let table = redb::TableDefinition::<&[u8], &[u8]>::new("keys");
        move |key: &[u8]| {
            let txn = db.begin_write().unwrap();
            txn.open_table(table).unwrap().insert(key, VALUE).unwrap();
            txn.commit().unwrap();
        }
    });
    measure(criterion, "fjall", |dir| {
        let db = fjall::Database::builder(dir).open().unwrap();
        let keys = db.keyspace("keys", fjall::KeyspaceCreateOptions::default).unwrap();
        move |key: &[u8]| {
            keys.insert(key, VALUE).unwrap();
            db.persist(fjall::PersistMode::SyncData).unwrap();
        }
    });
    measure(criterion, "oxetcd-db with syncs of 5 ms", |_| oxetcd(SlowDisk(Memory::new())));
}

/// An engine whose commits take 5 ms.
struct SlowDisk(Memory);

impl Engine for SlowDisk {
    fn name(&self) -> &'static str {
        "slow"
    }

    fn get(&self, table: Table, key: &[u8]) -> storage::Result<Option<Bytes>> {
        self.0.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> storage::Result<()> {
        self.0.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> storage::Result<()> {
        thread::sleep(Duration::from_millis(5));
        self.0.commit(batch, durability)
    }

    fn size(&self) -> storage::Result<Size> {
        self.0.size()
    }

    fn checkpoint(&self) -> storage::Result<Box<dyn Checkpoint>> {
        self.0.checkpoint()
    }
}

criterion_group!(benches, stores);
criterion_main!(benches);
