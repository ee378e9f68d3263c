#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod auth;
mod call;
mod client;
mod cluster;
mod config;
mod connect;
mod coordination;
mod encoded;
mod error;
mod etcd;
mod events;
mod forward;
mod http;
mod keep_alive;
mod kv;
mod lease;
pub mod leasing;
mod maintenance;
pub mod mirror;
mod namespace;
#[cfg(feature = "naming")]
pub mod naming;
mod options;
mod order;
mod ordering;
mod prefix;
mod refusals;
mod report;
mod responses;
mod runtime;
mod shared;
mod sync;
mod token;
mod transport;
mod watch;

pub use client::Client;
pub use config::{Config, Credentials};
pub use config::{Connecting, Stream, TlsConnector};
pub use error::{Code, Error, ErrorKind};
pub use etcd::Etcd;
pub use events::Events;
pub use keep_alive::KeepAlive;
pub use kv::RangeStream;
pub use maintenance::SnapshotStream;
pub use namespace::Namespace;
/// The protobuf messages of the API, and their helper types.
pub use oxetcd_api as api;
/// Sessions, locks, elections and transactions, over a [`Client`].
pub use oxetcd_concurrency as concurrency;
/// Endpoints by DNS, for [`Config::new`]: see [`dns::clients`].
#[cfg(feature = "dns")]
pub use oxetcd_dns as dns;
pub use shared::WatchUpdate;
#[cfg(feature = "tls")]
pub use transport::{FileTls, MemoryTls, TlsError, TlsOptions, TlsPem};
pub use watch::{Watch, Watcher};

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{
        http::{HttpConnection, http_exchange},
        report::{ReportError, fetch as fetch_report, shown_user},
        transport::{DialCause, DialFailure, Endpoint},
    };
}
