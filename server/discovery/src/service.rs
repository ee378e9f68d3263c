//! Connection settings of a discovery service.

use crate::DiscoveryError;
use oxetcd_client::{Client, Config, Credentials, FileTls, TlsOptions};
use std::{fmt, path::PathBuf, time::Duration};

/// A discovery service, and a cluster's token in it.
#[derive(Clone, PartialEq, Eq)]
pub struct Service {
    /// Client endpoints of the service.
    pub endpoints: Vec<String>,
    /// The new cluster's token; it must not be reused.
    pub token: String,
    /// Timeout of a request.
    pub request_timeout: Duration,
    /// Timeout for connecting and authenticating.
    pub dial_timeout: Duration,
    /// Idle time before a keepalive ping; zero disables pings.
    pub keep_alive_time: Duration,
    /// Timeout of a keepalive ping.
    pub keep_alive_timeout: Duration,
    /// User, as `name` or `name:password`; empty disables authentication.
    pub user: String,
    /// The user's password.
    pub password: String,
    /// TLS settings.
    pub security: Security,
}

/// TLS settings of the connection. As in etcd, setting any file or `insecure_skip_verify` enables TLS
/// regardless of `insecure_transport`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Security {
    /// Client certificate.
    pub cert_file: Option<PathBuf>,
    /// Its private key.
    pub key_file: Option<PathBuf>,
    /// CA certificates used to verify the service.
    pub trusted_ca_file: Option<PathBuf>,
    /// Whether to connect without TLS when no file is set.
    pub insecure_transport: bool,
    /// Whether to skip verifying the service's certificate.
    pub insecure_skip_verify: bool,
}

impl Service {
    /// A service without TLS, with etcd's default timeouts.
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>, token: impl Into<String>) -> Self {
        Service {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            token: token.into(),
            request_timeout: Duration::from_secs(5),
            dial_timeout: Duration::from_secs(2),
            keep_alive_time: Duration::from_secs(2),
            keep_alive_timeout: Duration::from_secs(6),
            user: String::new(),
            password: String::new(),
            security: Security {
                cert_file: None,
                key_file: None,
                trusted_ca_file: None,
                insecure_transport: true,
                insecure_skip_verify: false,
            },
        }
    }

    /// Connects to the service.
    pub(crate) async fn client(&self) -> Result<Client, DiscoveryError> {
        let mut config = Config::new(self.endpoints.iter().cloned());
        config.first_connection_timeout = None;
        config.dial_timeout = Some(self.dial_timeout);
        config.keep_alive_time = Some(self.keep_alive_time).filter(|time| !time.is_zero());
        config.keep_alive_timeout = self.keep_alive_timeout;
        if !self.user.is_empty() {
            let (user, password) = match self.user.split_once(':') {
                Some((user, password)) if self.password.is_empty() => (user, password),
                _ => (self.user.as_str(), self.password.as_str()),
            };
            config.credentials =
                Some(Credentials::Password { user: user.to_owned(), password: password.to_owned() });
        }
        let security = &self.security;
        config.tls = FileTls::if_needed(security.options(), !security.insecure_transport, &self.endpoints)?;
        Ok(Client::connect(config).await?)
    }
}

impl fmt::Debug for Service {
    /// Omits the credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service")
            .field("endpoints", &self.endpoints)
            .field("token", &self.token)
            .field("security", &self.security)
            .finish_non_exhaustive()
    }
}

impl Security {
    fn options(&self) -> TlsOptions {
        TlsOptions {
            cert_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
            trusted_ca_file: self.trusted_ca_file.clone(),
            insecure_skip_verify: self.insecure_skip_verify,
            ..TlsOptions::default()
        }
    }
}
