//! Reads a request body: one JSON value, or a stream of them.

use crate::json;
use bytes::{Bytes, BytesMut};
use futures::Stream;
use http_body::Frame;
use http_body_util::BodyExt;
use oxetcd_transport::server::{Account, BodyError, Charge, message_too_large, read_body};
use prost_reflect::MessageDescriptor;
use tonic::{Code, Status, body::Body};

/// The copies of a request that exist at once: its JSON, the encoded and the decoded message, and the log entry.
const COPIES: usize = 4;

/// Buffers the whole body, when `account` has the memory for it.
///
/// # Errors
/// When it is longer than `limit_bytes` or cannot be read, or too many requests wait.
pub(super) async fn collect(
    body: Body,
    limit_bytes: usize,
    account: Option<&Account>,
) -> Result<(Bytes, Option<Charge>), Status> {
    read_body(body, limit_bytes, COPIES, account).await.map_err(|error| match error {
        BodyError::TooLarge(length) => message_too_large(length, limit_bytes),
        BodyError::Exhausted(error) => error.into(),
        error => Status::invalid_argument(error.to_string()),
    })
}

/// Converts a stream of JSON values to gRPC frames. It ends with the body or at invalid JSON, which
/// half-closes the call: responses continue. A body that breaks off, or a value that is too long, fails the call.
///
/// Until an HTTP/1 request has ended, only its reader notices that the client has gone. With `reads_to_end`,
/// for a call that outlasts its requests, whatever follows invalid JSON is therefore read and discarded.
pub(super) fn stream(
    body: Body,
    descriptor: MessageDescriptor,
    limit_bytes: usize,
    reads_to_end: bool,
) -> impl Stream<Item = Result<Frame<Bytes>, Status>> + Send {
    let values = Values { body, pending: BytesMut::new(), scan: Scan::default(), limit_bytes };
    futures::stream::try_unfold((values, descriptor), move |(mut values, descriptor)| async move {
        if let Some(text) = values.next().await?
            && let Ok(message) = json::to_grpc(descriptor.clone(), text).await
        {
            return Ok(Some((Frame::data(message), (values, descriptor))));
        }
        values.pending = BytesMut::new();
        while reads_to_end && values.read().await?.is_some() {}
        Ok(None)
    })
}

/// Splits a body into JSON objects.
struct Values {
    body: Body,
    pending: BytesMut,
    scan: Scan,
    limit_bytes: usize,
}

impl Values {
    /// The next piece of the body; `None` from its end on.
    async fn read(&mut self) -> Result<Option<Bytes>, Status> {
        match self.body.frame().await {
            Some(Ok(frame)) => Ok(Some(frame.into_data().unwrap_or_default())),
            // A WebSocket's message may be too long.
            Some(Err(error)) if error.code() == Code::ResourceExhausted => Err(error),
            Some(Err(error)) => Err(Status::unavailable(error.message())),
            None => {
                self.body = Body::empty();
                Ok(None)
            }
        }
    }

    /// The next object; `None` at the end of the body, and at invalid input.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            match self.scan.end(&self.pending) {
                Ok(Some(end)) if end <= self.limit_bytes => {
                    return Ok(Some(self.pending.split_to(end).freeze()));
                }
                Ok(None) if self.pending.len() <= self.limit_bytes => {}
                Ok(_) => return Err(message_too_large(self.pending.len(), self.limit_bytes)),
                Err(NotAnObject) => return Ok(None),
            }
            if self.scan.depth == 0 {
                // Only whitespace is left. An idle stream must not keep the allocation of its largest
                // request.
                (self.pending, self.scan) = (BytesMut::new(), Scan::default());
            }
            let Some(data) = self.read().await? else { return Ok(None) };
            self.pending.extend_from_slice(&data);
        }
    }
}

/// An incremental scanner that finds the end of the next object.
#[derive(Debug, Default)]
struct Scan {
    scanned: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
}

/// The input is not a JSON object.
#[derive(Debug, PartialEq, Eq)]
struct NotAnObject;

impl Scan {
    /// The end of the first object in `text`, which must start with the text of the previous call.
    fn end(&mut self, text: &[u8]) -> Result<Option<usize>, NotAnObject> {
        for (at, byte) in text.iter().enumerate().skip(self.scanned) {
            self.scanned = at + 1;
            if self.in_string {
                match byte {
                    _ if self.escaped => self.escaped = false,
                    b'\\' => self.escaped = true,
                    b'"' => self.in_string = false,
                    _ => {}
                }
                continue;
            }
            match byte {
                b'{' => self.depth += 1,
                b'}' if self.depth == 1 => {
                    *self = Scan::default();
                    return Ok(Some(at + 1));
                }
                b'}' => self.depth = self.depth.checked_sub(1).ok_or(NotAnObject)?,
                byte if self.depth == 0 && !byte.is_ascii_whitespace() => return Err(NotAnObject),
                b'"' => self.in_string = true,
                _ => {}
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::{NotAnObject, Scan};

    /// The objects of `text` when it arrives byte by byte.
    fn split(text: &str) -> Result<Vec<String>, NotAnObject> {
        let mut scan = Scan::default();
        let mut pending = Vec::new();
        let mut found = Vec::new();
        for byte in text.bytes() {
            pending.push(byte);
            if let Some(end) = scan.end(&pending)? {
                found.push(String::from_utf8_lossy(&pending.drain(..end).collect::<Vec<_>>()).into_owned());
            }
        }
        Ok(found)
    }

    #[test]
    fn body_is_split_into_json_objects() {
        assert_eq!(split("{}{\"a\":{}}").as_deref(), Ok(&["{}".to_owned(), "{\"a\":{}}".to_owned()][..]));
        let strings = r#"{"a}":"\"}\\"}"#;
        assert_eq!(split(strings).as_deref(), Ok(&[strings.to_owned()][..]));
        assert_eq!(split(" \n{\"a\": [1, {}]}\n{").map(|found| found.len()), Ok(1));
        for wrong in ["}", "[{}]", "null", "{}}", "1"] {
            assert_eq!(split(wrong), Err(NotAnObject), "{wrong}");
        }
    }
}
