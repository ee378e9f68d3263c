//! Discovery errors.

use oxetcd_client::{Error, TlsError};

/// A permanent discovery failure. Transient ones, such as an unreachable service, are retried.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The TLS settings are invalid.
    #[error("discovery: {0}")]
    Tls(#[from] TlsError),
    /// The client cannot be set up, or the service rejects its credentials.
    #[error("discovery: {0}")]
    Client(#[from] Error),
    /// The cluster size has not been registered.
    #[error("discovery: size key not found")]
    SizeNotFound,
    /// The size is not a positive integer.
    #[error("discovery: size key is bad")]
    BadSize,
    /// The cluster already has all its members.
    #[error("discovery: cluster is full")]
    Full,
}
