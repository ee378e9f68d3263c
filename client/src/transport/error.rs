//! Why a connection to a member could not be established.

use std::{error::Error, io};

#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("dial {network} {address}: {source}")]
    Socket { network: &'static str, address: String, source: io::Error },
    #[cfg(not(feature = "tls"))]
    #[error("{endpoint} needs TLS, and none is configured")]
    TlsNotConfigured { endpoint: String },
    #[error("{}", root_cause(.0))]
    Tls(#[source] io::Error),
    #[error("{}", root_cause(.0))]
    Http2(#[source] tonic::transport::Error),
    #[error("error reading server preface: {0}")]
    Preface(#[from] PrefaceError),
    #[error("connection timed out")]
    Timeout,
}

/// Why a connection did not start with the server's SETTINGS frame.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrefaceError {
    #[error("EOF")]
    Eof,
    #[error("the first frame is not SETTINGS")]
    NotSettings,
    #[error(transparent)]
    Read(io::Error),
}

impl From<DialError> for io::Error {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Tls(error) => error,
            DialError::Socket { ref source, .. } => io::Error::new(source.kind(), error),
            _ => io::Error::other(error),
        }
    }
}

/// The innermost error: tonic's outer ones only say "transport error".
fn root_cause<'a>(mut error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    while let Some(source) = error.source() {
        error = source;
    }
    error
}
