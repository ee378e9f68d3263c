//! The reference model, a strategy and a test suite (feature `contract`).
//!
//! [`history_suite!`](crate::history_suite) tests your [`History`](crate::History): by itself, and under a hub with slow
//! readers, compactions and failing reads. To test other code, pass [`changes`] or [`wide_changes`] to [`check_steps`] and compare with a
//! [`Model`]. A failure shrinks to a few steps, which it prints.
//!
//! The suite writes [`wide_changes`], and some sequences begin with 256 revisions, or with 260 keys in one. It runs in one thread and
//! never reopens the history, so it sees no missing sync and no compaction during a read. Against a limit of bytes it counts only the records.

mod model;
mod reader;
mod step;
mod suite;

pub use model::{Change, Model};
pub use oxetcd_api::testing::{Failure, Mismatch, check_steps, holds, proptest, same};
pub use step::{changes, wide_changes};
pub use suite::{Subject, check_history};

/// Defines the test `the_history_matches_the_model`. The argument makes an empty [`Subject`](crate::contract::Subject).
///
/// ```
/// # use oxetcd_watch::MemoryHistory as Mine;
/// oxetcd_watch::history_suite!(Mine::new);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! history_suite {
    ($new:expr) => {
        #[test]
        fn the_history_matches_the_model() -> ::core::result::Result<(), $crate::contract::Failure> {
            $crate::contract::check_history($new)
        }
    };
}
