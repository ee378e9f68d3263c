//! Measures how long a watch stream's messages wait for the connection.
//!
//! A message counts as sent when the connection polls for the next one, which HTTP/2 flow control delays for
//! a slow client. The time counts from the poll that produced the message, and so includes its encoding.

use oxetcd_metrics::Metrics;
use oxetcd_watch::{Frame, ReplyBody};
use prometheus::{Histogram, IntCounter, local::LocalHistogram};
use std::time::Instant;

/// The kinds of messages that are timed separately.
#[derive(Clone, Copy, Debug)]
pub(super) enum MessageKind {
    /// This many events.
    Events(usize),
    /// A response to a request, or a watcher's cancellation.
    Control,
    /// A progress notification.
    Progress,
}

/// Counts and times the messages of one stream.
pub(super) struct WatchMeter {
    /// The timings of events are collected here until [`WatchMeter::flush`] or the meter's drop. All threads
    /// would otherwise contend for the shared histograms at every message.
    events: LocalHistogram,
    per_event: LocalHistogram,
    control: Histogram,
    progress: Histogram,
    taken: IntCounter,
    /// The message being sent, and since when.
    sending: Option<(MessageKind, Instant)>,
}

impl WatchMeter {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let mvcc = &metrics.mvcc;
        WatchMeter {
            events: mvcc.watch_send.local(),
            per_event: mvcc.watch_send_per_event.local(),
            control: mvcc.watch_send_control.clone(),
            progress: mvcc.watch_send_progress.clone(),
            taken: metrics.queues.watch_events_taken.clone(),
            sending: None,
        }
    }

    /// Records that a message is handed to the connection.
    pub(super) fn begin(&mut self, kind: MessageKind, now: Instant) {
        self.sending = Some((kind, now));
    }

    /// Records that the connection is ready for the next message.
    pub(super) fn polled(&mut self, now: Instant) {
        let Some((kind, since)) = self.sending.take() else { return };
        let took_s = now.duration_since(since).as_secs_f64();
        match kind {
            MessageKind::Events(count) => {
                self.events.observe(took_s);
                self.per_event.observe(took_s / count.max(1) as f64);
                self.taken.inc_by(count as u64);
            }
            MessageKind::Control => self.control.observe(took_s),
            MessageKind::Progress => self.progress.observe(took_s),
        }
    }

    /// Adds the collected timings to the member's metrics.
    pub(super) fn flush(&self) {
        self.events.flush();
        self.per_event.flush();
    }

    /// Accounts for events that will never be delivered, including those last handed to the connection.
    pub(super) fn dropped(&mut self, events: usize) {
        let sending = match self.sending.take() {
            Some((MessageKind::Events(count), _)) => count,
            _ => 0,
        };
        self.taken.inc_by((events + sending) as u64);
    }
}

impl MessageKind {
    pub(super) fn of(frame: &Frame) -> MessageKind {
        match &frame.reply().body {
            ReplyBody::Events(_) => MessageKind::Events(frame.event_count()),
            ReplyBody::Progress => MessageKind::Progress,
            _ => MessageKind::Control,
        }
    }
}
