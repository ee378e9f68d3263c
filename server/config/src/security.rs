//! TLS and authentication settings.

use crate::{error::ConfigError, settings::Settings, table::all};
pub use oxetcd_tls::{TlsOptions, TlsVersion};
use std::time::Duration;

/// TLS settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SecurityConfig {
    /// For client connections.
    pub client: TlsConfig,
    /// For peer connections.
    pub peer: TlsConfig,
    /// Allowed cipher suites; empty means rustls' defaults.
    pub cipher_suites: Vec<String>,
    /// Validity of self-signed certificates, in years.
    pub self_signed_years: u64,
}

/// TLS settings of either client or peer connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsConfig {
    /// Certificate files and verification rules.
    pub options: TlsOptions,
    /// Whether a self-signed certificate is generated at startup.
    pub auto_tls: bool,
}

impl SecurityConfig {
    /// Fails for an unknown TLS version, or versions and cipher suites that conflict.
    pub(super) fn of(settings: &Settings) -> Result<Self, ConfigError> {
        let tls_min = version(&settings.get(&all::TLS_MIN_VERSION))?;
        let tls_max = version(&settings.get(&all::TLS_MAX_VERSION))?;
        let cipher_suites = settings.get(&all::CIPHER_SUITES);
        check_versions(tls_min, tls_max, &cipher_suites)?;
        let both = TlsOptions {
            cipher_suites: cipher_suites.clone(),
            min_version: tls_min.unwrap_or_default(),
            max_version: tls_max,
            ..TlsOptions::default()
        };
        let client = TlsOptions {
            cert_file: settings.path(&all::CERT_FILE),
            key_file: settings.path(&all::KEY_FILE),
            client_cert_file: settings.path(&all::CLIENT_CERT_FILE),
            client_key_file: settings.path(&all::CLIENT_KEY_FILE),
            trusted_ca_file: settings.path(&all::TRUSTED_CA_FILE),
            crl_file: settings.path(&all::CLIENT_CRL_FILE),
            client_cert_auth: settings.get(&all::CLIENT_CERT_AUTH),
            allowed_hostnames: settings.get(&all::CLIENT_CERT_ALLOWED_HOSTNAME),
            allowed_cns: settings.get(&all::CLIENT_CERT_ALLOWED_CN),
            // Only the metrics listeners check it.
            check_caller_address: !settings.get(&all::CLIENT_SKIP_CLIENT_SAN_VERIFICATION),
            ..both.clone()
        };
        let peer = TlsOptions {
            cert_file: settings.path(&all::PEER_CERT_FILE),
            key_file: settings.path(&all::PEER_KEY_FILE),
            client_cert_file: settings.path(&all::PEER_CLIENT_CERT_FILE),
            client_key_file: settings.path(&all::PEER_CLIENT_KEY_FILE),
            trusted_ca_file: settings.path(&all::PEER_TRUSTED_CA_FILE),
            crl_file: settings.path(&all::PEER_CRL_FILE),
            client_cert_auth: settings.get(&all::PEER_CLIENT_CERT_AUTH),
            allowed_hostnames: settings.get(&all::PEER_CERT_ALLOWED_HOSTNAME),
            allowed_cns: settings.get(&all::PEER_CERT_ALLOWED_CN),
            check_caller_address: !settings.get(&all::PEER_SKIP_CLIENT_SAN_VERIFICATION),
            insecure_skip_verify: settings.get(&all::PEER_INSECURE_SKIP_VERIFY),
            server_name: Some(settings.get(&all::PEER_SERVER_NAME)).filter(|name| !name.is_empty()),
            ..both
        };
        let client = TlsConfig { options: client, auto_tls: settings.get(&all::AUTO_TLS) };
        let peer = TlsConfig { options: peer, auto_tls: settings.get(&all::PEER_AUTO_TLS) };
        let self_signed_years = settings.get(&all::SELF_SIGNED_CERT_VALIDITY).max(1);
        Ok(SecurityConfig { client, peer, cipher_suites, self_signed_years })
    }
}

pub(super) fn version(text: &str) -> Result<Option<TlsVersion>, ConfigError> {
    match text {
        "" => Ok(None),
        "TLS1.2" => Ok(Some(TlsVersion::V12)),
        "TLS1.3" => Ok(Some(TlsVersion::V13)),
        _ => Err(ConfigError::UnknownTlsVersion(text.to_owned())),
    }
}

/// Checks that the version range is not empty, and includes TLS 1.2 if cipher suites are set.
pub(super) fn check_versions(
    min: Option<TlsVersion>,
    max: Option<TlsVersion>,
    cipher_suites: &[String],
) -> Result<(), ConfigError> {
    match (min, max) {
        (Some(TlsVersion::V13), Some(TlsVersion::V12)) => Err(ConfigError::EmptyTlsVersionRange),
        (Some(TlsVersion::V13), _) if !cipher_suites.is_empty() => Err(ConfigError::CipherSuitesWithTls13),
        _ => Ok(()),
    }
}

/// Auth token and password settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AuthConfig {
    /// Token type and its options.
    pub token: String,
    /// bcrypt cost factor of password hashes.
    pub bcrypt_cost: u64,
    /// TTL of simple tokens.
    pub token_ttl: Duration,
    /// The file with the password of `root`, with which a new cluster enables authentication.
    pub root_password_file: Option<std::path::PathBuf>,
    /// The password of `root` in the environment. The file takes precedence.
    pub root_password: Option<RootPasswordVariable>,
}

/// The value of `ETCD_ROOT_PASSWORD`, which Bitnami's image of etcd has made common. `Debug` does not show it.
#[derive(Clone)]
pub struct RootPasswordVariable(String);

impl RootPasswordVariable {
    /// The variable's name. It has no flag, because other users can read a command line.
    pub const NAME: &str = "ETCD_ROOT_PASSWORD";

    /// An empty variable counts as unset, since Bitnami's scripts always export it.
    pub(super) fn of(env: &[(String, String)]) -> Option<Self> {
        let (_, value) = env.iter().find(|(name, value)| name == Self::NAME && !value.is_empty())?;
        Some(RootPasswordVariable(value.clone()))
    }

    /// The variable's text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for RootPasswordVariable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(crate::secrets::HIDDEN)
    }
}

impl AuthConfig {
    pub(super) fn of(settings: &Settings) -> Self {
        AuthConfig {
            token: settings.get(&all::AUTH_TOKEN),
            bcrypt_cost: settings.get(&all::BCRYPT_COST),
            token_ttl: Duration::from_secs(settings.get(&all::AUTH_TOKEN_TTL)),
            root_password_file: settings.path(&all::ROOT_PASSWORD_FILE),
            root_password: None,
        }
    }
}
