//! The interface for sending messages to peers.

use std::io;

use bytes::Bytes;
use prost::Message;

use crate::pb::raftpb;

/// Sends messages to other members.
///
/// Messages may be lost, duplicated and reordered, but not altered. `send` must not block, as the raft
/// thread calls it. Pass incoming messages to [`Node::step`](crate::Node::step), and failures to
/// [`Node::report_unreachable`](crate::Node::report_unreachable) and
/// [`Node::report_snapshot`](crate::Node::report_snapshot), all on the raft thread. A
/// [`Member`](crate::Member) takes them in its own `step`, and needs no reports.
///
/// A forwarded proposal (`MsgProp`) that arrives twice is applied twice, so do not retry a failed send.
pub trait Transport {
    /// Sends each message to the member in its `to` field, and drops it if that member has no address. The
    /// list is often empty.
    fn send(&mut self, messages: Vec<raftpb::Message>);
}

/// For a single-member cluster, which has no peers.
impl Transport for () {
    fn send(&mut self, _: Vec<raftpb::Message>) {}
}

/// Collects the messages, for a caller that sends them after the turn.
impl Transport for Vec<raftpb::Message> {
    fn send(&mut self, messages: Vec<raftpb::Message>) {
        self.extend(messages);
    }
}

/// Encodes a message as protobuf, without a length.
pub fn encode_message(message: &raftpb::Message) -> Vec<u8> {
    message.encode_to_vec()
}

/// The reverse of [`encode_message`].
///
/// # Errors
/// [`InvalidData`](io::ErrorKind::InvalidData) if the bytes are no message.
pub fn decode_message(bytes: impl Into<Bytes>) -> io::Result<raftpb::Message> {
    raftpb::Message::decode(bytes.into()).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
