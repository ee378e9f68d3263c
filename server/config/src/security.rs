//! TLS and authentication settings.

use crate::{error::ConfigError, settings::Settings};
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
        let tls_min = version(settings.text("tls-min-version"))?;
        let tls_max = version(settings.text("tls-max-version"))?;
        let cipher_suites = settings.list("cipher-suites").to_vec();
        check_versions(tls_min, tls_max, &cipher_suites)?;
        let both = TlsOptions {
            cipher_suites: cipher_suites.clone(),
            min_version: tls_min.unwrap_or_default(),
            max_version: tls_max,
            ..TlsOptions::default()
        };
        let mut client = TlsConfig::of(settings, "", "client-", both.clone());
        client.options.allowed_hostnames = settings.list("client-cert-allowed-hostname").to_vec();
        client.options.allowed_cns = settings.list("client-cert-allowed-cn").to_vec();
        // Only the metrics listeners check it.
        client.options.check_caller_address = !settings.bool("client-skip-client-san-verification");
        let mut peer = TlsConfig::of(settings, "peer-", "peer-", both);
        peer.options.allowed_hostnames = settings.list("peer-cert-allowed-hostname").to_vec();
        peer.options.allowed_cns = settings.list("peer-cert-allowed-cn").to_vec();
        peer.options.check_caller_address = !settings.bool("peer-skip-client-san-verification");
        peer.options.insecure_skip_verify = settings.bool("peer-insecure-skip-verify");
        peer.options.server_name =
            Some(settings.text("peer-server-name").to_owned()).filter(|name| !name.is_empty());
        let self_signed_years = settings.uint("self-signed-cert-validity").max(1);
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

impl TlsConfig {
    /// Reads the flags that clients and peers have in common. Some client flags have no prefix.
    fn of(settings: &Settings, prefix: &str, crl_prefix: &str, both: TlsOptions) -> Self {
        let path = |rest: &str| settings.path(&format!("{prefix}{rest}"));
        let switch = |rest: &str| settings.bool(&format!("{prefix}{rest}"));
        let options = TlsOptions {
            cert_file: path("cert-file"),
            key_file: path("key-file"),
            client_cert_file: path("client-cert-file"),
            client_key_file: path("client-key-file"),
            trusted_ca_file: path("trusted-ca-file"),
            crl_file: settings.path(&format!("{crl_prefix}crl-file")),
            client_cert_auth: switch("client-cert-auth"),
            ..both
        };
        TlsConfig { options, auto_tls: switch("auto-tls") }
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
            token: settings.text("auth-token").to_owned(),
            bcrypt_cost: settings.uint("bcrypt-cost"),
            token_ttl: Duration::from_secs(settings.uint("auth-token-ttl")),
            root_password_file: settings.path("root-password-file"),
            root_password: None,
        }
    }
}
