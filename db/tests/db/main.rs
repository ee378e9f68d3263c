//! The database through its public interface.

mod compaction;
mod durability;
mod folders;
mod full;
mod groups;
mod hooked;
mod leases;
mod model;
mod retention;
mod snapshots;
mod watches;

use oxetcd_testkit::poll;
use std::time::Duration;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Polls until `condition` holds.
#[track_caller]
fn eventually(condition: impl FnMut() -> bool) {
    let in_time = poll::until(Duration::from_secs(120), Duration::from_millis(1), condition);
    assert!(in_time, "timed out");
}
