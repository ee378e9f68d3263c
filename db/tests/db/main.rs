//! The database through its public interface.

mod compaction;
mod durability;
mod folders;
mod full;
mod groups;
mod hooked;
mod iter;
mod leases;
mod model;
mod read_only;
mod retention;
mod simulation;
mod snapshots;
mod steady_state;
mod tokio_code;
mod watches;

use oxetcd_storage::{Engine, Table};
use oxetcd_testkit::poll;
use std::{ops::ControlFlow, time::Duration};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Polls until `condition` holds.
#[track_caller]
fn eventually(condition: impl FnMut() -> bool) {
    let in_time = poll::until(Duration::from_secs(120), Duration::from_millis(1), condition);
    assert!(in_time, "timed out");
}

/// Counts the records that the engine holds.
fn records(engine: &dyn Engine) -> u64 {
    let mut count = 0;
    let visit = &mut |_: &[u8], _: &[u8]| {
        count += 1;
        ControlFlow::Continue(())
    };
    engine.scan(Table::Key, b"", None, visit).unwrap();
    count
}
