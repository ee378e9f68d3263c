#![doc = include_str!("../README.md")]

// This is the composition root: it starts a member of `oxetcd-node` and puts the APIs in front of it.

mod announce;
mod apis;
mod audit;
pub mod check_config;
#[doc(hidden)]
pub mod check_move;
mod error;
mod http;
mod member;
pub mod notify;
mod port;
mod self_check;
#[cfg(feature = "testing")]
mod testing;

pub use error::Error;
pub use member::{Addresses, Member};
/// A member's settings, for `Member::launch`.
///
#[doc(inline)]
pub use oxetcd_config as config;
/// Logging in etcd's format.
///
#[doc(inline)]
pub use oxetcd_logging as logging;
pub use oxetcd_node::{DataError, FatalError, MembershipError, SettingError};
pub use oxetcd_transport::server::raise_limit;
#[cfg(feature = "testing")]
pub use testing::{TestCluster, TestMember};

/// The member's metrics, under etcd's names.
pub mod metrics {
    pub use oxetcd_metrics::*;
    #[cfg(not(without_grpc))]
    pub use oxetcd_services::ProxyMeter;
}

/// The etcd version that this server implements and reports to clients.
pub const VERSION: &str = config::VERSION;
