//! Real state machines on cached engines, over a database in memory.

mod faults;
mod losses;
mod member;
mod model;
mod rollbacks;
mod stalls;
mod work;

use oxetcd_storage_cached::{contract, memory::MemoryStore};

#[test]
fn the_database_in_memory_meets_the_contract() {
    contract::run(|| MemoryStore::default().connect());
}
