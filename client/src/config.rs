//! Client configuration and credentials.

use std::{fmt, future::Future, io, pin::Pin, sync::Arc, time::Duration};
use tokio::io::{AsyncRead, AsyncWrite};

/// The default request size limit in bytes, slightly above the server's default.
const DEFAULT_MAX_SEND_BYTES: usize = 2 * 1024 * 1024;

const DEFAULT_FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_KEEP_ALIVE_TIME: Duration = Duration::from_secs(30);
pub(crate) const DEFAULT_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// A client's credentials.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Credentials {
    /// A user and its password, which are exchanged for a token; the token is renewed when it expires. If
    /// either is empty there is no login, as with Go's client.
    Password {
        /// Name of the user.
        user: String,
        /// Its password.
        password: String,
    },
    /// A token that was obtained elsewhere, sent as it is and never renewed.
    Token(String),
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Credentials::Password { user, .. } => write!(f, "Password({user}, ***)"),
            Credentials::Token(_) => f.write_str("Token(***)"),
        }
    }
}

/// Settings of a [`Client`](crate::Client). Make one with [`Config::new`] and change its fields.
#[derive(Clone)]
#[non_exhaustive]
pub struct Config {
    /// Addresses of members: `host:port`, `http://host:port`, `https://host:port`, `unix:path` or
    /// `unixs:path`.
    pub endpoints: Vec<String>,
    /// The timeout of the initial login; `None` waits forever.
    pub dial_timeout: Option<Duration>,
    /// How long a call or watch without a limit of its own waits while this client has never reached a
    /// member; then it fails with [`Error::Unreachable`](crate::Error::Unreachable). Ten seconds by default;
    /// `None` waits forever.
    pub first_connection_timeout: Option<Duration>,
    /// The interval of keepalive pings on a silent connection with calls in flight; `None` disables them. At
    /// least 10 seconds, because servers close connections that ping more often; 30 by default.
    pub keep_alive_time: Option<Duration>,
    /// The timeout of a keepalive ping, after which the connection is closed; 20 seconds by default, and for
    /// zero. A slow link gets longer: while bytes arrive, and one second for every 8 kB of unanswered
    /// requests, up to five minutes. On Linux that ends when the host has accepted no bytes for both
    /// keepalive times together, at least 16 seconds.
    pub keep_alive_timeout: Duration,
    /// The interval at which the members' client URLs replace `endpoints`; `None` disables this.
    pub auto_sync_interval: Option<Duration>,
    /// The maximum request size in bytes.
    pub max_send_bytes: usize,
    /// The maximum response size in bytes.
    pub max_receive_bytes: usize,
    /// The credentials; `None` for a cluster without authentication.
    pub credentials: Option<Credentials>,
    /// Encrypts connections to `https` and `unixs` endpoints, and to endpoints without a scheme. If it is
    /// `None`, the former are verified by the system's authorities (with the feature `tls`), and the latter
    /// are not encrypted.
    pub tls: Option<Arc<dyn TlsConnector>>,
}

impl Config {
    /// The default settings for a cluster with these endpoints.
    pub fn new<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Self {
        Config {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            dial_timeout: None,
            first_connection_timeout: Some(DEFAULT_FIRST_CONNECTION_TIMEOUT),
            keep_alive_time: Some(DEFAULT_KEEP_ALIVE_TIME),
            keep_alive_timeout: DEFAULT_KEEP_ALIVE_TIMEOUT,
            auto_sync_interval: None,
            max_send_bytes: DEFAULT_MAX_SEND_BYTES,
            max_receive_bytes: i32::MAX as usize,
            credentials: None,
            tls: None,
        }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config")
            .field("endpoints", &self.endpoints)
            .field("credentials", &self.credentials)
            .field("tls", &self.tls.is_some())
            .finish_non_exhaustive()
    }
}

/// A connected byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A future of a connected stream.
pub type Connecting<'a> = Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send + 'a>>;

/// Turns a plain stream into an encrypted one.
///
/// The implementation must offer the protocol `h2` to the server (ALPN).
pub trait TlsConnector: Send + Sync {
    /// Performs the TLS handshake over `stream` with `server_name` (`host:port`, or the file name of a Unix
    /// socket).
    ///
    /// # Errors
    /// When either side rejects the other's certificate, or the stream breaks.
    fn connect<'a>(&'a self, stream: Box<dyn Stream>, server_name: &'a str) -> Connecting<'a>;
}
