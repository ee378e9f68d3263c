//! What tests can change in a running member. Release builds lack the feature `failpoints`, and have none of it.
//!
//! The module `failpoints` has the places at which a test can crash or delay a member. The rest are thresholds
//! that test builds can lower, so that a few kilobytes reach the code that otherwise needs gigabytes.
//!
//! ```
//! use oxetcd_hooks::Limit;
//!
//! const BATCH_BYTES: u64 = 4 << 20;
//! assert!(Limit::BatchBytes.cap(BATCH_BYTES) <= BATCH_BYTES);
//! ```
//!
//! A threshold stays a constant beside its code, which passes it through `Limit::cap`. The code behind it
//! reports a `CodePath`. Both compile to nothing without the feature `failpoints`. With it, a process reads
//! two variables, once:
//!
//! * `OXETCD_LIMITS` is a list such as `small,batch_entries=1`, in which later items override earlier ones.
//!   `small` gives each limit its small value, and a number is a seed from which each limit is chosen at
//!   random. `name=value` sets one limit, and `name=default` restores it.
//! * `OXETCD_PATHS` names a directory. The process creates an empty file there when it first takes a code
//!   path, so the report survives if the process is killed.

mod code_path;
#[cfg(feature = "failpoints")]
pub mod failpoints;
mod limit;
mod timer;

pub use code_path::CodePath;
pub use limit::Limit;
pub use timer::Timer;

/// Whether this is a test build.
const IS_ENABLED: bool = cfg!(feature = "failpoints");

/// Whether to run the checks of invariants that are too costly for a release: in a test build with a lowered
/// [`Limit`].
#[inline]
pub fn wants_costly_checks() -> bool {
    IS_ENABLED && limit::CAPS[..limit::SMALL.len()].iter().any(Option::is_some)
}
