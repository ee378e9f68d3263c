//! A stream that fails at the deadline of its [`Liveness`].

use super::{
    ResetOnClose,
    liveness::{Liveness, Pings},
};
use crate::Stream;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep_until},
};

/// One task must both read and write it, as hyper's does.
pub(super) struct Watchdog {
    inner: Box<dyn Stream>,
    liveness: Liveness,
    timer: Pin<Box<Sleep>>,
    reset_on_close: ResetOnClose,
}

impl Watchdog {
    pub(super) fn new(inner: Box<dyn Stream>, pings: Pings, reset_on_close: ResetOnClose) -> Self {
        let now = Instant::now();
        Watchdog {
            inner,
            liveness: Liveness::new(pings, now),
            timer: Box::pin(sleep_until(now)),
            reset_on_close,
        }
    }

    /// Arms the timer, and fails an operation that is still pending at the deadline.
    fn limit<T>(&mut self, polled: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        let Some(deadline) = self.liveness.deadline() else { return polled };
        if self.timer.deadline() != deadline {
            self.timer.as_mut().reset(deadline);
        }
        let expiry = self.timer.as_mut().poll(context);
        if polled.is_ready() {
            return polled;
        }
        ready!(expiry);
        self.reset_on_close.set(true);
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "keepalive ping timed out")))
    }
}

impl AsyncRead for Watchdog {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(context, buffer);
        if polled.is_ready() {
            self.liveness.received(&buffer.filled()[before..], Instant::now());
        }
        self.limit(polled, context)
    }
}

impl AsyncWrite for Watchdog {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write_vectored(context, parts);
        let now = Instant::now();
        if let Poll::Ready(Ok(mut remaining)) = polled {
            for part in parts {
                let written = &part[..remaining.min(part.len())];
                self.liveness.sent(written, now);
                remaining -= written.len();
            }
        }
        self.liveness.set_blocked(polled.is_pending(), now);
        self.limit(polled, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_flush(context);
        self.liveness.set_blocked(polled.is_pending(), Instant::now());
        self.limit(polled, context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_shutdown(context);
        self.limit(polled, context)
    }
}
