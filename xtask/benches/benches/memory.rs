//! Benchmarks of the in-memory engine, the baseline for the others.

oxetcd_storage::engine_bench!("memory", |_: &std::path::Path| oxetcd_storage::Memory::new());
