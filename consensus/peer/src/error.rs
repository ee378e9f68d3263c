//! Errors of requests to a peer.

use http::StatusCode;
use std::{error::Error, io};

/// Why a request to a peer failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error("the peer has no URL")]
    NoUrl,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{}", cause(.0))]
    Http(#[from] hyper::Error),
    #[error("timed out")]
    Timeout,
    #[error("backing off after a failed connection")]
    BackingOff,
    #[error("the peer reports that this member was removed")]
    Removed,
    #[error("the peer does not know this member yet")]
    NotKnown,
    #[error("the peer belongs to the cluster {0}")]
    OtherCluster(String),
    #[error("the peer's version is incompatible")]
    Incompatible,
    #[error("the peer runs etcd 3.6 or later, which cannot read this cluster's v2 entries, and is excluded")]
    CannotReadV2,
    #[error("the peer responded with {0}: {1}")]
    Refused(StatusCode, String),
}

impl PeerError {
    /// Whether the error persists until an operator acts.
    pub(crate) fn is_lasting(&self) -> bool {
        matches!(self, PeerError::Refused(..)) || self.is_refusal()
    }

    /// Whether the connection was refused: nothing listens at the peer's address, or a firewall rejects it.
    pub(crate) fn is_port_closed(&self) -> bool {
        matches!(self, PeerError::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Whether either side has rejected the other. Such an error is not transient, so retries can be slow.
    pub(crate) fn is_refusal(&self) -> bool {
        // Missing certificates, or a TLS failure on either side.
        let refused = |error: &io::Error| {
            matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::InvalidData)
        };
        match self {
            PeerError::Incompatible
            | PeerError::OtherCluster(_)
            | PeerError::Removed
            | PeerError::CannotReadV2 => true,
            PeerError::Io(error) => refused(error),
            PeerError::Http(error) => cause(error).downcast_ref::<io::Error>().is_some_and(refused),
            PeerError::NoUrl
            | PeerError::Timeout
            | PeerError::BackingOff
            | PeerError::NotKnown
            | PeerError::Refused(..) => false,
        }
    }
}

/// Returns the innermost error, because hyper's outer errors do not name the cause.
fn cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause
}
