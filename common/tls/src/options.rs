//! TLS options.

use std::{fmt, path::PathBuf};

/// A TLS version. Older ones are not supported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// 1.2
    #[default]
    V12,
    /// 1.3
    V13,
}

/// Files and verification rules for one kind of connection (client or peer), in both directions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// The certificate, followed by its intermediates.
    pub cert_file: Option<PathBuf>,
    /// Its private key.
    pub key_file: Option<PathBuf>,
    /// The certificate for outgoing connections; by default [`TlsOptions::cert_file`].
    pub client_cert_file: Option<PathBuf>,
    /// Its private key.
    pub client_key_file: Option<PathBuf>,
    /// CA certificates used to verify the other side. Without them, servers are verified against the system's
    /// CAs, and clients need a certificate only with [`TlsOptions::client_cert_auth`].
    pub trusted_ca_file: Option<PathBuf>,
    /// Certificate revocation lists, as PEM or DER.
    pub crl_file: Option<PathBuf>,
    /// Whether clients must present a certificate, even without [`TlsOptions::trusted_ca_file`].
    pub client_cert_auth: bool,
    /// Allowed common names of the other side; empty allows all.
    pub allowed_cns: Vec<String>,
    /// Allowed host names (SANs) of the other side; empty allows all.
    pub allowed_hostnames: Vec<String>,
    /// Allowed TLS 1.2 cipher suites, by IANA name; empty allows all supported ones.
    pub cipher_suites: Vec<String>,
    /// Minimum version.
    pub min_version: TlsVersion,
    /// Maximum version; `None` means no limit.
    pub max_version: Option<TlsVersion>,
    /// Whether to skip verifying server certificates.
    pub insecure_skip_verify: bool,
    /// The name to verify servers against, instead of the dialled host.
    pub server_name: Option<String>,
    /// Whether a client's certificate must match its IP address, as between members.
    pub check_caller_address: bool,
}

impl TlsOptions {
    /// Whether neither certificate nor key is set, which for a listener means no TLS.
    pub fn is_empty(&self) -> bool {
        self.cert_file.is_none() && self.key_file.is_none()
    }

    /// Whether clients must present a certificate.
    pub fn asks_callers(&self) -> bool {
        self.client_cert_auth || self.trusted_ca_file.is_some()
    }
}

/// Certificates and a key in memory, as PEM text, for example from a secret manager.
#[derive(Clone, Default)]
pub struct TlsPem {
    /// CA certificates used to verify servers.
    pub trusted_ca: Option<Vec<u8>>,
    /// The client's certificate, followed by its intermediates.
    pub cert: Option<Vec<u8>>,
    /// Its private key, which must not be encrypted.
    pub key: Option<Vec<u8>>,
}

/// Shows none of the text, because a certificate's PEM often contains its key too.
impl fmt::Debug for TlsPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsPem").finish_non_exhaustive()
    }
}
