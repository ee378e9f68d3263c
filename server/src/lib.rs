#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

// This is the composition root: it starts a member of `oxetcd-node` and puts the APIs in front of it.

mod announce;
mod apis;
mod audit;
pub mod config;
mod error;
mod extras;
mod http;
mod member;
mod notify;
mod port;
mod runtime;
mod sockets;
#[cfg(feature = "testing")]
mod testing;
mod waiting;

pub use error::Error;
pub use member::Member;
pub use oxetcd_machine::MemberId;
pub use oxetcd_node::{DataError, FatalError, MembershipError, SettingError};
pub use sockets::Addresses;
#[cfg(feature = "testing")]
pub use testing::{TestCluster, TestMember};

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
        extras::{check_config, check_move},
        notify::ready as notify_ready,
    };
}

/// The etcd version that this server implements and reports to clients.
pub const VERSION: &str = oxetcd_config::VERSION;
