//! Benchmarks of the RocksDB engine.

#[cfg(feature = "rocksdb")]
oxetcd_storage::engine_bench!("rocksdb", |dir: &std::path::Path| {
    oxetcd_storage_rocksdb::RocksDb::open(dir, Default::default()).expect("open")
});

// With `required-features` instead, `--bench '*'` would fail in the default build.
#[cfg(not(feature = "rocksdb"))]
fn main() {
    println!("RocksDB's benchmark needs the feature `rocksdb`");
}
