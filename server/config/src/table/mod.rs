//! Every flag of the core, once, by group.

mod clustering;
mod features;
mod keys;
mod legacy;
mod member;
mod monitoring;
mod security;
mod unlisted;

pub(crate) use keys::{FIELDS, Role};
pub(crate) use legacy::{DISCOVERY, ENABLE_V2V3, LEGACY, PROXY, Successor};
pub use legacy::{REMOVED, Removed};

use crate::flag::Flag;

/// The flags of the core, as constants.
pub mod all {
    pub use super::{
        clustering::*, features::*, keys::*, member::*, monitoring::*, security::*, unlisted::*,
    };
}

/// Flags that belong together.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// Heading in `--help`; `None` hides the group.
    pub title: Option<&'static str>,
    /// Its flags.
    pub flags: &'static [Flag],
}

impl Group {
    /// A group that `--help` lists.
    pub const fn new(title: &'static str, flags: &'static [Flag]) -> Group {
        Group { title: Some(title), flags }
    }
}

/// The groups that `--help` lists before those of the extras.
const FIRST: &[Group] = &[
    Group::new("Member", all::MEMBER_FLAGS),
    Group::new("Clustering", all::CLUSTERING_FLAGS),
    Group::new("Security", all::SECURITY_FLAGS),
    Group::new("Auth", all::AUTH_FLAGS),
    Group::new("Profiling and Monitoring", all::MONITORING_FLAGS),
    Group::new("Logging", all::LOGGING_FLAGS),
    Group::new("Distributed tracing", all::TRACING_FLAGS),
    Group::new("Features", all::FEATURES_FLAGS),
];

const LAST: &[Group] = &[
    Group::new("Unsafe feature", all::UNSAFE_FLAGS),
    Group { title: None, flags: all::UNLISTED_FLAGS },
    Group { title: None, flags: unlisted::IGNORED_FLAGS },
];

/// The flags of one build of `etcd`. The default has only those of the core.
#[derive(Clone, Copy, Debug, Default)]
pub struct Table {
    /// The flags of the extras that are compiled in.
    pub extras: &'static [Group],
    /// The cargo feature of each extra, and the names of its flags. An unknown variable or key only causes a
    /// warning, but these are refused: a member must not run without the backups or the database that it was
    /// told to use.
    pub features: &'static [(&'static str, &'static [&'static str])],
}

impl Table {
    /// All groups, in the order of `--help`.
    pub fn groups(self) -> impl Iterator<Item = &'static Group> {
        FIRST.iter().chain(self.extras).chain(LAST)
    }

    /// All flags, in the order of `--help`.
    pub fn flags(self) -> impl Iterator<Item = &'static Flag> {
        self.groups().flat_map(|group| group.flags)
    }

    /// Every flag that is accepted: [`Table::flags`], then those of 3.5 and 3.6.
    pub(super) fn accepted(self) -> impl Iterator<Item = &'static Flag> {
        self.flags().chain(LEGACY.iter().map(|legacy| &legacy.flag))
    }

    /// Every setting that a file can have, with its key.
    pub(super) fn keyed(self) -> impl Iterator<Item = (&'static Flag, &'static str)> {
        self.accepted().chain(all::FILE_ONLY_FLAGS).filter_map(|flag| Some((flag, flag.file_key()?)))
    }

    /// The flag of that name.
    pub(super) fn find(self, name: &str) -> Option<&'static Flag> {
        self.accepted().find(|flag| flag.name == name)
    }

    /// The cargo feature that this build lacks for the flag `name`, whose case is ignored.
    pub(super) fn missing_feature(self, name: &str) -> Option<&'static str> {
        let is_missing = |known: &&str| known.eq_ignore_ascii_case(name) && self.find(known).is_none();
        self.features.iter().find(|(_, names)| names.iter().any(is_missing)).map(|(feature, _)| *feature)
    }
}
