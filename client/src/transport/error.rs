//! Why a connection to a member could not be established.

use oxetcd_gotext::os::error_text;
use std::{error::Error, io};

#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("dial {network} {address}: {}", error_text(source))]
    Socket { network: &'static str, address: String, source: io::Error },
    #[cfg(not(feature = "tls"))]
    #[error("{endpoint} needs TLS, and none is configured")]
    TlsNotConfigured { endpoint: String },
    #[error("{}", error_text(.0))]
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
    #[error("{}", error_text(.0))]
    Read(#[source] io::Error),
}

/// A member that cannot be reached.
#[derive(Clone, Debug)]
pub struct DialFailure {
    /// The member's address and the error, and the proxy if there is one.
    pub message: String,
    /// Whether the TCP connection has failed. Go's dialer puts `dial tcp` before such a message.
    pub(crate) is_tcp: bool,
    /// The cause, if it has a remedy of its own.
    pub cause: Option<DialCause>,
}

impl DialFailure {
    /// The message with the usual remedy, in terms of the flags of `etcdctl` and `etcd check-move`.
    pub fn with_remedy(&self) -> String {
        let remedy = match self.cause {
            #[cfg(feature = "tls")]
            Some(DialCause::Tls(oxetcd_tls::Rejection::CertificateRequired)) => "give --cert and --key",
            #[cfg(feature = "tls")]
            Some(DialCause::Tls(oxetcd_tls::Rejection::UnknownAuthority)) => {
                "give its authority with --cacert"
            }
            #[cfg(feature = "tls")]
            Some(DialCause::Tls(oxetcd_tls::Rejection::NotTls)) => "the server may speak http://",
            Some(DialCause::NotHttp2) => "the server may speak https://",
            _ => return self.message.clone(),
        };
        format!("{} ({remedy})", self.message)
    }

    /// The message as etcd's client logs it.
    pub(crate) fn for_log(&self) -> String {
        format!("{}{}", if self.is_tcp { "dial tcp " } else { "" }, self.message)
    }
}

/// The causes of a [`DialFailure`] that have a remedy of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DialCause {
    /// Nothing listens on the port.
    Refused,
    /// The address is not of the form `host:port`.
    InvalidAddress,
    /// The server closes the connection, or answers in something other than HTTP/2.
    NotHttp2,
    /// The TLS handshake has failed.
    #[cfg(feature = "tls")]
    Tls(oxetcd_tls::Rejection),
}

impl DialError {
    pub(crate) fn cause(&self) -> Option<DialCause> {
        #[cfg(feature = "tls")]
        if let Some(rejection) = oxetcd_tls::Rejection::of(self) {
            return Some(DialCause::Tls(rejection));
        }
        match self {
            DialError::Socket { source, .. } => match source.kind() {
                io::ErrorKind::ConnectionRefused => Some(DialCause::Refused),
                io::ErrorKind::InvalidInput => Some(DialCause::InvalidAddress),
                _ => None,
            },
            DialError::Preface(PrefaceError::Eof | PrefaceError::NotSettings) => Some(DialCause::NotHttp2),
            _ => None,
        }
    }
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
