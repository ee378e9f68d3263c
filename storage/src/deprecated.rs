//! Former names, kept for programs written against earlier releases.

use crate::generations::{Current, Stamp, find_current};
use std::path::PathBuf;

#[deprecated(note = "use `UnlinkedFile`")]
#[doc(hidden)]
pub type Doomed = crate::UnlinkedFile;

#[deprecated(note = "use `DefragBacklog`")]
#[doc(hidden)]
pub type Meanwhile = crate::DefragBacklog;

#[deprecated(note = "use `find_current`, whose stamps can fail")]
#[doc(hidden)]
pub fn current(
    numbers: Vec<u64>,
    path: impl Fn(u64) -> PathBuf,
    stamp: impl Fn(u64) -> Stamp,
) -> crate::Result<Option<Current>> {
    find_current(numbers, path, |number| Ok(stamp(number)))
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    #[test]
    fn former_names_still_work() {
        assert!(!crate::Meanwhile::default().is_full());
        assert!(crate::Doomed::unlink("/nonexistent".as_ref()).is_err());
    }
}
