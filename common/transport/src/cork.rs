//! Fewer system calls for messages with long DATA frames.
//!
//! h2 writes and flushes each DATA frame of 256 bytes or more by itself, as two slices, and flushes again
//! when it has nothing left to send. Here such frames are held until that second flush, or until they fill a
//! buffer.

use crate::limits::CORK_BYTES;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The held output of one connection.
#[derive(Default)]
pub(crate) struct Cork {
    held: Vec<u8>,
    /// The last write was a long frame, so the next flush belongs to it.
    skips_flush: bool,
    flush: OwedFlush,
}

/// Whether a flush was skipped, and none has followed.
#[derive(Clone, Default)]
pub(crate) struct OwedFlush(Arc<AtomicBool>);

impl OwedFlush {
    /// Call it after polling the connection. Every poll flushes, so held bytes never wait for another event.
    pub(crate) fn wake_if_owed(&self, context: &Context<'_>) {
        if self.0.load(Ordering::Relaxed) {
            self.0.store(false, Ordering::Relaxed);
            context.waker().wake_by_ref();
        }
    }
}

impl Cork {
    pub(crate) fn owed_flush(&self) -> OwedFlush {
        self.flush.clone()
    }

    /// Adds `bytes` to what the next write or flush sends first.
    #[cfg(feature = "server")]
    pub(crate) fn hold(&mut self, bytes: &[u8]) {
        self.held.extend_from_slice(bytes);
    }

    /// Holds `slices`, or writes them after the held bytes.
    pub(crate) fn poll_write(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        self.skips_flush = slices.len() > 1;
        if self.skips_flush && self.held.len() + bytes <= CORK_BYTES {
            // Growing would copy long frames again.
            self.held.reserve(if bytes > CORK_BYTES / 8 { CORK_BYTES - self.held.len() } else { bytes });
            for slice in slices {
                self.held.extend_from_slice(slice);
            }
            return Poll::Ready(Ok(bytes));
        }
        while !self.held.is_empty() {
            let written = ready!(self.poll_write_held(stream, context, slices))?;
            if written > 0 {
                return Poll::Ready(Ok(written));
            }
        }
        Pin::new(stream).poll_write_vectored(context, slices)
    }

    /// As [`Cork::poll_write`] for output that is changed on its way. `convert` appends the new form of some
    /// bytes to the held ones, which are written by the next flush or once they fill the buffer.
    #[cfg(feature = "server")]
    pub(crate) fn poll_write_converted(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
        mut convert: impl FnMut(&[u8], &mut Vec<u8>),
    ) -> Poll<io::Result<usize>> {
        self.skips_flush = slices.len() > 1;
        if self.held.len() >= CORK_BYTES {
            ready!(self.poll_drain(stream, context))?;
        }
        let bytes = slices.iter().map(|slice| slice.len()).sum::<usize>().min(CORK_BYTES);
        // Growing would copy long frames again. The last frame may exceed the limit, and conversion adds some
        // bytes.
        let capacity = if bytes > CORK_BYTES / 8 { CORK_BYTES / 2 * 3 } else { self.held.len() + 2 * bytes };
        self.held.reserve(capacity.saturating_sub(self.held.len()));
        let mut left = bytes;
        for slice in slices {
            let part = &slice[..slice.len().min(left)];
            convert(part, &mut self.held);
            left -= part.len();
        }
        Poll::Ready(Ok(bytes))
    }

    /// Flushes, unless the last write was a long frame.
    pub(crate) fn poll_flush(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        self.flush.0.store(self.skips_flush, Ordering::Relaxed);
        if std::mem::take(&mut self.skips_flush) {
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_drain(stream, context))?;
        // An idle connection keeps no buffer.
        self.held = Vec::new();
        Pin::new(stream).poll_flush(context)
    }

    /// Writes all held bytes.
    pub(crate) fn poll_drain(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            ready!(self.poll_write_held(stream, context, &[]))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Writes once. Returns how much of `slices` followed the held bytes.
    fn poll_write_held(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let slice = |at: usize| slices.get(at).copied().unwrap_or(IoSlice::new(&[]));
        let all = [IoSlice::new(&self.held), slice(0), slice(1)];
        let written = ready!(Pin::new(stream).poll_write_vectored(context, &all))?;
        if written == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        let of_held = written.min(self.held.len());
        self.held.drain(..of_held);
        Poll::Ready(Ok(written - of_held))
    }
}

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
    use futures::task::noop_waker_ref;
    use std::{
        sync::{
            Arc,
            atomic::{AtomicBool, Ordering},
        },
        task::{Wake, Waker},
    };

    /// Takes up to `limit` bytes per call, and blocks before every other one if `is_slow`.
    struct Socket {
        limit: usize,
        is_slow: bool,
        calls: usize,
        sent: Vec<u8>,
    }

    impl AsyncWrite for Socket {
        fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
        }

        fn poll_write_vectored(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            slices: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            self.calls += 1;
            if self.is_slow && self.calls % 2 == 1 {
                return Poll::Pending;
            }
            let before = self.sent.len();
            let limit = self.limit;
            self.sent.extend(slices.iter().flat_map(|slice| slice.iter()).take(limit));
            Poll::Ready(Ok(self.sent.len() - before))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Sends `data` in frames of `frame_bytes` as h2 does, and returns the number of system calls.
    fn send(data: &[u8], frame_bytes: usize, limit: usize, is_slow: bool) -> usize {
        let mut cork = Cork::default();
        let mut socket = Socket { limit, is_slow, calls: 0, sent: Vec::new() };
        let context = &mut Context::from_waker(noop_waker_ref());
        for mut frame in data.chunks(frame_bytes) {
            while !frame.is_empty() {
                let (head, payload) = frame.split_at(frame.len().min(9));
                let slices = [IoSlice::new(head), IoSlice::new(payload)];
                if let Poll::Ready(written) = cork.poll_write(&mut socket, context, &slices) {
                    frame = &frame[written.expect("written")..];
                }
                assert!(cork.held.len() <= CORK_BYTES);
            }
            while cork.poll_flush(&mut socket, context).is_pending() {}
        }
        while cork.poll_flush(&mut socket, context).is_pending() {}
        assert!(socket.sent == data && cork.held.capacity() == 0 && !cork.flush.0.load(Ordering::Relaxed));
        socket.calls
    }

    #[test]
    fn frames_are_batched_in_order_despite_partial_writes() {
        let data: Vec<u8> = (0..1_000_000u32).map(|at| (at % 251) as u8).collect();
        for frame_bytes in [300, 16_393, 100_000] {
            assert!(send(&data, frame_bytes, usize::MAX, false) <= data.len().div_ceil(CORK_BYTES));
            for limit in [1000, CORK_BYTES, CORK_BYTES + 5, usize::MAX] {
                send(&data, frame_bytes, limit, true);
            }
        }
    }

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
