//! Property-based testing with [proptest] (feature `proptest`).
//!
//! [`strategy`] generates keys, ranges and transactions, and [`wide`] mixes unusual ones in.
//! [`check_steps`] runs random sequences of steps, and shrinks a sequence that fails. All exported test
//! suites and `oxetcd-sim` run on it, so they report a [`Failure`] in the same way.
//!
//! ```
//! use oxetcd_api::testing::{check_steps, proptest::collection::vec, same, strategy};
//!
//! // A wrong claim: that no key is put twice.
//! let failure = check_steps(Default::default(), vec(strategy::key(), 0..30), |keys| {
//!     let distinct: std::collections::BTreeSet<_> = keys.iter().collect();
//!     same("the number of keys", distinct.len(), keys.len())
//! });
//! assert_eq!(failure.unwrap_err().steps.len(), 2);
//! ```

mod brief;
pub(crate) mod panics;
mod runner;
pub mod strategy;
pub mod wide;

pub use brief::Brief;
pub use proptest;
pub use runner::{Failure, Mismatch, check_steps, holds, same};
