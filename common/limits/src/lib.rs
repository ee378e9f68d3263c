#![doc = include_str!("../README.md")]

mod code_path;
mod limit;
mod settings;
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
