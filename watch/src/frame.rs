//! Replies as bytes: `WatchResponse` messages, written straight from the events' own encoding.
//!
//! A reply is one message, unless it is too large and its watcher allows fragments. It is then split between
//! events, and all messages but the last have `fragment` set. A [`Frame`] is one such message, whose length
//! is known before it is written, as a gRPC codec requires.
//!
//! The hub bounds a reply by its events alone, and their previous values may be far larger. A reply with
//! previous values is therefore also split between revisions, into complete responses. The header of each
//! names only the revisions that it completes. Go's client keeps the header of a response's first fragment, so
//! that fragment must know where the response ends: with previous values, it ends with the split revision.

use crate::{EventSet, ReplyBody, WatchReply};
use bytes::{BufMut, Bytes};
use oxetcd_api::{Event, EventKind};
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use std::ops::Range;

/// A response with previous values ends at the revision that reaches this size.
const RESPONSE_BYTES: usize = 1 << 20;
/// A [`FrameWriter`] does not copy records of this size or more.
const UNCOPIED_BYTES: usize = 16 << 10;

/// Field numbers of `WatchResponse`.
mod response {
    pub(super) const HEADER: u32 = 1;
    pub(super) const WATCH_ID: u32 = 2;
    pub(super) const CREATED: u32 = 3;
    pub(super) const CANCELED: u32 = 4;
    pub(super) const COMPACT_REVISION: u32 = 5;
    pub(super) const CANCEL_REASON: u32 = 6;
    pub(super) const FRAGMENT: u32 = 7;
    pub(super) const EVENTS: u32 = 11;
}

/// Field numbers of `mvccpb.Event`.
mod event {
    pub(super) const TYPE: u32 = 1;
    pub(super) const KV: u32 = 2;
    pub(super) const PREV_KV: u32 = 3;
    pub(super) const TYPE_DELETE: u64 = 1;
}

/// Field numbers of `ResponseHeader`.
mod header {
    pub(super) const CLUSTER_ID: u32 = 1;
    pub(super) const MEMBER_ID: u32 = 2;
    pub(super) const REVISION: u32 = 3;
    pub(super) const RAFT_TERM: u32 = 4;
}

/// The fields that the server adds to each reply's header; the revision is the reply's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// Id of the responding member.
    pub member_id: u64,
    /// The member's raft term.
    pub raft_term: u64,
}

/// One `WatchResponse` message, ready to be written.
#[derive(Clone, Debug)]
pub struct Frame {
    header: Header,
    reply: WatchReply,
    /// The part of the reply's events that goes into this message.
    part: Range<usize>,
    /// Whether more fragments of the same response follow.
    more: bool,
}

/// The messages of one reply, in order; see [`WatchReply::into_frames`].
#[derive(Clone, Debug)]
pub struct Frames {
    header: Header,
    reply: Option<WatchReply>,
    next_event: usize,
    limit_bytes: usize,
}

impl WatchReply {
    /// The messages that carry this reply: one, or several of less than `limit_bytes` each (where a single
    /// event is not bigger) if the watcher asked for fragments. etcd's limit is the request size limit plus
    /// 512 KiB. [Read previous values](WatchReply::into_parts) first; with those, a message also ends between
    /// revisions at about 1 MiB.
    pub fn into_frames(self, header: Header, limit_bytes: usize) -> Frames {
        Frames { header, reply: Some(self), next_event: 0, limit_bytes }
    }
}

impl Frames {
    /// Returns the next message and the encoded length of its events, for a caller that reads previous values
    /// later. `previous_len` gives the length of each event's previous value. Write the message with
    /// [`Frame::encode_fields`], and then [`Frame::encode_event`] for each event.
    #[doc(hidden)]
    pub fn next_measured(
        &mut self,
        mut previous_len: impl FnMut(&Event) -> Option<usize>,
    ) -> Option<(Frame, usize)> {
        self.cut(|events, at| {
            let event = events.get(at).0;
            bytes_len(response::EVENTS, event_len(event, previous_len(event)))
        })
    }

    /// Takes the next message, and sums up `field_len` for its events.
    fn cut(&mut self, mut field_len: impl FnMut(&EventSet, usize) -> usize) -> Option<(Frame, usize)> {
        let mut frame = self.take_rest()?;
        let Some(events) = frame.reply.events() else { return Some((frame, 0)) };
        let [whole_bytes, fragment_bytes] =
            [false, true].map(|more| fixed_len(&frame.header, &frame.reply, more));
        let from = frame.part.start;
        let is_last_revision = events.continues_revision(from);
        let mut size_bytes = field_len(events, from);
        for at in from + 1..events.len() {
            let grown_bytes = size_bytes + field_len(events, at);
            let is_whole = from == 0 && at + 1 == events.len() && !events.is_continued;
            let fixed_bytes = if is_whole { whole_bytes } else { fragment_bytes };
            let is_full = events.fragment && fixed_bytes + grown_bytes >= self.limit_bytes;
            let ends_response = events.previous
                && (is_full || is_last_revision || grown_bytes > RESPONSE_BYTES)
                && !events.continues_revision(at);
            if ends_response || is_full {
                frame.part.end = at;
                frame.more = !ends_response;
                self.next_event = at;
                self.reply = Some(frame.reply.clone());
                if events.previous {
                    frame.reply.revision = frame.reply.revision_through(at - 1);
                }
                break;
            }
            size_bytes = grown_bytes;
        }
        Some((frame, size_bytes))
    }

    fn take_rest(&mut self) -> Option<Frame> {
        let reply = self.reply.take()?;
        let part = self.next_event..reply.event_count();
        let more = reply.is_fragment();
        Some(Frame { header: self.header, reply, part, more })
    }
}

impl Iterator for Frames {
    type Item = Frame;

    fn next(&mut self) -> Option<Frame> {
        match self.reply.as_ref()?.events() {
            Some(events) if events.len() > 1 && (events.fragment || events.previous) => {
                Some(self.cut(event_field_len)?.0)
            }
            _ => self.take_rest(),
        }
    }
}

impl Frame {
    /// The reply that this message belongs to.
    pub fn reply(&self) -> &WatchReply {
        &self.reply
    }

    /// Number of events in this message.
    pub fn event_count(&self) -> usize {
        self.part.len()
    }

    /// Exact length of the message in bytes.
    pub fn encoded_len(&self) -> usize {
        let events = self.reply.events();
        let events_len: usize =
            events.map_or(0, |events| self.part.clone().map(|at| event_field_len(events, at)).sum());
        fixed_len(&self.header, &self.reply, self.more) + events_len
    }

    /// Writes the message. `out` must have capacity for [`Frame::encoded_len`] bytes.
    ///
    /// # Panics
    /// When a fixed-size `out` is too small.
    pub fn encode(&self, out: &mut impl BufMut) {
        for step in 0..=2 * self.event_count() {
            if let Some(record) = self.encode_step(step, out) {
                out.put_slice(record);
            }
        }
    }

    /// A writer whose pieces add up to what [`Frame::encode`] writes.
    pub fn into_writer(self) -> FrameWriter {
        FrameWriter { frame: self, step: 0 }
    }

    /// Writes the framing of one step of a [`FrameWriter`]. Returns the record that must follow it,
    /// if any, without copying that record.
    fn encode_step(&self, step: usize, out: &mut impl BufMut) -> Option<&Bytes> {
        let Some(step) = step.checked_sub(1) else {
            self.encode_fields(out);
            return None;
        };
        let (event, previous) = self.reply.events()?.get(self.part.start + step / 2);
        if step % 2 == 1 {
            return previous.inspect(|record| put_length(event::PREV_KV, record.len(), out));
        }
        begin_event(event, previous, out);
        Some(&event.kv)
    }

    /// Writes one element of the field `events`.
    #[doc(hidden)]
    pub fn encode_event(event: &Event, previous: Option<&Bytes>, out: &mut impl BufMut) {
        begin_event(event, previous, out);
        out.put_slice(&event.kv);
        if let Some(record) = previous {
            put_length(event::PREV_KV, record.len(), out);
            out.put_slice(record);
        }
    }

    /// Writes the fields that precede the events.
    #[doc(hidden)]
    pub fn encode_fields(&self, out: &mut impl BufMut) {
        let fields = Fields::of(&self.reply);
        let head = header_fields(&self.header, &self.reply);
        put_length(response::HEADER, header_len(&head), out);
        for (tag, value) in head {
            put_number(tag, value, out);
        }
        put_number(response::WATCH_ID, self.reply.watch_id as u64, out);
        put_number(response::CREATED, fields.created.into(), out);
        put_number(response::CANCELED, fields.canceled.into(), out);
        put_number(response::COMPACT_REVISION, fields.compact_revision as u64, out);
        if !fields.reason.is_empty() {
            put_length(response::CANCEL_REASON, fields.reason.len(), out);
            out.put_slice(fields.reason.as_bytes());
        }
        put_number(response::FRAGMENT, self.more.into(), out);
    }
}

/// Writes a [`Frame`] in pieces, so that a large message is never copied whole for each of its watchers.
#[derive(Debug)]
pub struct FrameWriter {
    frame: Frame,
    /// 0 for the fields before the events, and then two steps per event: its record, and its previous record.
    step: usize,
}

impl FrameWriter {
    /// Whether the whole message was written.
    pub fn is_done(&self) -> bool {
        self.step > 2 * self.frame.event_count()
    }

    /// Appends the next piece to `out`, which must be growable. A large record is returned instead of being
    /// copied: it follows what was appended.
    pub fn write_next(&mut self, out: &mut impl BufMut) -> Option<Bytes> {
        if self.is_done() {
            return None;
        }
        self.step += 1;
        let record = self.frame.encode_step(self.step - 1, out)?;
        if record.len() >= UNCOPIED_BYTES {
            return Some(record.clone());
        }
        out.put_slice(record);
        None
    }
}

/// The fields of a reply other than its events.
struct Fields<'a> {
    created: bool,
    canceled: bool,
    compact_revision: i64,
    reason: &'a str,
}

impl<'a> Fields<'a> {
    fn of(reply: &'a WatchReply) -> Self {
        let (created, canceled, compact_revision, reason) = match &reply.body {
            ReplyBody::Created => (true, false, 0, ""),
            ReplyBody::Refused(reason) => (true, true, 0, reason.as_ref()),
            ReplyBody::Canceled => (false, true, 0, ""),
            ReplyBody::Ended(reason) => (false, true, 0, reason.as_ref()),
            ReplyBody::Compacted(revision) => (false, true, *revision, ""),
            ReplyBody::Progress | ReplyBody::Events(_) => (false, false, 0, ""),
        };
        Fields { created, canceled, compact_revision, reason }
    }
}

fn header_fields(header: &Header, reply: &WatchReply) -> [(u32, u64); 4] {
    [
        (header::CLUSTER_ID, header.cluster_id),
        (header::MEMBER_ID, header.member_id),
        (header::REVISION, reply.revision as u64),
        (header::RAFT_TERM, header.raft_term),
    ]
}

fn header_len(fields: &[(u32, u64); 4]) -> usize {
    fields.iter().map(|(tag, value)| number_len(*tag, *value)).sum()
}

/// Length of a message without its events.
fn fixed_len(header: &Header, reply: &WatchReply, more: bool) -> usize {
    let fields = Fields::of(reply);
    let reason =
        if fields.reason.is_empty() { 0 } else { bytes_len(response::CANCEL_REASON, fields.reason.len()) };
    bytes_len(response::HEADER, header_len(&header_fields(header, reply)))
        + number_len(response::WATCH_ID, reply.watch_id as u64)
        + number_len(response::CREATED, fields.created.into())
        + number_len(response::CANCELED, fields.canceled.into())
        + number_len(response::COMPACT_REVISION, fields.compact_revision as u64)
        + reason
        + number_len(response::FRAGMENT, more.into())
}

/// Writes an event up to its record.
fn begin_event(event: &Event, previous: Option<&Bytes>, out: &mut impl BufMut) {
    put_length(response::EVENTS, event_len(event, previous.map(Bytes::len)), out);
    if event.kind == EventKind::Delete {
        put_number(event::TYPE, event::TYPE_DELETE, out);
    }
    put_length(event::KV, event.kv.len(), out);
}

/// Length of the inner bytes of an `mvccpb.Event`.
fn event_len(event: &Event, previous_len: Option<usize>) -> usize {
    let kind = if event.kind == EventKind::Delete { number_len(event::TYPE, event::TYPE_DELETE) } else { 0 };
    kind + bytes_len(event::KV, event.kv.len()) + previous_len.map_or(0, |len| bytes_len(event::PREV_KV, len))
}

fn event_field_len(events: &EventSet, at: usize) -> usize {
    let (event, previous) = events.get(at);
    bytes_len(response::EVENTS, event_len(event, previous.map(Bytes::len)))
}

/// Writes a number field; zero is omitted, as in proto3.
fn put_number(tag: u32, value: u64, out: &mut impl BufMut) {
    if value != 0 {
        encode_key(tag, WireType::Varint, out);
        encode_varint(value, out);
    }
}

fn number_len(tag: u32, value: u64) -> usize {
    if value == 0 { 0 } else { key_len(tag) + encoded_len_varint(value) }
}

/// Writes the tag and the length of a length-delimited field.
fn put_length(tag: u32, len: usize, out: &mut impl BufMut) {
    encode_key(tag, WireType::LengthDelimited, out);
    encode_varint(len as u64, out);
}

fn bytes_len(tag: u32, len: usize) -> usize {
    key_len(tag) + encoded_len_varint(len as u64) + len
}
