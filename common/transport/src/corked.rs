//! The [`Cork`] on an outgoing connection.

use crate::cork::Cork;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream for an HTTP/2 client. It sends concurrent requests in one system call, as grpc-go does.
pub struct Corked<S> {
    stream: S,
    cork: Cork,
}

impl<S> Corked<S> {
    /// Wraps `stream`, after any TLS handshake.
    pub fn new(stream: S) -> Self {
        Corked { stream, cork: Cork::default() }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Corked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Corked<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Corked { stream, cork } = self.get_mut();
        cork.poll_write(stream, context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Corked { stream, cork } = self.get_mut();
        let outcome = cork.poll_flush(stream, context);
        // Wake here: tonic spawns the connection's task, so there is no hook after its poll.
        cork.owed_flush().wake_if_owed(context);
        outcome
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Corked { stream, cork } = self.get_mut();
        ready!(cork.poll_drain(stream, context))?;
        Pin::new(stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    };
    use std::task::{Wake, Waker};

    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[test]
    fn held_frames_wake_the_connection_whose_next_flush_sends_them() {
        let woken = Arc::new(Woken(AtomicBool::new(false)));
        let waker = Waker::from(woken.clone());
        let context = &mut Context::from_waker(&waker);
        let mut corked = Corked::new(Vec::new());
        for payload in [b"one", b"two"] {
            let frame = [IoSlice::new(b":"), IoSlice::new(payload)];
            assert!(matches!(Pin::new(&mut corked).poll_write_vectored(context, &frame), Poll::Ready(Ok(4))));
            assert!(Pin::new(&mut corked).poll_flush(context).is_ready());
            assert!(corked.stream.is_empty() && woken.0.swap(false, Ordering::Relaxed));
        }
        assert!(Pin::new(&mut corked).poll_flush(context).is_ready());
        assert!(corked.stream == b":one:two" && !woken.0.load(Ordering::Relaxed));
    }
}
