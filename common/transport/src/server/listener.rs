//! A listening socket: TCP, or a unix socket for `unix://` URLs; encrypted for `https://` and `unixs://`.

use super::{Remote, connection::Connection, descriptors::Share, tcp};
use oxetcd_gotext::{os::error_text, url::Parts};
use oxetcd_tls::ServerTls;
use parking_lot::Mutex;
use std::{
    io,
    net::SocketAddr,
    os::unix::fs::FileTypeExt,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    net::{TcpListener, UnixListener},
    sync::Semaphore,
};

/// The pause after a failed accept.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Failed accepts that are less far apart belong to one outage, which is logged once.
const OUTAGE_GAP: Duration = Duration::from_secs(10);

/// A bound socket and its TLS settings.
pub struct Listener {
    socket: Socket,
    /// The URL without its scheme.
    authority: String,
    /// Whether plaintext connections are accepted.
    pub plain: bool,
    /// The settings for TLS connections, if those are accepted.
    pub tls: Option<Arc<ServerTls>>,
    /// Limits open connections, and may be shared with other listeners; `None` means unlimited.
    pub permits: Option<Arc<Semaphore>>,
    pub(super) share: Share,
    last_failure: Mutex<Option<Instant>>,
}

enum Socket {
    Tcp(TcpListener),
    /// The path is unlinked on drop.
    Unix(UnixListener, PathBuf),
}

/// Binds `urls`: `http://host:port`, `unix://path`, and with `tls` also `https` and `unixs`. An address that
/// is listed both with and without TLS gets one listener that accepts both. `reuse_port` sets `SO_REUSEPORT`.
///
/// # Errors
/// When a scheme is unknown or lacks its TLS settings, or an address cannot be bound.
pub async fn bind_all<'a>(
    urls: impl IntoIterator<Item = &'a str>,
    reuse_port: bool,
    tls: Option<&Arc<ServerTls>>,
) -> Result<Vec<Listener>, BindError> {
    let mut listeners: Vec<Listener> = Vec::new();
    for url in urls {
        let parts = Parts::split(url);
        let scheme = parts.scheme.unwrap_or_default();
        let authority = parts.rest.trim_end_matches('/');
        let tls = match (scheme, tls) {
            ("http" | "unix", _) => None,
            ("https" | "unixs", Some(tls)) => Some(tls.clone()),
            ("https" | "unixs", None) => {
                return Err(BindError::NoCertificate { address: authority.to_owned() });
            }
            _ => return Err(BindError::UnknownScheme { url: url.to_owned() }),
        };
        match listeners.iter_mut().find(|bound| bound.authority == authority) {
            Some(bound) if tls.is_none() => bound.plain = true,
            Some(bound) => bound.tls = tls,
            None if scheme.starts_with("unix") => {
                let socket = bind_unix(authority)
                    .map_err(|source| BindError::Unix { path: authority.into(), source })?;
                listeners.push(Listener::new(socket, authority, tls));
            }
            None => listeners.push(Listener::bind_tcp(authority, reuse_port, tls).await?),
        }
    }
    Ok(listeners)
}

fn bind_unix(path: &str) -> io::Result<Socket> {
    // etcd takes `unix://host:port` as a file with that name in the working directory.
    let path = PathBuf::from(path);
    // A socket file without a listener was left behind by a killed process.
    if path.metadata().is_ok_and(|file| file.file_type().is_socket())
        && std::os::unix::net::UnixStream::connect(&path).is_err()
    {
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(Socket::Unix(UnixListener::bind(&path)?, path))
}

impl Listener {
    fn new(socket: Socket, authority: &str, tls: Option<Arc<ServerTls>>) -> Self {
        Listener {
            socket,
            authority: authority.to_owned(),
            plain: tls.is_none(),
            tls,
            permits: None,
            share: Share::default(),
            last_failure: Mutex::new(None),
        }
    }

    /// Binds `host:port` as [`tcp::listen`] does. With `tls` it accepts only TLS connections.
    ///
    /// # Errors
    /// When the address is invalid or cannot be bound.
    pub async fn bind_tcp(
        address: &str,
        reuse_port: bool,
        tls: Option<Arc<ServerTls>>,
    ) -> Result<Self, BindError> {
        let socket =
            tcp::listen(address, reuse_port).await.map_err(|source| BindError::tcp(address, source))?;
        Ok(Listener::new(Socket::Tcp(socket), address, tls))
    }

    /// Waits for the next connection, then for its permit. Failures are retried.
    pub async fn accept(&self) -> Connection {
        loop {
            match self.try_accept().await {
                Ok(mut connection) => {
                    if let Some(permits) = &self.permits {
                        connection.permit = self.share.acquire(permits).await;
                    }
                    return connection;
                }
                Err(error) => {
                    let previous = self.last_failure.lock().replace(Instant::now());
                    if previous.is_none_or(|time| time.elapsed() > OUTAGE_GAP) {
                        tracing::warn!(address = self.authority, %error, "accept failed; retrying");
                    }
                }
            }
            // The usual cause is a lack of file descriptors, so wait for some to be closed.
            tokio::time::sleep(ACCEPT_BACKOFF).await;
        }
    }

    async fn try_accept(&self) -> io::Result<Connection> {
        match &self.socket {
            Socket::Tcp(listener) => {
                let (stream, from) = listener.accept().await?;
                // macOS fails here if the client has already reset the connection, which the first read
                // reports.
                let _ = stream.set_nodelay(true);
                // A dual-stack socket reports IPv4 addresses as `::ffff:10.0.0.1`.
                let from = SocketAddr::new(from.ip().to_canonical(), from.port());
                Ok(Connection::new(stream, Remote::Tcp(from)))
            }
            Socket::Unix(listener, _) => Ok(Connection::new(listener.accept().await?.0, Remote::Unix)),
        }
    }

    /// The bound TCP address.
    ///
    /// # Errors
    /// For a unix socket, or when `getsockname` fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.socket {
            Socket::Tcp(listener) => listener.local_addr(),
            Socket::Unix(..) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// The bound address; `None` for a unix socket.
    pub fn tcp_address(&self) -> Option<SocketAddr> {
        self.local_addr().ok()
    }

    /// The bound address or path, for logs.
    pub fn address(&self) -> String {
        match &self.socket {
            Socket::Tcp(listener) => {
                listener.local_addr().map_or_else(|error| error.to_string(), |addr| addr.to_string())
            }
            Socket::Unix(_, path) => path.display().to_string(),
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Socket::Unix(_, path) = self {
            let _ = std::fs::remove_file(path);
        }
    }
}

/// A listener could not be bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// The scheme is not `http`, `https`, `unix` or `unixs`.
    #[error("cannot listen on {url}: unknown URL scheme")]
    UnknownScheme {
        /// The listen URL.
        url: String,
    },
    /// The scheme requires TLS, and no certificate is configured.
    #[error("cannot listen on TLS for {address}: KeyFile and CertFile are not presented")]
    NoCertificate {
        /// The URL without its scheme.
        address: String,
    },
    /// The port is not a number from 0 to 65535.
    #[error("listen tcp: address {port}: invalid port")]
    InvalidPort {
        /// The text after the last colon.
        port: String,
    },
    /// The host did not resolve, or the TCP socket could not be bound.
    #[error("listen tcp {address}: bind: {}{}", error_text(source), if address.contains(':') { "" } else { "; write HOST:PORT" })]
    Tcp {
        /// `host:port`.
        address: String,
        /// The system's error.
        source: io::Error,
    },
    /// The unix socket could not be bound.
    #[error("listen unix {}: bind: {}", path.display(), error_text(source))]
    Unix {
        /// The socket file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

impl BindError {
    pub(super) fn tcp(address: &str, source: io::Error) -> Self {
        match address.rsplit_once(':') {
            Some((_, port)) if port.parse::<u16>().is_err() => {
                BindError::InvalidPort { port: port.to_owned() }
            }
            _ => BindError::Tcp { address: address.to_owned(), source },
        }
    }
}

impl From<BindError> for io::Error {
    fn from(error: BindError) -> Self {
        let kind = match &error {
            BindError::Tcp { source, .. } | BindError::Unix { source, .. } => source.kind(),
            _ => io::ErrorKind::InvalidInput,
        };
        io::Error::new(kind, error)
    }
}
