//! The messages between members. They may be lost, delayed or reordered, but not duplicated.

use crate::{Batch, Entry, Malformed, Position, entry};
use bytes::{Buf, BufMut, Bytes};

/// A message between two members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// From the leader, after each append and as its heartbeat.
    Commit(Commit),
    /// From a follower, in response to [`Message::Commit`], or to introduce itself.
    Ack {
        /// The term of the commit.
        term: u64,
        /// Its [`Commit::offset`].
        offset: u64,
        /// The last index that the follower has delivered.
        index: u64,
    },
    /// Proposals for the leader.
    Propose {
        /// The term in which the sender believes the recipient to lead.
        term: u64,
        /// The time left until the proposals' clients time out.
        ttl_ms: u64,
        /// The proposals.
        entries: Vec<Entry>,
    },
    /// Asks the leader for the index of a linearizable read.
    ReadIndex {
        /// Repeated in the response.
        id: u64,
    },
    /// The response to [`Message::ReadIndex`].
    ReadAt {
        /// The request's id.
        id: u64,
        /// The index to wait for.
        index: u64,
    },
    /// The leader has resigned in favour of the recipient.
    Handover,
}

/// The leader's state as of its last confirmed write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The last batch, or an empty one at the end of the log. Its term is the leader's.
    pub batch: Batch,
    /// The head's beat.
    pub beat: u64,
    /// The leader's election timeout.
    pub timeout_ms: u64,
    /// The bytes appended in this term, for flow control.
    pub offset: u64,
}

impl Message {
    /// Encodes the message as a header of big-endian words, and a payload.
    pub fn encode(&self) -> (Bytes, Bytes) {
        let (words, payload): (&[u64], _) = match self {
            Message::Commit(Commit {
                batch: Batch { term, previous, last, data },
                beat,
                timeout_ms,
                offset,
            }) => (
                &[
                    0,
                    *term,
                    previous.index,
                    previous.hash,
                    last.index,
                    last.hash,
                    *beat,
                    *timeout_ms,
                    *offset,
                ],
                data.clone(),
            ),
            Message::Ack { term, offset, index } => (&[1, *term, *offset, *index], Bytes::new()),
            Message::Propose { term, ttl_ms, entries } => (&[2, *term, *ttl_ms], entry::encode(entries)),
            Message::ReadIndex { id } => (&[3, *id], Bytes::new()),
            Message::ReadAt { id, index } => (&[4, *id, *index], Bytes::new()),
            Message::Handover => (&[5], Bytes::new()),
        };
        let mut header = Vec::with_capacity(words.len() * 8);
        for word in words {
            header.put_u64(*word);
        }
        (header.into(), payload)
    }

    /// Decodes a message. Further words in the header are ignored, so that later releases can add some.
    ///
    /// # Errors
    /// When it is cut short, or of an unknown kind.
    pub fn decode(mut header: Bytes, payload: Bytes) -> Result<Message, Malformed> {
        let mut word = || header.try_get_u64().map_err(|_| Malformed);
        Ok(match word()? {
            0 => Message::Commit(Commit {
                batch: Batch {
                    term: word()?,
                    previous: Position { index: word()?, hash: word()? },
                    last: Position { index: word()?, hash: word()? },
                    data: payload,
                },
                beat: word()?,
                timeout_ms: word()?,
                offset: word()?,
            }),
            1 => Message::Ack { term: word()?, offset: word()?, index: word()? },
            2 => Message::Propose { term: word()?, ttl_ms: word()?, entries: entry::decode(payload)? },
            3 => Message::ReadIndex { id: word()? },
            4 => Message::ReadAt { id: word()?, index: word()? },
            5 => Message::Handover,
            _ => return Err(Malformed),
        })
    }
}
