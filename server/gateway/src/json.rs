//! Parses requests from JSON, using their descriptors. Responses are written by [`crate::encoder`].
//!
//! The format is etcd's: names as in the .proto files, 64-bit numbers as strings, bytes in base64, enums by
//! name, zero values omitted. Input may also have camel case names, unquoted numbers and unknown fields.

use crate::transcoder::transcode;
use bytes::Bytes;
use oxetcd_transport::server::unary;
use prost_reflect::MessageDescriptor;
use tokio::{runtime::Handle, sync::Semaphore};
use tonic::Status;

/// Longer requests are parsed off the async workers.
const INLINE_BYTES: usize = 16 << 10;
/// Limits how many of them are parsed at once.
static PARSERS: Semaphore = Semaphore::const_new(2);

/// Translates a request to a gRPC message with its length prefix.
///
/// # Errors
/// When the text is not valid JSON for this message type.
pub(super) async fn to_grpc(descriptor: MessageDescriptor, text: Bytes) -> Result<Bytes, Status> {
    let runtime = (text.len() > INLINE_BYTES).then(Handle::try_current).and_then(Result::ok);
    let translate = move || decode(&descriptor, &text).map(|message| framed(&message));
    let Some(runtime) = runtime else { return translate() };
    let permit = PARSERS.acquire().await;
    // The work outlives a cancelled call, and so must its permit.
    let parsed = runtime.spawn_blocking(move || (translate(), permit).0);
    parsed.await.map_err(|error| Status::internal(error.to_string()))?
}

/// Parses a message. Empty input is an empty message; anything after the first value is ignored.
///
/// # Errors
/// When the text is not valid JSON for this message type.
fn decode(descriptor: &MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, Status> {
    if text.iter().all(u8::is_ascii_whitespace) {
        return Ok(Vec::new());
    }
    let text = std::str::from_utf8(text)
        .map_err(|error| Status::invalid_argument(format!("proto: syntax error: invalid UTF-8: {error}")))?;
    transcode(descriptor, text).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Puts gRPC's length prefix before a message.
fn framed(message: &[u8]) -> Bytes {
    let mut framed = unary::begin(message.len(), message.len());
    framed.extend_from_slice(message);
    framed.freeze()
}

/// A status in grpc-gateway's JSON format, without `details`: etcd's errors have none.
pub(super) fn error(status: &Status) -> serde_json::Value {
    serde_json::json!({ "code": status.code() as i32, "message": status.message() })
}
