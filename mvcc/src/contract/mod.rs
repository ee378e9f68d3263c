//! The reference model, strategies and test suites (feature `contract`).
//!
//! | To test | Call |
//! |---|---|
//! | your engine under this store | [`engine_suite!`](crate::engine_suite) |
//! | your own implementation of etcd's key-value API | [`model_suite!`](crate::model_suite), with a [`Subject`] |
//! | anything else | [`check_steps`], with [`ops`], [`wide_ops`], [`strategy`] or [`wide`], and a [`Model`] |
//!
//! A [`Failure`] shows the shrunk steps and their seed. The macros also save the seed in proptest's
//! regression file. `PROPTEST_CASES` sets the number of sequences.
//!
//! Both suites use the [`wide`] inputs, and some sequences begin with 400 keys or 256 revisions. Higher
//! revisions occur only in requests. Neither sees a missing sync, a torn write or a race: they run in one
//! thread, a crash only drops the engine, and a [`Subject`] is never reopened.

mod engine;
mod history;
mod model;
mod op;
mod preload;
mod subject;

pub use engine::{check_durable_engine, check_durable_engine_with, check_engine, check_engine_with};
pub use model::{Content, Model, Refusal};
pub use op::{Op, ops, wide_ops};
pub use oxetcd_api::testing::{Failure, Mismatch, check_steps, holds, proptest, same, strategy, wide};
pub use subject::{Subject, check_subject, check_subject_with};

/// Defines the test `mvcc_on_the_engine_matches_the_model`. The argument opens the engine in a directory.
///
/// It runs random requests, compactions, commits and crashes on a [`Store`](crate::Store) over the engine.
/// With `durable`, each crash also drops the engine and opens its directory again.
///
/// ```
/// oxetcd_mvcc::engine_suite!(|_dir| Ok(oxetcd_storage::Memory::new()));
/// // With files: `engine_suite!(Mine::open, durable);`
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! engine_suite {
    ($open:expr) => {
        #[test]
        fn mvcc_on_the_engine_matches_the_model() -> ::core::result::Result<(), $crate::contract::Failure> {
            let config = $crate::contract::proptest::test_runner::Config::with_source_file(file!());
            $crate::contract::check_engine_with(config, $open)
        }
    };
    ($open:expr, durable) => {
        #[test]
        fn mvcc_on_the_engine_matches_the_model() -> ::core::result::Result<(), $crate::contract::Failure> {
            let config = $crate::contract::proptest::test_runner::Config::with_source_file(file!());
            $crate::contract::check_durable_engine_with(config, $open)
        }
    };
}

/// Defines the test `the_store_matches_the_model`. The argument makes an empty
/// [`Subject`](crate::contract::Subject).
///
/// ```
/// # use oxetcd_mvcc::contract::Model as Mine;
/// oxetcd_mvcc::model_suite!(Mine::default);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! model_suite {
    ($new:expr) => {
        #[test]
        fn the_store_matches_the_model() -> ::core::result::Result<(), $crate::contract::Failure> {
            let config = $crate::contract::proptest::test_runner::Config::with_source_file(file!());
            $crate::contract::check_subject_with(config, $new)
        }
    };
}
