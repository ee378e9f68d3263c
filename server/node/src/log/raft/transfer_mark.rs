//! Tells the successor of a leader whether an operator has chosen it, in which case it stays despite a slow disk.
//!
//! The mark is in the context of `MsgTimeoutNow`, which raft does not use. It is on *automatic* transfers, so that a
//! `move-leader` counts at an official member or an earlier release too.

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
