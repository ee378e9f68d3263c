//! The stream that hyper gets: input passes the [`Filter`], output the [`Monitor`], the [`ProbeAck`], the
//! [`Splitter`] and the [`Cork`].
//!
//! It also applies backpressure that h2 lacks. h2 goes on reading from a client that does not read, and
//! queues a response or a reset for everything. Here reading pauses once too many frames are unanswered.

use super::{
    Remote,
    activity::Activity,
    batch::Batch,
    refusals::{RefusalLog, RefusalReason},
};
use crate::{
    cork::{Cork, OwedFlush},
    http2::{Filter, Monitor, SentError, Splitter},
    limits::server::{FRAMES_PER_BATCH, PROBE_DELAY, PROBE_MAX_BYTES, PROBE_MIN_FRAMES, UNANSWERED_FRAMES},
};
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep_until},
};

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

// Saves the write that would acknowledge a bandwidth probe.
//
// A grpc-go client answers received data with a ping, and sizes its windows by how much arrives until the
// acknowledgement. On a connection with many small calls, those acknowledgements are half of all writes, and
// the windows are large enough anyway. There one waits for the next write. Other pings, and probes during
// large transfers, are acknowledged at once.

/// A PING frame with the ACK flag and the payload of grpc-go's probes.
const ACK: &[u8] = &[0, 0, 8, 6, 1, 0, 0, 0, 0, 2, 4, 16, 16, 9, 14, 7, 7];

/// The delayed acknowledgement of one connection.
#[derive(Default)]
pub(super) struct ProbeAck {
    /// The frames and bytes written since the last acknowledgement.
    frames: usize,
    bytes: usize,
    is_held: bool,
    /// Kept after use, because postponing a timer is cheaper than registering one.
    timer: Option<Pin<Box<Sleep>>>,
}

impl ProbeAck {
    pub(super) fn wrote(&mut self, frames: usize, bytes: usize) {
        self.frames = self.frames.saturating_add(frames);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Holds `slices` if they are an acknowledgement that may wait. Returns their length then.
    pub(super) fn hold(&mut self, slices: &[IoSlice<'_>]) -> Option<usize> {
        if self.is_held || !matches!(slices, [only] if **only == *ACK) {
            return None;
        }
        self.is_held = self.frames >= PROBE_MIN_FRAMES && self.bytes <= PROBE_MAX_BYTES;
        (self.frames, self.bytes) = (0, 0);
        if self.is_held {
            let deadline = Instant::now() + PROBE_DELAY;
            match &mut self.timer {
                Some(timer) => timer.as_mut().reset(deadline),
                None => self.timer = Some(Box::pin(sleep_until(deadline))),
            }
        }
        self.is_held.then_some(ACK.len())
    }

    /// The held bytes, which must precede all further output.
    pub(super) fn take(&mut self) -> &'static [u8] {
        if std::mem::take(&mut self.is_held) { ACK } else { &[] }
    }

    /// As [`ProbeAck::take`] if they have waited long enough; otherwise `context` is woken when they have.
    pub(super) fn take_due(&mut self, context: &mut Context<'_>) -> &'static [u8] {
        let is_due =
            self.is_held && self.timer.as_mut().is_none_or(|timer| timer.as_mut().poll(context).is_ready());
        if is_due { self.take() } else { &[] }
    }
}
