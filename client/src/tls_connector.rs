//! The interface to a TLS library.

use std::{future::Future, io, pin::Pin};
use tokio::io::{AsyncRead, AsyncWrite};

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
