//! The stream that hyper gets: input passes the [`Filter`], output the [`Monitor`], the [`ProbeAck`], the
//! [`Splitter`] and the [`Cork`].
//!
//! It also applies backpressure that h2 lacks. h2 goes on reading from a client that does not read, and
//! queues a response or a reset for everything. Here reading pauses once too many frames are unanswered.

use super::{
    Remote,
    activity::Activity,
    batch::Batch,
    probe::ProbeAck,
    refusals::{RefusalLog, RefusalReason},
};
use crate::{
    cork::{Cork, OwedFlush},
    http2::{Filter, Monitor, SentError, Splitter},
    limits::server::{FRAMES_PER_BATCH, UNANSWERED_FRAMES},
};
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(super) struct Filtered<S> {
    stream: S,
    remote: Remote,
    log: Arc<RefusalLog>,
    batch: Batch,
    activity: Activity,
    /// Caps a read at about one batch of frames, while frames are so small that a full read would hold
    /// several batches.
    read_limit_bytes: usize,
    filter: Filter,
    /// Output of the filter, and how much of it hyper has read.
    pending: Vec<u8>,
    delivered: usize,
    monitor: Monitor,
    probe: ProbeAck,
    splitter: Splitter,
    cork: Cork,
    is_write_blocked: bool,
    /// Frames read while writes were blocked, less those written since.
    unanswered: usize,
    paused_reader: Option<Waker>,
}

impl<S> Filtered<S> {
    pub(super) fn new(
        stream: S,
        remote: Remote,
        log: Arc<RefusalLog>,
        batch: Batch,
        activity: Activity,
    ) -> Self {
        Filtered {
            activity,
            stream,
            remote,
            log,
            batch,
            read_limit_bytes: usize::MAX,
            filter: Filter::default(),
            pending: Vec::new(),
            delivered: 0,
            monitor: Monitor::default(),
            probe: ProbeAck::default(),
            splitter: Splitter::default(),
            cork: Cork::default(),
            is_write_blocked: false,
            unanswered: 0,
            paused_reader: None,
        }
    }

    pub(super) fn owed_flush(&self) -> OwedFlush {
        self.cork.owed_flush()
    }

    /// Accounts for an attempt to write `slices`.
    fn wrote(&mut self, slices: &[IoSlice<'_>], outcome: &Poll<io::Result<usize>>) {
        if !self.filter.is_http2() {
            if matches!(outcome, Poll::Ready(Ok(1..))) {
                self.activity.wrote();
            }
            return;
        }
        self.is_write_blocked = outcome.is_pending();
        let Poll::Ready(Ok(mut written)) = *outcome else { return };
        if let Some(waker) = self.paused_reader.take() {
            waker.wake();
        }
        for slice in slices {
            let bytes = &slice[..written.min(slice.len())];
            written -= bytes.len();
            let frames = self.monitor.push(bytes, |error| match error {
                SentError::Stream { .. } | SentError::OversizedHeaders { .. } => {
                    self.log.record(RefusalReason::Http2Stream, self.remote, error)
                }
                SentError::Connection { .. } => {
                    self.log.record(RefusalReason::Http2Connection, self.remote, error)
                }
            });
            self.unanswered = self.unanswered.saturating_sub(frames);
            self.probe.wrote(frames, bytes.len());
        }
    }
}

pub(super) fn poll_read_at_most(
    stream: &mut (impl AsyncRead + Unpin),
    context: &mut Context<'_>,
    buffer: &mut ReadBuf<'_>,
    max_bytes: usize,
) -> Poll<io::Result<()>> {
    if buffer.remaining() <= max_bytes {
        return Pin::new(stream).poll_read(context, buffer);
    }
    let mut part = ReadBuf::new(buffer.initialize_unfilled_to(max_bytes));
    ready!(Pin::new(stream).poll_read(context, &mut part))?;
    let read_bytes = part.filled().len();
    buffer.advance(read_bytes);
    Poll::Ready(Ok(()))
}

impl<S: AsyncRead + Unpin> AsyncRead for Filtered<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let start = buffer.filled().len();
        while this.pending.is_empty() && buffer.filled().len() == start {
            if this.batch.is_full() {
                return Poll::Pending;
            }
            if this.is_write_blocked && this.unanswered >= UNANSWERED_FRAMES {
                this.paused_reader = Some(context.waker().clone());
                return Poll::Pending;
            }
            let read = poll_read_at_most(&mut this.stream, context, buffer, this.read_limit_bytes);
            let bytes = &buffer.filled()[start..];
            ready!(if this.filter.is_http2() { read } else { this.activity.read(read, bytes, context) })?;
            let read_bytes = buffer.filled().len() - start;
            if read_bytes == 0 {
                return Poll::Ready(Ok(()));
            }
            let unchanged = this.filter.push(&buffer.filled()[start..], &mut this.pending);
            buffer.set_filled(start + unchanged);
            this.monitor.expect(this.filter.bodiless_requests());
            this.splitter.update_streams(this.filter.opened_streams(), this.filter.reset_streams());
            let frames = this.filter.take_frame_count();
            this.batch.add(frames);
            // A short read of few frames, such as a ping, says nothing about the next burst.
            if frames >= FRAMES_PER_BATCH / 2 {
                this.read_limit_bytes = read_bytes.div_ceil(frames) * FRAMES_PER_BATCH;
            } else if read_bytes == this.read_limit_bytes {
                this.read_limit_bytes = usize::MAX;
            }
            this.unanswered += if this.is_write_blocked { frames } else { 0 };
        }
        let rest = &this.pending[this.delivered..];
        let length = rest.len().min(buffer.remaining());
        buffer.put_slice(&rest[..length]);
        this.delivered += length;
        if this.delivered == this.pending.len() {
            (this.pending, this.delivered) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Filtered<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Filtered { probe, splitter, cork, stream, filter, .. } = &mut *self;
        let outcome = if !filter.is_http2() {
            Pin::new(stream).poll_write_vectored(context, slices)
        } else if let Some(bytes) = probe.hold(slices) {
            Poll::Ready(Ok(bytes))
        } else {
            cork.hold(probe.take());
            cork.poll_write_converted(stream, context, slices, |bytes, held| splitter.push(bytes, held))
        };
        self.wrote(slices, &outcome);
        outcome
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TLS buffers writes, so a flush can be the first call to block.
        let Filtered { probe, cork, stream, .. } = &mut *self;
        cork.hold(probe.take_due(context));
        let outcome = cork.poll_flush(stream, context).map_ok(|()| 0);
        self.wrote(&[], &outcome);
        outcome.map_ok(drop)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Filtered { probe, cork, stream, .. } = &mut *self;
        cork.hold(probe.take());
        ready!(cork.poll_drain(stream, context))?;
        Pin::new(stream).poll_shutdown(context)
    }
}
