//! Parses requests from JSON, using their descriptors. Responses are written by [`crate::encoder`].
//!
//! The format is etcd's: names as in the .proto files, 64-bit numbers as strings, bytes in base64, enums by
//! name, zero values omitted. Input may also have camel case names, unquoted numbers and unknown fields.
//! [`validate`] handles input that Go parses differently from the library.

use crate::validate::validate;
use bytes::Bytes;
use oxetcd_transport::server::unary;
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor};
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
    let translate = move || decode(descriptor, &text).map(|message| framed(&message));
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
fn decode(descriptor: MessageDescriptor, text: &[u8]) -> Result<DynamicMessage, Status> {
    if text.iter().all(u8::is_ascii_whitespace) {
        return Ok(DynamicMessage::new(descriptor));
    }
    let text = std::str::from_utf8(text)
        .map_err(|error| Status::invalid_argument(format!("proto: syntax error: invalid UTF-8: {error}")))?;
    let normalized =
        validate(&descriptor, text).map_err(|error| Status::invalid_argument(error.to_string()))?;
    let mut source = serde_json::Deserializer::from_str(&normalized);
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    DynamicMessage::deserialize_with_options(descriptor, &mut source, &options)
        .map_err(|error| Status::invalid_argument(format!("proto: {error}")))
}

/// Encodes a message with gRPC's length prefix.
fn framed(message: &DynamicMessage) -> Bytes {
    let length = message.encoded_len();
    let mut framed = unary::begin(length, length);
    message.encode_raw(&mut framed);
    framed.freeze()
}

/// A status in grpc-gateway's JSON format, without `details`: etcd's errors have none.
pub(super) fn error(status: &Status) -> serde_json::Value {
    serde_json::json!({ "code": status.code() as i32, "message": status.message() })
}
