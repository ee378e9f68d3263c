//! Saves the write that would acknowledge a bandwidth probe.
//!
//! A grpc-go client answers received data with a ping, and sizes its windows by how much arrives until the
//! acknowledgement. On a connection with many small calls, those acknowledgements are half of all writes, and
//! the windows are large enough anyway. There one waits for the next write. Other pings, and probes during
//! large transfers, are acknowledged at once.

use crate::limits::server::{PROBE_DELAY, PROBE_MAX_BYTES, PROBE_MIN_FRAMES};
use std::{io::IoSlice, pin::Pin, task::Context};
use tokio::time::{Instant, Sleep, sleep_until};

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
