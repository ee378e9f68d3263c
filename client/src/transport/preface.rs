//! Waits for a server's first frame.
//!
//! An open connection may not work: with TLS 1.3 the client finishes the handshake before the server has
//! verified its certificate, and a proxy may accept connections without a backend. The proof is the server's
//! first frame, which in HTTP/2 must be SETTINGS. [`observe`] inspects the bytes read, and reports that
//! frame.

use super::{
    error::PrefaceError,
    frames::{Frames, SETTINGS},
};
use crate::Stream;
use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::oneshot,
};

/// Resolves when the server's SETTINGS frame arrives, or fails to.
pub(crate) type Preface = oneshot::Receiver<Result<(), PrefaceError>>;

/// A stream whose first frame is checked.
pub(crate) struct Observed {
    inner: Box<dyn Stream>,
    frames: Frames,
    outcome: Option<oneshot::Sender<Result<(), PrefaceError>>>,
}

/// Wraps a stream. The receiver resolves only if the stream is read.
pub(crate) fn observe(inner: Box<dyn Stream>) -> (Observed, Preface) {
    let (outcome, preface) = oneshot::channel();
    (Observed { inner, frames: Frames::after(0), outcome: Some(outcome) }, preface)
}

impl Observed {
    fn report(&mut self, result: Result<(), PrefaceError>) {
        if let Some(outcome) = self.outcome.take() {
            // The dialling task may have given up.
            let _ = outcome.send(result);
        }
    }

    fn inspect(&mut self, mut read: &[u8]) {
        if read.is_empty() {
            return self.report(Err(PrefaceError::Eof));
        }
        if let Some(header) = self.frames.next_header(&mut read) {
            let settings = header.kind == SETTINGS;
            self.report(if settings { Ok(()) } else { Err(PrefaceError::NotSettings) });
        }
    }
}

impl AsyncRead for Observed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let mut polled = Pin::new(&mut self.inner).poll_read(context, buffer);
        if self.outcome.is_some() {
            match &mut polled {
                Poll::Pending => {}
                Poll::Ready(Ok(())) => self.inspect(&buffer.filled()[before..]),
                Poll::Ready(Err(error)) => {
                    // The dial fails with the original, whose type tells the cause. The reader gets a copy.
                    let copy = io::Error::new(error.kind(), error.to_string());
                    self.report(Err(PrefaceError::Read(std::mem::replace(error, copy))));
                }
            }
        }
        polled
    }
}

impl AsyncWrite for Observed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(context, parts)
    }
}
