//! The reference model, a strategy and a test suite (feature `contract`).
//!
//! [`store_suite!`](crate::store_suite) tests your [`LeaseStore`](crate::LeaseStore) under the book. To test
//! other code, pass [`ops`] or [`wide_ops`] to [`check_steps`] and compare with a [`Model`]. A [`Failure`]
//! shows the shrunk steps and their seed. The macro also saves the seed in proptest's regression file.
//!
//! The suite has ids of any size and sign, but at most four leases at a time. It cannot see a missing sync or
//! a torn write: its only restart is your [`Subject::reopen`].

mod model;
mod op;
mod suite;

pub use model::Model;
pub use op::{Op, ops, wide_ops};
pub use oxetcd_api::testing::{Failure, Mismatch, check_steps, holds, proptest, same};
pub use suite::{Subject, check_store, check_store_with};

/// Defines the test `the_book_on_the_store_matches_the_model`. The argument makes an empty
/// [`Subject`](crate::contract::Subject).
///
/// ```
/// use oxetcd_lease::{LeaseBook, LeaseConfig, LeaseStore, StoredLease, contract::Subject};
///
/// #[derive(Default)]
/// struct Mine(std::collections::BTreeMap<i64, StoredLease>);
///
/// impl LeaseStore for Mine {
///     fn save(&mut self, lease: StoredLease) {
///         self.0.insert(lease.id, lease);
///     }
///     fn remove(&mut self, id: i64) {
///         self.0.remove(&id);
///     }
/// }
///
/// impl Subject for Mine {
///     fn reopen(&mut self, config: LeaseConfig) -> LeaseBook {
///         LeaseBook::restore(config, self.0.values().copied())
///     }
/// }
///
/// oxetcd_lease::store_suite!(Mine::default);
/// # fn main() { oxetcd_lease::contract::check_store(Mine::default).unwrap() }
/// ```
#[macro_export]
macro_rules! store_suite {
    ($new:expr) => {
        #[test]
        fn the_book_on_the_store_matches_the_model() -> ::core::result::Result<(), $crate::contract::Failure>
        {
            let config = $crate::contract::proptest::test_runner::Config::with_source_file(file!());
            $crate::contract::check_store_with(config, $new)
        }
    };
}
