#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

// This is the composition root: it starts a member of `oxetcd-node` and puts the APIs in front of it.

mod announce;
mod apis;
mod audit;
mod check_config;
mod check_move;
mod error;
mod http;
mod member;
mod notify;
mod port;
mod self_check;
#[cfg(feature = "testing")]
mod testing;

pub use error::Error;
pub use member::{Addresses, Member};
pub use oxetcd_node::{DataError, FatalError, MembershipError, SettingError};
#[cfg(feature = "testing")]
pub use testing::{TestCluster, TestMember};

/// A member's settings, for [`Member::launch`].
pub mod config {
    pub use oxetcd_config::{
        ArchiveConfig, AuthConfig, AutoCompaction, AutoDefragConfig, AutopilotConfig, ClusterConfig,
        ClusterError, ClusterState, Config, ConfigError, DatastoreConfig, DatastoreEndpoint, Discovery, Exit,
        FeatureGates, Keepalive, LimitsConfig, ListenConfig, MemberConfig, MetricsLevel, ObserveConfig,
        RaftConfig, SecurityConfig, SocketOptions, StorageConfig, TlsConfig, TlsOptions, TlsVersion,
        TracingConfig, Url,
    };
}

/// Logging in etcd's format: call `install(&config.log, config.log_style)`, and keep its result.
pub mod logging {
    pub use oxetcd_logging::{
        Format, Level, LogError, LogOptions, LogStyle, Logging, Output, Rotation, install,
    };
}

/// What the binary `etcd` needs of this library. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{
        check_config::run as check_config, check_move::run as check_move, notify::ready as notify_ready,
    };
}

/// The etcd version that this server implements and reports to clients.
pub const VERSION: &str = oxetcd_config::VERSION;
