//! The programs that a member can run. All host the same replica, and differ in how they treat proposals and dead leaders.

use crate::machine::Check;
use oxetcd_consensus::Node;
use oxetcd_consensus::raftpb::{Message, MessageType};

/// What a member behaves like until its next start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// Declares fast failover, and uses it under a leader that declares it too.
    Current,
    /// An earlier release of ours. It drops stamped proposals, and holds the others until there is a leader.
    Earlier,
    /// etcd. It takes a stamp for the sender's term, and drops the proposals that it cannot pass on at once.
    Etcd,
}

impl Release {
    /// Whether `node` gets to see `message`. Fails if the message would harm this program.
    pub(crate) fn receives(self, message: &Message, node: &Node) -> Check<bool> {
        if message.r#type() != MessageType::MsgProp {
            return Ok(true);
        }
        let stamp = message.term();
        let would_forward = stamp == node.term() && node.takes_proposals() && !node.leads_in(stamp);
        match self {
            Release::Current => Ok(true),
            Release::Earlier => Ok(stamp == 0),
            Release::Etcd if would_forward || stamp > node.term() => {
                Err(format!("etcd gets a proposal with the stamp {stamp}, a term that it has not led").into())
            }
            Release::Etcd => Ok(node.takes_proposals()),
        }
    }
}
