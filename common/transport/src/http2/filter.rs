//! Adapts what a client sends to what h2 accepts.
//!
//! * An invalid `:authority` is replaced.
//! * Small DATA frames that arrive together are merged, and empty ones dropped: h2 limits the number of both.
//! * A header block in many small CONTINUATION frames is put into few large ones, for the same reason.
//! * The connection preface is passed on in one piece. hyper-util first reads every connection as HTTP/1, and
//!   changes to HTTP/2 only if its parser fails on the whole preface. It answers a part of it with an error.
//!
//! Other payloads are skipped by their length, and input that needs no change is not copied. HTTP/1 passes
//! untouched.

use super::{
    authority::Rewriter,
    frame::{CONTINUATION, DATA, END_HEADERS, END_STREAM, HEAD_BYTES, HEADERS, Head, RST_STREAM},
};
use crate::limits::server::{FRAME_BYTES, HEADER_LIST_BYTES, SMALL_FRAME_BYTES};
use std::mem::take;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// h2 closes the connection for a block of 1.25 times the limit, so collecting more would be useless.
const MAX_BLOCK_BYTES: usize = HEADER_LIST_BYTES as usize / 2 * 3;

/// The filter of one connection's input. It holds at most one frame and one header block.
#[derive(Default)]
pub struct Filter {
    /// Set once the preface has passed.
    is_http2: bool,
    /// Set for HTTP/1, and after a connection error that h2 is about to find.
    is_transparent: bool,
    /// The bytes of the current frame that are still to pass.
    remaining: usize,
    /// An incomplete preface, frame header, or frame of a header block.
    held: Vec<u8>,
    /// A header block that awaits CONTINUATION frames, and the header of its first frame.
    block: Option<(Head, Vec<u8>)>,
    rewriter: Rewriter,
    frames: usize,
    /// The highest stream that was opened.
    last_stream: u32,
    /// The requests without a body that the last input opened.
    bodiless: Vec<u32>,
    /// The streams that the last input opened.
    opened: Vec<u32>,
    /// The streams that the last input reset.
    reset: Vec<u32>,
}

/// A prefix of the input, followed by bytes in a buffer.
struct Output<'a> {
    prefix_bytes: usize,
    is_diverted: bool,
    buffer: &'a mut Vec<u8>,
}

impl Output<'_> {
    /// Passes the next bytes of the input on, and returns their number.
    fn pass(&mut self, bytes: &[u8]) -> usize {
        match self.is_diverted {
            true => self.buffer.extend_from_slice(bytes),
            false => self.prefix_bytes += bytes.len(),
        }
        bytes.len()
    }

    /// Ends the prefix. Must be called whenever input is consumed without being passed on.
    fn divert(&mut self) -> &mut Vec<u8> {
        self.is_diverted = true;
        self.buffer
    }
}

impl Filter {
    /// Processes input from the socket. Returns how many of its bytes pass unchanged to h2, followed by what
    /// was appended to `buffer`.
    pub fn push(&mut self, input: &[u8], buffer: &mut Vec<u8>) -> usize {
        self.bodiless.clear();
        self.opened.clear();
        self.reset.clear();
        let mut joined = take(&mut self.held);
        let mut out = Output { prefix_bytes: 0, is_diverted: !joined.is_empty(), buffer };
        let mut rest = input;
        if out.is_diverted {
            joined.extend_from_slice(input);
            rest = &joined;
        }
        while !rest.is_empty()
            && let Some(consumed) = self.step(rest, &mut out)
        {
            rest = &rest[consumed..];
        }
        // A frame that arrives in small reads is not copied repeatedly.
        self.held = if std::ptr::eq(rest, &joined[..]) { joined } else { rest.to_vec() };
        out.prefix_bytes
    }

    pub(crate) fn is_http2(&self) -> bool {
        self.is_http2
    }

    /// The number of frames passed on since the last call.
    pub(crate) fn take_frame_count(&mut self) -> usize {
        take(&mut self.frames)
    }

    /// The streams of the requests without a body in the last input.
    pub(crate) fn bodiless_requests(&self) -> &[u32] {
        &self.bodiless
    }

    /// The streams that the last input opened.
    pub(crate) fn opened_streams(&self) -> &[u32] {
        &self.opened
    }

    /// The streams that the last input reset.
    pub(crate) fn reset_streams(&self) -> &[u32] {
        &self.reset
    }

    /// Returns the number of bytes consumed; `None` if it needs more.
    fn step(&mut self, input: &[u8], out: &mut Output<'_>) -> Option<usize> {
        if self.is_transparent {
            Some(out.pass(input))
        } else if self.remaining > 0 {
            let passed = out.pass(&input[..self.remaining.min(input.len())]);
            self.remaining -= passed;
            Some(passed)
        } else if self.is_http2 {
            self.frame(input, out)
        } else {
            self.first_bytes(input, out)
        }
    }

    /// Decides between HTTP/1 and HTTP/2, as hyper does after us.
    fn first_bytes(&mut self, input: &[u8], out: &mut Output<'_>) -> Option<usize> {
        if input.starts_with(PREFACE) {
            self.is_http2 = true;
            return Some(out.pass(PREFACE));
        }
        if PREFACE.starts_with(input) {
            return None;
        }
        // hyper also accepts a preface after empty lines, and that connection needs this filter too.
        if matches!(input, [b'\r' | b'\n', ..]) {
            return Some(out.pass(&input[..1]));
        }
        self.is_transparent = true;
        Some(0)
    }

    fn frame(&mut self, input: &[u8], out: &mut Output<'_>) -> Option<usize> {
        let head = Head::parse(input)?;
        let is_expected = self.block.as_ref().is_none_or(|(first, block)| {
            head.kind == CONTINUATION && head.stream == first.stream && block.len() < MAX_BLOCK_BYTES
        });
        if !is_expected || head.length > FRAME_BYTES {
            if let Some((first, block)) = self.block.take() {
                write_block(first, &block, 0, out.divert());
            }
            self.is_transparent = true;
            return Some(0);
        }
        if head.kind == HEADERS || self.block.is_some() {
            let frame = input.get(..HEAD_BYTES + head.length)?;
            self.header_frame(head, frame, out);
            return Some(frame.len());
        }
        // A single frame is left alone unless it is empty.
        if small_data(input).nth(usize::from(head.length > 0)).is_some() {
            return Some(self.merge_data(input, out.divert()));
        }
        self.reset.extend((head.kind == RST_STREAM).then_some(head.stream));
        self.frames += 1;
        self.remaining = HEAD_BYTES + head.length;
        Some(0)
    }

    fn header_frame(&mut self, head: Head, frame: &[u8], out: &mut Output<'_>) {
        let payload = &frame[HEAD_BYTES..];
        let is_last = head.flags & END_HEADERS != 0;
        self.frames += usize::from(is_last);
        if head.stream > self.last_stream {
            self.last_stream = head.stream;
            self.opened.push(head.stream);
            self.bodiless.extend((head.flags & END_STREAM != 0).then_some(head.stream));
        }
        let (first, block) = match (self.block.take(), head.fragment(payload)) {
            (Some((first, mut block)), _) => {
                block.extend_from_slice(payload);
                (first, block)
            }
            (None, Some(fragment)) if !is_last => (head, fragment.to_vec()),
            (None, fragment) => {
                match fragment.and_then(|block| self.rewriter.rewrite(block)) {
                    Some(block) => write_block(head, &block, END_HEADERS, out.divert()),
                    None => _ = out.pass(frame),
                }
                return;
            }
        };
        let buffer = out.divert();
        if is_last {
            write_block(first, &self.rewriter.rewrite(&block).unwrap_or(block), END_HEADERS, buffer);
        } else {
            self.block = Some((first, block));
        }
    }

    /// Merges the small DATA frames at the start of `input`, by stream. Returns the number of bytes consumed.
    fn merge_data(&mut self, input: &[u8], buffer: &mut Vec<u8>) -> usize {
        let mut frames: Vec<_> = small_data(input).collect();
        // Stable, so each stream keeps its order.
        frames.sort_by_key(|(stream, _)| *stream);
        let mut data = Vec::new();
        for group in frames.chunk_by(|one, next| one.0 == next.0) {
            data.clear();
            for (_, payload) in group {
                data.extend_from_slice(payload);
            }
            for chunk in data.chunks(FRAME_BYTES) {
                Head { length: chunk.len(), kind: DATA, flags: 0, stream: group[0].0 }.write(buffer);
                buffer.extend_from_slice(chunk);
                self.frames += 1;
            }
        }
        frames.iter().map(|(_, payload)| HEAD_BYTES + payload.len()).sum()
    }
}

/// Stream and payload of the complete, small DATA frames without flags at the start of `input`.
fn small_data(mut input: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        let head = Head::parse(input)?;
        if head.kind != DATA || head.flags != 0 || head.stream == 0 || head.length >= SMALL_FRAME_BYTES {
            return None;
        }
        Some((head.stream, &input.split_off(..HEAD_BYTES + head.length)?[HEAD_BYTES..]))
    })
}

/// Writes a header block in as few frames as possible, the last with `last_flags`. h2 has no use for the
/// priority.
fn write_block(first: Head, mut block: &[u8], last_flags: u8, buffer: &mut Vec<u8>) {
    let mut head = Head { flags: first.flags & END_STREAM, ..first };
    while block.len() > FRAME_BYTES {
        Head { length: FRAME_BYTES, ..head }.write(buffer);
        buffer.extend_from_slice(&block[..FRAME_BYTES]);
        block = &block[FRAME_BYTES..];
        head = Head { kind: CONTINUATION, flags: 0, ..head };
    }
    Head { length: block.len(), flags: head.flags | last_flags, ..head }.write(buffer);
    buffer.extend_from_slice(block);
}
