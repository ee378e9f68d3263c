//! An accepted connection, over TCP or a unix socket.

use super::{Remote, descriptors::Permit};
use futures::{FutureExt, future::MaybeDone};
use oxetcd_tls::Revocation;
use rustix::net::{RecvFlags, recv};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, Interest, ReadBuf},
    net::{TcpStream, UnixStream},
};

/// The first byte of every TLS connection: the content type of a handshake record.
const HANDSHAKE: u8 = 22;

/// An accepted connection, before any TLS handshake.
pub struct Connection {
    socket: Socket,
    remote: Remote,
    pub(super) permit: Option<Permit>,
    /// Once this is done, all reads and writes fail. It lives here, so that it also covers a WebSocket, which
    /// takes the connection away from the HTTP server.
    pub(super) revocation: Option<MaybeDone<Revocation>>,
}

pub(super) enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl From<TcpStream> for Socket {
    fn from(stream: TcpStream) -> Self {
        Socket::Tcp(stream)
    }
}

impl From<UnixStream> for Socket {
    fn from(stream: UnixStream) -> Self {
        Socket::Unix(stream)
    }
}

impl Connection {
    pub(super) fn new(socket: impl Into<Socket>, remote: Remote) -> Self {
        Connection { socket: socket.into(), remote, permit: None, revocation: None }
    }

    /// Fails if the client's certificate is revoked, and otherwise wakes the task when it is.
    fn check_certificate(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self.revocation.as_mut().is_some_and(|revocation| revocation.poll_unpin(context).is_ready()) {
            true => {
                Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the client's certificate was revoked"))
            }
            false => Ok(()),
        }
    }

    /// The client's address.
    pub(super) fn remote(&self) -> Remote {
        self.remote
    }

    /// Bounds the unsent bytes in the kernel, where it can.
    pub(super) fn limit_unsent(&self) {
        #[cfg(target_os = "linux")]
        if let Socket::Tcp(stream) = &self.socket {
            // A failure only costs memory.
            let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(crate::limits::server::UNSENT_BYTES);
        }
    }

    /// Waits for the first byte, and returns whether it starts a TLS handshake.
    pub(super) async fn begins_with_tls(&self) -> io::Result<bool> {
        let mut first = [0];
        match &self.socket {
            Socket::Tcp(stream) => {
                stream.peek(&mut first).await?;
            }
            Socket::Unix(stream) => {
                let peek = || Ok(recv(stream, &mut first, RecvFlags::PEEK)?);
                stream.async_io(Interest::READABLE, peek).await?;
            }
        }
        Ok(first[0] == HANDSHAKE)
    }
}

/// Evaluates an expression with the socket of either kind, unless the client's certificate is revoked.
macro_rules! with_socket {
    ($self:ident, $context:ident, $socket:ident => $body:expr) => {{
        let connection = $self.get_mut();
        connection.check_certificate($context)?;
        match &mut connection.socket {
            Socket::Tcp($socket) => $body,
            Socket::Unix($socket) => $body,
        }
    }};
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        with_socket!(self, context, socket => Pin::new(socket).poll_read(context, buffer))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        with_socket!(self, context, socket => Pin::new(socket).poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        with_socket!(self, context, socket => Pin::new(socket).poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_socket!(self, context, socket => Pin::new(socket).poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_socket!(self, context, socket => Pin::new(socket).poll_shutdown(context))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use tokio::{io::AsyncWriteExt, net::TcpSocket};

    #[tokio::test]
    async fn unsent_bytes_are_capped_for_a_stalled_client() -> io::Result<()> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let client = TcpSocket::new_v4()?;
        client.set_recv_buffer_size(16 << 10)?;
        let _client = client.connect(listener.local_addr()?).await?;
        let mut connection = Connection::new(listener.accept().await?.0, Remote::Unix);
        connection.limit_unsent();
        let piece = vec![0; 32 << 10];
        let mut taken_bytes = connection.write(&piece).await?;
        while let Some(written) = connection.write(&piece).now_or_never() {
            taken_bytes += written?;
        }
        assert!(taken_bytes < 512 << 10, "{taken_bytes} bytes");
        Ok(())
    }
}
