//! Tells the successor of a leader whether an operator has chosen it, in which case it keeps the leadership
//! even if its disk is slow.
//!
//! The mark is in the context of `MsgTimeoutNow`, which raft does not use. etcd and earlier releases set no
//! mark. So the *automatic* transfers are the marked ones, and a `move-leader` that such a member has served
//! still counts as an operator's choice.

use crate::log::Sink;
use bytes::Bytes;
use oxetcd_consensus::raftpb::{Message, MessageType};

const AUTOMATIC: &[u8] = b"automatic";

/// Marks the transfers among outgoing messages, unless an operator has asked for one.
pub(super) fn mark_automatic(messages: &mut [Message], sink: &dyn Sink) {
    for message in messages {
        if message.r#type() == MessageType::MsgTimeoutNow && !sink.is_move_requested(message.term()) {
            message.context = Some(Bytes::from_static(AUTOMATIC));
        }
    }
}

/// Whether an incoming message is a transfer that an operator may have asked for.
pub(super) fn is_manual(message: &Message) -> bool {
    message.r#type() == MessageType::MsgTimeoutNow && message.context() != AUTOMATIC
}
