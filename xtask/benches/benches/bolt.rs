//! Benchmarks of the bolt engine.

use oxetcd_storage_bolt::Bolt;

oxetcd_storage::engine_bench!("bolt", |dir: &std::path::Path| Bolt::open(dir.join("db")).expect("open"));
