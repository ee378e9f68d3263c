//! Every flag, once, by group. The order is that of `--help`.

mod archive;
mod autopilot;
mod clustering;
mod datastore;
mod features;
mod keys;
mod legacy;
mod member;
mod monitoring;
mod security;
mod unlisted;

pub(crate) use keys::{FIELDS, FILE_ONLY, Role};
pub(crate) use legacy::{LEGACY, Successor};
pub use legacy::{REMOVED, Removed};

use crate::flag::Flag;

/// Flags that belong together.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// Heading in `--help`; `None` hides the group.
    pub title: Option<&'static str>,
    /// Its flags.
    pub flags: &'static [Flag],
}

const fn group(title: &'static str, flags: &'static [Flag]) -> Group {
    Group { title: Some(title), flags }
}

/// Every flag of `etcd`.
pub const GROUPS: &[Group] = &[
    group("Member", member::MEMBER),
    group("Clustering", clustering::CLUSTERING),
    group("Autopilot", autopilot::AUTOPILOT),
    group("External database", datastore::DATASTORE),
    group("Security", security::SECURITY),
    group("Auth", security::AUTH),
    group("Profiling and Monitoring", monitoring::MONITORING),
    group("Logging", monitoring::LOGGING),
    group("Distributed tracing", monitoring::TRACING),
    group("Archive", archive::ARCHIVE),
    group("Features", features::FEATURES),
    group("Unsafe feature", features::UNSAFE),
    Group { title: None, flags: unlisted::UNLISTED },
];

/// Every flag of `etcd`, in the order of `--help`.
pub(super) fn flags() -> impl Iterator<Item = &'static Flag> {
    GROUPS.iter().flat_map(|group| group.flags)
}

/// Every flag that is accepted: [`flags`], then those of 3.5 and 3.6.
pub(super) fn accepted() -> impl Iterator<Item = &'static Flag> {
    flags().chain(LEGACY.iter().map(|legacy| &legacy.flag))
}

/// Every setting that a file can have, with its key.
pub(super) fn keyed() -> impl Iterator<Item = (&'static Flag, &'static str)> {
    accepted().chain(FILE_ONLY).filter_map(|flag| Some((flag, flag.file_key()?)))
}

/// The flag of that name.
pub(super) fn find(name: &str) -> Option<&'static Flag> {
    accepted().find(|flag| flag.name == name)
}
