//! Encodes the events of a watch reply with their previous values, part by part. It holds nothing per event,
//! because many watchers may be sending the same large revision.
//!
//! While memory is short, a part may end within an event, whose previous value is then read again for the
//! next one. Otherwise many slow watchers could each hold a large record, and starve the other watchers of
//! memory.

use bytes::Bytes;
use oxetcd_api::Event;
use oxetcd_mvcc::{Result, internal::PreviousReader};
use oxetcd_watch::{EventSet, Frame, Frames};
use std::sync::Arc;

/// A part of this size comes out of its connection's allowance, and so waits for no other client.
pub(super) const SMALL_PART_BYTES: usize = 48 << 10;
/// The size of a part while there is spare memory. Encoding a part takes twice its size.
const LARGE_PART_BYTES: usize = 1 << 20;
/// A part is freed in buffers of this size.
const BUFFER_BYTES: usize = 64 << 10;
/// An upper bound on the protobuf tags and length prefixes of one event, in bytes.
const FRAMING_BYTES: usize = 24;
/// Events that are measured between two pauses.
const MEASURED_EVENTS: usize = 512;

/// Produces the encoded field `events` of all messages of one reply.
pub(super) struct EventReader {
    events: EventSet,
    pub(super) previous: Arc<PreviousReader>,
    /// The first event that is not read yet.
    next: usize,
    /// The bytes of event `next` that earlier parts already contained.
    taken_len: usize,
    pub(super) remaining_len: usize,
    longest_len: usize,
}

/// The length of the previous record of `event`. As in etcd, a creation has no previous value, even if its
/// transaction has deleted the key before.
pub(super) fn previous_len(previous: &PreviousReader, event: &Event) -> Option<usize> {
    if event.created { None } else { previous.record_len(event) }
}

impl EventReader {
    /// Creates the reader. Also returns the frames that carry `events`, each with the encoded length of its
    /// events. Reads only the key index.
    pub(super) fn open(
        events: EventSet,
        mut frames: Frames,
        previous: Arc<PreviousReader>,
        pause: &dyn Fn(),
    ) -> (Self, Vec<(Frame, usize)>) {
        let mut count = 0;
        let mut longest_len = 0;
        let mut measure = |event: &Event| {
            count += 1;
            if count % MEASURED_EVENTS == 0 {
                pause();
            }
            let len = previous_len(&previous, event);
            longest_len = longest_len.max(event.kv.len() + len.unwrap_or(0));
            len
        };
        let frames: Vec<_> = std::iter::from_fn(|| frames.next_measured(&mut measure)).collect();
        let remaining_len = frames.iter().map(|(_, len)| len).sum();
        (EventReader { events, previous, next: 0, taken_len: 0, remaining_len, longest_len }, frames)
    }

    /// The size of a part that needs to split no event.
    pub(super) fn large_part_bytes(&self) -> usize {
        LARGE_PART_BYTES.max(FRAMING_BYTES + self.longest_len)
    }

    /// Reads and encodes the next events, up to `max_bytes`.
    pub(super) fn next_part(&mut self, max_bytes: usize, pause: &dyn Fn()) -> Result<Vec<Bytes>> {
        let mut events = Vec::new();
        let mut bytes = 0;
        for (event, _) in self.events.iter_from(self.next) {
            bytes += FRAMING_BYTES + event.kv.len() + previous_len(&self.previous, event).unwrap_or(0);
            if bytes > max_bytes && !events.is_empty() {
                break;
            }
            events.push(event);
        }
        let mut buffers = Vec::new();
        let mut open = Vec::new();
        for (at, (event, record)) in events.iter().zip(self.previous.read(&events, pause)?).enumerate() {
            Frame::encode_event(event, record.as_ref().filter(|_| !event.created), &mut open);
            // Splits an event that exceeds `max_bytes`. Such an event is always alone in its part.
            let start = std::mem::take(&mut self.taken_len);
            if open.len() - start > max_bytes {
                self.taken_len = start + max_bytes;
                open.truncate(self.taken_len);
            } else {
                self.next += 1;
            }
            open.drain(..start);
            if open.len() >= BUFFER_BYTES || at + 1 == events.len() {
                buffers.push(Bytes::from(std::mem::take(&mut open).into_boxed_slice()));
            }
        }
        let left = self
            .remaining_len
            .checked_sub(buffers.iter().map(Bytes::len).sum())
            .filter(|_| !events.is_empty());
        self.remaining_len =
            left.ok_or_else(|| oxetcd_mvcc::Error::Corrupt("pinned previous values have changed".into()))?;
        Ok(buffers)
    }
}
