//! Flags that `--help` does not list: `--config-file`, `--version`, and obsolete flags that are ignored.

use crate::{
    flag::{Flag, Kind, flag},
    flags,
};

flags! {
    pub UNLISTED_FLAGS:
    /// Configuration file; other flags and environment variables are then ignored.
    CONFIG_FILE: Text = "config-file", "", no_key();
    /// Print the version.
    VERSION: Bool = "version", "false", no_key();
}

pub(super) const IGNORED_FLAGS: &[Flag] = &[
    ignored("cluster-active-size"),
    ignored("cluster-remove-delay"),
    ignored("cluster-sync-interval"),
    ignored("config"),
    ignored("force"),
    ignored("max-result-buffer"),
    ignored("max-retry-attempts"),
    ignored("peer-heartbeat-interval"),
    ignored("peer-election-timeout"),
    ignored("retry-interval"),
    ignored("snapshot"),
    ignored("v"),
    ignored("vv"),
    ignored("test.coverprofile"),
    ignored("test.outputdir"),
];

const fn ignored(name: &'static str) -> Flag {
    flag(name, Kind::Ignored, "", "Ignored.").no_key()
}
