//! Reads the environment variables that select a test's seed or length.

use std::{env, str::FromStr};

/// The number in the environment variable `name`, if it is set.
///
/// # Panics
/// If it is no such number, so that a mistyped setting does not run the default instead.
#[track_caller]
pub fn env_number<T: FromStr>(name: &str) -> Option<T> {
    let text = env::var_os(name)?;
    let number = text.to_str().and_then(|text| text.parse().ok());
    assert!(number.is_some(), "{name} must be a whole number, not {}", text.display());
    number
}
