//! Why a proxy could not start.

use oxetcd_dns::LookupError;
use oxetcd_tls::TlsError;
use oxetcd_transport::server::BindError;
use std::io;

/// The gateway or the gRPC proxy could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The system's resolver configuration could not be read.
    #[error("{0}")]
    Resolver(#[source] io::Error),
    /// No SRV record was found; one error for each failed lookup.
    #[error("dns lookup errors: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and "))]
    SrvLookup(Vec<LookupError>),
    /// Neither DNS nor the options name a member.
    #[error("no endpoints found")]
    NoEndpoints,
    /// An endpoint lacks a host or a valid port.
    #[error("error parsing endpoint {endpoint:?}; write HOST:PORT or a URL")]
    InvalidEndpoint {
        /// The endpoint as given.
        endpoint: String,
    },
    /// The listen address does not resolve.
    #[error(
        "failed to resolve listen host: {address}: {source}; write HOST:PORT, with a host of this machine"
    )]
    UnresolvedListenAddress {
        /// `host:port`.
        address: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// The host of an endpoint does not resolve.
    #[error("failed to resolve endpoint host: {host}: {source}")]
    UnresolvedEndpoint {
        /// The host.
        host: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// The gateway would forward connections to itself.
    #[error("SRV or endpoint ({endpoint}) should not resolve to the gateway listen addr ({listen})")]
    ForwardingLoop {
        /// The endpoint, as `host:port`.
        endpoint: String,
        /// The listen address.
        listen: String,
    },
    /// The TLS settings or their files are invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A listener could not be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The client for the members could not be created.
    #[error(transparent)]
    Client(oxetcd_client::Error),
    /// The leasing prefix is invalid.
    #[error("{}", .0.message())]
    Leasing(#[source] oxetcd_client::Error),
}
