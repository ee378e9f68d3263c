//! The reference model, a strategy and a test suite (feature `contract`).
//!
//! [`history_suite!`](crate::history_suite) tests your [`History`](crate::History): by itself, and under a
//! hub with slow readers, compactions and failing reads. To test other code, pass [`changes`] or
//! [`wide_changes`] to [`check_steps`] and compare with a [`Model`]. A [`Failure`] shows the shrunk steps and
//! their seed. The macro also saves the seed in proptest's regression file.
//!
//! The suite writes [`wide_changes`], and some sequences begin with 256 revisions, or with 260 keys in one.
//! It runs in one thread and never reopens the history, so it sees no missing sync and no compaction during a
//! read. Against a limit of bytes it counts only the records.

mod model;
mod reader;
mod step;
mod suite;

pub use model::{Change, Model};
pub use oxetcd_api::testing::{Failure, Mismatch, check_steps, holds, proptest, same};
pub use step::{changes, wide_changes};
pub use suite::{Subject, check_history, check_history_with};

/// Defines the test `the_history_matches_the_model`. The argument makes an empty
/// [`Subject`](crate::contract::Subject).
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
            let config = $crate::contract::proptest::test_runner::Config::with_source_file(file!());
            $crate::contract::check_history_with(config, $new)
        }
    };
}
