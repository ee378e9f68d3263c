//! The commit and the release of these programs.

/// Ends the output of `version`: scripts read etcd's lines by their position.
pub(crate) const LINE: &str =
    concat!("Git SHA: ", env!("OXETCD_GIT_SHA"), " (oxetcd ", env!("CARGO_PKG_VERSION"), ")");
