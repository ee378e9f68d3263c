//! A client connection whose TLS errors have Go's messages.
//!
//! In TLS 1.3 the client finishes its handshake before the server has verified its certificate. A rejection
//! therefore arrives at the first read, and must have the same message as in a handshake.

use crate::{
    Expiry, messages,
    x509::{Certificate, end_point},
};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::client::TlsStream;

/// An encrypted connection to a server.
#[derive(Debug)]
pub struct ClientStream<S>(pub(crate) TlsStream<S>);

impl<S> ClientStream<S> {
    /// The channel binding `tls-server-end-point` of RFC 5929: the server's certificate, hashed with the
    /// digest of its signature. `None` if that has no digest.
    pub fn server_end_point(&self) -> Option<Vec<u8>> {
        end_point::hash(self.0.get_ref().1.peer_certificates()?.first()?)
    }

    /// The certificates that the server presented, its own first.
    pub fn server_expiries(&self) -> Vec<Expiry> {
        let chain = self.0.get_ref().1.peer_certificates().unwrap_or_default();
        chain.iter().filter_map(|der| Certificate::parse(der).ok()).map(Expiry::of).collect()
    }
}

/// Replaces a TLS error's message by Go's.
pub(crate) fn with_go_message(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), messages::WithGoMessage(error))
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for ClientStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer).map_err(with_go_message)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ClientStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes).map_err(with_go_message)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context).map_err(with_go_message)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context).map_err(with_go_message)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, parts).map_err(with_go_message)
    }
}
