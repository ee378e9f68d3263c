//! Splits outgoing DATA frames, so that each gRPC message begins a frame.
//!
//! grpc-go never puts two messages into one frame, and some clients rely on that: Erlang's eetcd decodes one
//! message from each frame. Handing each message to h2 by itself would cost several locks and a queue slot
//! per message, which is more than the rest of a watch event costs. So streams hand over many messages at
//! once, and the frames are split here, while they are copied for the socket. Flow control counts only
//! payloads, so h2's accounting stays correct.
//!
//! Response headers are compressed, so a gRPC response is recognized by the prefix of its first message.
//! Mistaking another body for one changes only the sizes of its frames.

use super::frame::{DATA, END_STREAM, HEAD_BYTES, HEADERS, Head, RST_STREAM};
use crate::messages::PREFIX_BYTES;
use std::collections::BTreeMap;

/// Follows the frames that one connection writes.
#[derive(Default)]
pub(crate) struct Splitter {
    /// The streams whose response has not ended.
    streams: BTreeMap<u32, Position>,
    /// The header of the current DATA frame. Its length counts the bytes that belong to no output frame yet.
    data: Option<Head>,
    /// The start of a frame header or of a message prefix, until the rest arrives.
    collected: Vec<u8>,
    /// The number of bytes that complete the current output frame.
    remaining: usize,
}

/// A position in the body of a response.
#[derive(Clone, Copy)]
enum Position {
    /// Before or within the prefix of a message. Flow control may end a frame there.
    Prefix { bytes: [u8; PREFIX_BYTES], known: usize },
    /// Within a message, of which this many bytes remain.
    Message(usize),
    /// The body is not followed, and its frames stay as they are.
    Unknown,
}

impl Splitter {
    /// Records the streams that the client has opened, and forgets those that it has reset.
    pub(crate) fn update_streams(&mut self, opened: &[u32], reset: &[u32]) {
        self.streams.extend(opened.iter().map(|stream| (*stream, Position::START)));
        for stream in reset {
            self.streams.remove(stream);
        }
    }

    /// Takes the next bytes that h2 writes, and appends the bytes for the socket to `out`.
    pub(crate) fn push(&mut self, mut input: &[u8], out: &mut Vec<u8>) {
        while !input.is_empty() {
            if self.remaining > 0 {
                self.remaining -= move_bytes(&mut input, self.remaining, out);
            } else if let Some(head) = self.data {
                self.begin_part(head, &mut input, out);
            } else {
                self.begin_frame(&mut input, out);
            }
        }
    }

    /// Reads a frame header. Only the header of a DATA frame with a payload is held back.
    fn begin_frame(&mut self, input: &mut &[u8], out: &mut Vec<u8>) {
        let Some(head) = self.read_head(input) else { return };
        if head.kind == DATA && head.length > 0 {
            self.data = Some(head);
        } else {
            self.write_head(head, out);
            self.remaining = head.length;
        }
    }

    /// Takes a frame header from `input`. If the header is incomplete, its start is collected.
    fn read_head(&mut self, input: &mut &[u8]) -> Option<Head> {
        if self.collected.is_empty()
            && let Some(head) = Head::parse(input)
        {
            *input = &input[HEAD_BYTES..];
            return Some(head);
        }
        move_bytes(input, HEAD_BYTES - self.collected.len(), &mut self.collected);
        let head = Head::parse(&self.collected)?;
        self.collected.clear();
        Some(head)
    }

    /// Begins an output frame, which ends with the current message or with the frame of `head`.
    fn begin_part(&mut self, mut head: Head, input: &mut &[u8], out: &mut Vec<u8>) {
        let mut unknown = Position::Unknown;
        let position = self.streams.get_mut(&head.stream).unwrap_or(&mut unknown);
        if self.collected.is_empty() && position.missing_prefix_bytes() == PREFIX_BYTES {
            head.length -= write_whole_messages(head, input, out);
            self.data = Some(head);
        }
        let missing = position.missing_prefix_bytes().min(head.length).saturating_sub(self.collected.len());
        if move_bytes(input, missing, &mut self.collected) < missing {
            return;
        }
        position.read_prefix(&self.collected);
        self.remaining = position.skip_message(head.length - self.collected.len());
        let length = self.collected.len() + self.remaining;
        self.data = (length < head.length).then(|| Head { length: head.length - length, ..head });
        let flags = if self.data.is_some() { 0 } else { head.flags };
        self.write_head(Head { length, flags, ..head }, out);
        out.append(&mut self.collected);
    }

    /// Writes a frame header, and forgets the stream if that frame ends it.
    fn write_head(&mut self, head: Head, out: &mut Vec<u8>) {
        head.write(out);
        if head.kind == RST_STREAM || (matches!(head.kind, DATA | HEADERS) && head.flags & END_STREAM != 0) {
            self.streams.remove(&head.stream);
        }
    }
}

impl Position {
    const START: Position = Position::Prefix { bytes: [0; PREFIX_BYTES], known: 0 };

    fn missing_prefix_bytes(self) -> usize {
        match self {
            Position::Prefix { known, .. } => PREFIX_BYTES - known,
            _ => 0,
        }
    }

    /// Advances over `part`, which has at most the missing bytes of the prefix.
    fn read_prefix(&mut self, part: &[u8]) {
        let Position::Prefix { bytes, known } = self else { return };
        bytes[*known..][..part.len()].copy_from_slice(part);
        *known += part.len();
        if *known == PREFIX_BYTES {
            *self = message_length(bytes).map_or(Position::Unknown, Position::Message);
        }
    }

    /// Advances by `max_bytes`, but not beyond the end of the message. Returns the number of bytes.
    fn skip_message(&mut self, max_bytes: usize) -> usize {
        let Position::Message(left) = *self else { return max_bytes };
        *self = if left > max_bytes { Position::Message(left - max_bytes) } else { Position::START };
        left.min(max_bytes)
    }
}

/// The fast path: writes a frame for each message at the start of `input` that is whole, and is not the last
/// in the frame of `head`. Returns the number of bytes taken.
fn write_whole_messages(head: Head, input: &mut &[u8], out: &mut Vec<u8>) -> usize {
    let mut taken = 0;
    while let Some(length) = message_length(input).map(|length| length.saturating_add(PREFIX_BYTES))
        && length < (head.length - taken).min(input.len())
    {
        Head { length, flags: 0, ..head }.write(out);
        taken += move_bytes(input, length, out);
    }
    taken
}

/// The length in the prefix at the start of `bytes`, if that can be the prefix of a message.
fn message_length(bytes: &[u8]) -> Option<usize> {
    let [flag, length @ ..] = *bytes.first_chunk::<PREFIX_BYTES>()?;
    let length = u32::from_be_bytes(length) as usize;
    // No stream of etcd has empty messages, and a body of zeros must not become a flood of tiny frames.
    (flag == 0 && length > 0).then_some(length)
}

/// Moves up to `max_bytes` from the start of `input` to `out`, and returns their number.
fn move_bytes(input: &mut &[u8], max_bytes: usize, out: &mut Vec<u8>) -> usize {
    let (moved, rest) = input.split_at(max_bytes.min(input.len()));
    out.extend_from_slice(moved);
    *input = rest;
    moved.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_testkit::http2::{cancel, frame};

    /// The output for `input` on the streams 1 and 3, which must all end. It must not depend on the size of
    /// the writes.
    fn check(input: &[Vec<u8>], expected: &[Vec<u8>]) {
        let input = input.concat();
        for write_bytes in 1..=input.len() {
            let mut splitter = Splitter::default();
            let mut out = Vec::new();
            splitter.update_streams(&[1, 3, 5], &[5]);
            for bytes in input.chunks(write_bytes) {
                splitter.push(bytes, &mut out);
            }
            assert_eq!(out, expected.concat(), "writes of {write_bytes} bytes");
            assert!(splitter.streams.is_empty());
        }
    }

    #[test]
    fn frames_end_with_their_message_wherever_flow_control_cuts_the_body() {
        let body = b"\0\0\0\0\x03abc\0\0\0\0\x01d\0\0\0\0\x02ef";
        let frames = |ends: &[usize]| {
            let mut frames = Vec::new();
            for (start, &end) in std::iter::once(&0).chain(ends).zip(ends) {
                frames.push(frame(DATA, u8::from(end == body.len()), 1, &body[*start..end]));
            }
            [frames, vec![cancel(3)]].concat()
        };
        for cut in 1..body.len() {
            let ends = Vec::from_iter(std::collections::BTreeSet::from([8, 14, cut, body.len()]));
            check(&frames(&[cut, body.len()]), &frames(&ends));
        }
    }

    #[test]
    fn other_bodies_and_cancelled_streams_are_unchanged() {
        let messages = b"\0\0\0\0\x01a\0\0\0\0\x01b";
        let frames = [
            frame(DATA, 0, 1, b"{\"key\":"),
            frame(DATA, 0, 3, &[0; 20]),
            frame(DATA, 0, 1, messages),
            frame(DATA, 0, 5, messages),
            frame(DATA, END_STREAM, 1, b""),
            frame(HEADERS, END_STREAM, 3, b"\xbe"),
        ];
        check(&frames, &frames);
    }
}
