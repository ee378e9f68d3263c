//! Frames of the streams.
//!
//! Decoders are incremental. They never allocate for a declared length: memory grows with the bytes
//! received, and a length beyond the limit is an error at once.

mod message;
mod msgapp;

pub use message::{MessageDecoder, encode_message};
pub use msgapp::{MsgAppDecoder, MsgAppEncoder};

use bytes::{Bytes, BytesMut};
use oxetcd_consensus::raftpb::{Message, MessageType};
use prost::encoding::{DecodeContext, decode_key, skip_field};

/// Maximum message size, in a frame or a POST; the same as etcd's.
pub(crate) const MESSAGE_LIMIT_BYTES: u64 = 512 << 20;

/// Maximum size of a snapshot message, which holds the membership and all v2 keys. This is protobuf's
/// limit.
pub(crate) const SNAPSHOT_MESSAGE_LIMIT_BYTES: u64 = (2 << 30) - 1;

/// Why a stream cannot be read any further.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// A frame claims more bytes than are allowed.
    #[error("a frame of {0} bytes is too long")]
    TooLong(u64),
    /// A frame of an unknown type.
    #[error("unknown frame type {0}")]
    UnknownType(u8),
    /// An entries frame arrived before any full append.
    #[error("entries frame without a preceding append")]
    OutOfPlace,
    /// The frame's payload is not valid protobuf.
    #[error("malformed frame: {0}")]
    Malformed(#[from] prost::DecodeError),
}

/// Decodes a peer's message, and skips its field `responses`. etcd uses that field only within a process.
/// Decoding it would let a peer turn every two bytes of input into a whole message in memory.
pub(crate) fn decode_message(mut bytes: Bytes) -> Result<Message, prost::DecodeError> {
    const RESPONSES: u32 = 14;
    let mut message = Message::default();
    while !bytes.is_empty() {
        match decode_key(&mut bytes)? {
            (RESPONSES, kind) => skip_field(kind, RESPONSES, &mut bytes, DecodeContext::default())?,
            (tag, kind) => {
                prost::Message::merge_field(&mut message, tag, kind, &mut bytes, DecodeContext::default())?
            }
        }
    }
    Ok(message)
}

/// Decodes either kind of stream.
pub(crate) trait FrameDecoder: Send {
    /// Buffers received bytes.
    fn extend(&mut self, bytes: &[u8]);
    /// The next complete message.
    fn next(&mut self) -> Result<Option<Message>, CodecError>;
}

/// Whether this is a stream keep-alive. Raft's own heartbeats always have a sender.
pub(crate) fn is_link_heartbeat(message: &Message) -> bool {
    message.r#type() == MessageType::MsgHeartbeat && message.from() == 0 && message.to() == 0
}

pub(crate) fn link_heartbeat() -> Message {
    Message { r#type: Some(MessageType::MsgHeartbeat.into()), ..Default::default() }
}

/// The big-endian number at `at`, if enough bytes are buffered.
fn peek_u64(input: &BytesMut, at: usize) -> Option<u64> {
    let bytes = input.get(at..at + 8)?;
    Some(u64::from_be_bytes(bytes.try_into().ok()?))
}

/// Checks a length against `limit` and converts it to `usize`.
fn checked_length(length: u64, limit: u64) -> Result<usize, CodecError> {
    match usize::try_from(length) {
        Ok(size) if length <= limit => Ok(size),
        _ => Err(CodecError::TooLong(length)),
    }
}
