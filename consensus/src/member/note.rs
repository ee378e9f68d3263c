//! The messages that members exchange about the membership, beside raft's.
//!
//! A note travels as a raft message, so that transports need not know it. Its type is one that raft never sends, and that earlier
//! releases ignore. `index` holds the kind of note, `context` a change, and `reject_hint` an obstacle.

use prost::Message as _;

use super::ChangeError;
use super::membership::Change;
use crate::pb::raftpb::{Message, MessageType};

const CARRIER: MessageType = MessageType::MsgHup;
/// An obstacle is sent as its position here.
const OBSTACLES: [ChangeError; 4] =
    [ChangeError::TimedOut, ChangeError::Lagging, ChangeError::NoQuorum, ChangeError::EarlierRelease];

/// Notes may be lost, repeated and reordered.
#[derive(Clone, Copy)]
pub(super) enum Note {
    /// Asks the leader to propose a change.
    Request(Change),
    /// The leader's reason for not having made a change.
    Obstacle(Change, ChangeError),
    /// Has no effect, except that a removed sender gets [`Note::Removed`], as for any message.
    Ping,
    /// The recipient was removed.
    Removed,
}

impl Note {
    pub(super) fn encode(self, from: u64, to: u64) -> Message {
        let (kind, change, obstacle) = match self {
            Note::Request(change) => (1, Some(change), None),
            Note::Obstacle(change, obstacle) => {
                (2, Some(change), OBSTACLES.iter().position(|known| *known == obstacle))
            }
            Note::Ping => (3, None, None),
            Note::Removed => (4, None, None),
        };
        Message {
            r#type: Some(CARRIER.into()),
            from: Some(from),
            to: Some(to),
            index: Some(kind),
            context: change.map(|change| change.to_raft().encode_to_vec().into()),
            reject_hint: obstacle.map(|position| position as u64),
            ..Message::default()
        }
    }

    pub(super) fn decode(message: &Message) -> Option<Note> {
        if message.r#type != Some(CARRIER.into()) {
            return None;
        }
        let change = Change::decode(message.context());
        match message.index() {
            1 => Some(Note::Request(change?)),
            2 => Some(Note::Obstacle(change?, *OBSTACLES.get(message.reject_hint() as usize)?)),
            3 => Some(Note::Ping),
            4 => Some(Note::Removed),
            _ => None,
        }
    }
}
