//! The engine contract on an engine from outside. A program of its own, because the suite starts child
//! processes, which would briefly inherit the file locks of members.

mod broken;

use oxetcd_examples::redb_engine::Redb;
use oxetcd_storage::{Result, contract::Subject};
use std::path::Path;

struct OnRedb;

impl Subject for OnRedb {
    type Engine = Redb;

    fn open(&self, dir: &Path) -> Result<Redb> {
        Redb::open(dir)
    }

    /// redb's file is sparse, so a free page may be a hole that a full disk cannot fill.
    fn reuses_room(&self) -> bool {
        false
    }

    fn shrinks(&self) -> bool {
        false
    }
}

oxetcd_storage::engine_contract!(OnRedb, durable);

#[test]
fn the_bytes_in_use_follow_deletions_and_survive_reopening() {
    oxetcd_storage::contract::deleted_records_are_not_in_use(&OnRedb);
}

#[test]
fn an_engine_with_the_default_defragmentation_passes_on_a_full_disk() {
    let child = oxetcd_storage::contract::Child::new(concat!(module_path!(), "::contract_external"));
    oxetcd_storage::contract::a_failed_defragmentation_says_so(&OnRedb, &child);
}
