//! The messages that members exchange about the membership, beside raft's.
//!
//! These messages are called *notes*. A note travels as a raft message, so that transports need not know
//! about notes. Raft never sends its message type, and earlier releases ignore that type. The field `index`
//! holds the kind of note, `context` holds a change or the voters, and `reject_hint` holds an obstacle.

use std::collections::BTreeSet;

use prost::Message as _;

use super::ChangeError;
use super::membership::Change;
use crate::pb::raftpb::{ConfState, Message, MessageType};

const CARRIER: MessageType = MessageType::MsgHup;
/// An obstacle is encoded as its position in this array, so the order is part of the protocol.
const OBSTACLES: [ChangeError; 4] =
    [ChangeError::TimedOut, ChangeError::Lagging, ChangeError::NoQuorum, ChangeError::EarlierRelease];

/// Notes may be lost, repeated and reordered.
#[derive(Clone)]
pub(super) enum Note {
    /// Asks the leader to propose a change.
    Request(Change),
    /// The leader's reason for not having made a change.
    Obstacle(Change, ChangeError),
    /// Asks whether the sender was removed. A voter responds to any message of a removed member with
    /// [`Note::Removed`], so this note needs no handling of its own.
    Ping,
    /// The sender has applied the recipient's removal, and now has these voters.
    Removed(BTreeSet<u64>),
}

impl Note {
    pub(super) fn encode(self, from: u64, to: u64) -> Message {
        let encode = |change: Change| change.to_raft().encode_to_vec();
        let (kind, context, obstacle) = match self {
            Note::Request(change) => (1, Some(encode(change)), None),
            Note::Obstacle(change, obstacle) => {
                (2, Some(encode(change)), OBSTACLES.iter().position(|known| *known == obstacle))
            }
            Note::Ping => (3, None, None),
            Note::Removed(voters) => {
                let voters = ConfState { voters: Vec::from_iter(voters), ..ConfState::default() };
                (4, Some(voters.encode_to_vec()), None)
            }
        };
        Message {
            r#type: Some(CARRIER.into()),
            from: Some(from),
            to: Some(to),
            index: Some(kind),
            context: context.map(Into::into),
            reject_hint: obstacle.map(|position| position as u64),
            ..Message::default()
        }
    }

    /// Returns `None` for raft's own messages, and for a note that is malformed or of an unknown kind. The
    /// node rejects such a note by its type, so the note cannot start an election.
    pub(super) fn decode(message: &Message) -> Option<Note> {
        if message.r#type != Some(CARRIER.into()) {
            return None;
        }
        let change = Change::decode(message.context());
        match message.index() {
            1 => Some(Note::Request(change?)),
            2 => Some(Note::Obstacle(change?, *OBSTACLES.get(message.reject_hint() as usize)?)),
            3 => Some(Note::Ping),
            4 => Some(Note::Removed(ConfState::decode(message.context()).ok()?.voters.into_iter().collect())),
            _ => None,
        }
    }
}
