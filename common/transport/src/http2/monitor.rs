//! Finds the errors that h2 sends by itself. It reports neither stream errors nor the cause of a connection
//! error to its caller.
//!
//! h2 answers oversized headers with status 431, and resets the stream only if a body is to follow. Without
//! one the response is recognised by having no field but `:status`: all of ours also have `date` or
//! `content-type`.

use super::{
    authority::has_one_field,
    frame::{END_HEADERS, END_STREAM, GOAWAY, HEAD_BYTES, HEADERS, Head, RST_STREAM},
};
use crate::limits::server::PENDING_RESETS;
use h2::Reason;
use std::{collections::BTreeSet, fmt};

/// Enough for a GOAWAY with any debug data of h2.
const MAX_PAYLOAD_BYTES: usize = 128;

/// Follows the frames that one connection writes.
#[derive(Default)]
pub(crate) struct Monitor {
    /// The start of the current frame.
    start: Vec<u8>,
    /// The bytes of the current frame that are left to skip.
    remaining: usize,
    /// The streams of requests without a body that have no response yet.
    bodiless: BTreeSet<u32>,
}

/// A frame that reports a client error.
pub(crate) enum SentError {
    OversizedHeaders { id: u32 },
    Stream { id: u32, reason: Reason },
    Connection { reason: Reason, debug_data: String },
}

impl Monitor {
    /// Records requests without a body. Cancelled ones get no response, so only the newest are kept.
    pub(crate) fn expect(&mut self, bodiless: &[u32]) {
        self.bodiless.extend(bodiless);
        while self.bodiless.len() > PENDING_RESETS {
            self.bodiless.pop_first();
        }
    }

    /// Takes the next bytes that were written. Returns the number of frames that began in them.
    pub(crate) fn push(&mut self, mut bytes: &[u8], mut report: impl FnMut(SentError)) -> usize {
        let mut frames = 0;
        loop {
            let skipped = self.remaining.min(bytes.len());
            self.remaining -= skipped;
            bytes = &bytes[skipped..];
            let head = Head::parse(&self.start);
            let suspect = head.filter(may_be_error);
            let payload_bytes = suspect.map_or(0, |head| head.length.min(MAX_PAYLOAD_BYTES));
            let missing = HEAD_BYTES + payload_bytes - self.start.len();
            match head {
                Some(head) if missing == 0 => {
                    // Trailers, too, may have only one field.
                    let is_first = self.bodiless.remove(&head.stream);
                    if suspect.is_some()
                        && (head.kind != HEADERS || is_first)
                        && let Some(error) = SentError::parse(head, &self.start[HEAD_BYTES..])
                    {
                        report(error);
                    }
                    self.remaining = head.length - payload_bytes;
                    self.start.clear();
                    frames += 1;
                }
                _ if bytes.is_empty() => return frames,
                _ => {
                    let (taken, rest) = bytes.split_at(missing.min(bytes.len()));
                    self.start.extend_from_slice(taken);
                    bytes = rest;
                }
            }
        }
    }
}

fn may_be_error(head: &Head) -> bool {
    match head.kind {
        HEADERS => head.flags == END_STREAM | END_HEADERS && head.length <= MAX_PAYLOAD_BYTES,
        kind => matches!(kind, RST_STREAM | GOAWAY),
    }
}

impl SentError {
    fn parse(head: Head, payload: &[u8]) -> Option<SentError> {
        if head.kind == HEADERS {
            return has_one_field(payload).then_some(SentError::OversizedHeaders { id: head.stream });
        }
        let (code, debug_data) =
            payload.get(if head.kind == GOAWAY { 4 } else { 0 }..)?.split_first_chunk()?;
        match (head.kind, Reason::from(u32::from_be_bytes(*code))) {
            // Not client errors: a call ended early or failed in its handler, or frames were in flight when
            // it was reset.
            (_, Reason::NO_ERROR)
            | (RST_STREAM, Reason::CANCEL | Reason::INTERNAL_ERROR | Reason::STREAM_CLOSED) => None,
            (RST_STREAM, reason) => Some(SentError::Stream { id: head.stream, reason }),
            (_, reason) => {
                Some(SentError::Connection { reason, debug_data: String::from_utf8_lossy(debug_data).into() })
            }
        }
    }
}

impl fmt::Display for SentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SentError::OversizedHeaders { id } => write!(f, "status 431 on stream {id}: oversized headers"),
            SentError::Stream { id, reason: Reason::REFUSED_STREAM } => {
                write!(f, "REFUSED_STREAM on stream {id}: more streams than --max-concurrent-streams")
            }
            SentError::Stream { id, reason: Reason::PROTOCOL_ERROR } => {
                write!(f, "PROTOCOL_ERROR on stream {id}: malformed request or oversized headers")
            }
            SentError::Stream { id, reason } => write!(f, "{reason:?} on stream {id}: {reason}"),
            SentError::Connection { reason, debug_data } if debug_data.is_empty() => {
                write!(f, "{reason:?}: {reason}")
            }
            SentError::Connection { reason, debug_data } => write!(f, "{reason:?}: {debug_data}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_testkit::http2::frame;

    #[test]
    fn only_a_bare_status_as_first_response_means_oversized_headers() {
        let whole = |stream, block: &[u8]| frame(HEADERS, END_HEADERS | END_STREAM, stream, block);
        let output = [
            whole(1, b"\x48\x03431"),
            // With a second field; trailers; a request with a body, which is also reset.
            whole(3, b"\x88\xbf"),
            frame(HEADERS, END_HEADERS, 5, b"\x88\xbf"),
            whole(5, b"\xc0"),
            whole(7, b"\xbe"),
            // From the dynamic table, behind a size update.
            whole(9, b"\x3f\x7f\xbe"),
        ]
        .concat();
        for size in [1, 10, output.len()] {
            let mut monitor = Monitor::default();
            let mut errors = Vec::new();
            monitor.expect(&[1, 3, 5, 9]);
            for bytes in output.chunks(size) {
                monitor.push(bytes, |error| errors.push(error.to_string()));
            }
            assert_eq!(errors, [1, 9].map(|id| format!("status 431 on stream {id}: oversized headers")));
        }
    }
}
