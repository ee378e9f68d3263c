//! The messages that members exchange about the membership, beside raft's.
//!
//! A note travels as a raft message, so that transports need not know it. Its type is one that raft never sends, and that earlier
//! releases ignore. `index` holds the kind of note, `context` a change or the voters, and `reject_hint` an obstacle.

use std::collections::BTreeSet;

use prost::Message as _;

use super::ChangeError;
use super::membership::Change;
use crate::pb::raftpb::{ConfState, Message, MessageType};

const CARRIER: MessageType = MessageType::MsgHup;
/// An obstacle is sent as its position here.
const OBSTACLES: [ChangeError; 4] =
    [ChangeError::TimedOut, ChangeError::Lagging, ChangeError::NoQuorum, ChangeError::EarlierRelease];

/// Notes may be lost, repeated and reordered.
#[derive(Clone)]
pub(super) enum Note {
    /// Asks the leader to propose a change.
    Request(Change),
    /// The leader's reason for not having made a change.
    Obstacle(Change, ChangeError),
    /// Has no effect, except that a removed sender gets [`Note::Removed`], as for any message.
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
