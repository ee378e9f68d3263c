//! TLS configuration errors.

use oxetcd_gotext::os::error_text;
use std::{io, path::PathBuf};

/// Why TLS cannot be set up from the options and their files.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A certificate without a key, or a key without a certificate.
    #[error("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")]
    HalfPair {
        /// The key's path.
        key: String,
        /// The certificate's path.
        cert: String,
    },
    /// A client certificate without a key, or a client key without a certificate.
    #[error(
        "ClientKeyFile and ClientCertFile must both be present or both absent: key: {key}, cert: {cert}]"
    )]
    HalfClientPair {
        /// The key's path.
        key: String,
        /// The certificate's path.
        cert: String,
    },
    /// Both allowed common names and allowed host names are set.
    #[error("AllowedCNs and AllowedHostnames are mutually exclusive (cns={cns:?}, hostnames={hostnames:?})")]
    TwoRules {
        /// Common names.
        cns: Vec<String>,
        /// Host names.
        hostnames: Vec<String>,
    },
    /// A file cannot be read, or a generated one cannot be written.
    #[error("open {}: {}", .path.display(), error_text(.error))]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        error: io::Error,
    },
    /// A file's content is invalid.
    #[error("{}: {problem}", .path.display())]
    Content {
        /// The file's path.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// An unknown cipher suite.
    #[error(
        "unexpected TLS cipher suite {0:?}; expected names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
    )]
    Suite(String),
    /// The options allow no handshake, or a certificate cannot be generated.
    #[error("{0}")]
    Settings(String),
}

impl TlsError {
    pub(crate) fn half_pair(cert: &Option<PathBuf>, key: &Option<PathBuf>) -> TlsError {
        TlsError::HalfPair { key: display_path(key), cert: display_path(cert) }
    }
}

/// A path for an error message; empty if unset.
pub(crate) fn display_path(path: &Option<PathBuf>) -> String {
    path.as_ref().map(|path| path.display().to_string()).unwrap_or_default()
}
