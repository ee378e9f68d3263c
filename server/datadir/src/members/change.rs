//! Membership changes as log entries, in etcd's encoding.

use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, Entry};
use oxetcd_machine::{Member, MemberChange, MemberId};
use prost::Message;
use serde::{Deserialize, Serialize};

/// What is wrong with an entry that should hold a membership change.
#[derive(Debug, thiserror::Error)]
pub enum InvalidChange {
    /// It is not a `ConfChange` message.
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    /// Its context does not describe a member.
    #[error(transparent)]
    Context(#[from] serde_json::Error),
    /// The message and its context name different members.
    #[error("it names member {0:x} and member {1:x}")]
    MemberMismatch(MemberId, MemberId),
}

/// The JSON context of a membership change: a member, and whether the change promotes it.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Context {
    #[serde(flatten)]
    member: Member,
    #[serde(rename = "isPromote")]
    is_promote: bool,
}

/// Encodes a change, to be proposed under the request id `id`.
pub fn encode_change(id: u64, change: MemberChange) -> ConfChange {
    let node_id = change.id();
    // Structs of strings and numbers always have a JSON form.
    let plain = |member: &Member| serde_json::to_vec(member).unwrap_or_default();
    let (kind, context) = match change {
        MemberChange::Add(member) if member.is_learner => {
            (ConfChangeType::ConfChangeAddLearnerNode, plain(&member))
        }
        MemberChange::Add(member) => (ConfChangeType::ConfChangeAddNode, plain(&member)),
        MemberChange::Promote(id) => {
            let context = Context { member: Member { id, ..Member::default() }, is_promote: true };
            (ConfChangeType::ConfChangeAddNode, serde_json::to_vec(&context).unwrap_or_default())
        }
        MemberChange::Update { id, peer_urls } => {
            let member = Member { id, peer_urls, ..Member::default() };
            (ConfChangeType::ConfChangeUpdateNode, plain(&member))
        }
        MemberChange::Remove(_) => (ConfChangeType::ConfChangeRemoveNode, Vec::new()),
    };
    ConfChange {
        id: Some(id),
        r#type: Some(kind.into()),
        node_id: Some(node_id.get()),
        context: Some(context).filter(|context| !context.is_empty()).map(Into::into),
    }
}

/// Decodes the change in an entry.
///
/// # Errors
/// When the entry is not a valid change.
pub fn decode_change(entry: &Entry) -> Result<(ConfChange, MemberChange), InvalidChange> {
    let raft = ConfChange::decode(entry.data.clone().unwrap_or_default())?;
    let id = MemberId::new(raft.node_id());
    if raft.r#type() == ConfChangeType::ConfChangeRemoveNode {
        return Ok((raft, MemberChange::Remove(id)));
    }
    let Context { member, is_promote } = serde_json::from_slice(raft.context())?;
    if member.id != id {
        return Err(InvalidChange::MemberMismatch(id, member.id));
    }
    let change = match raft.r#type() {
        ConfChangeType::ConfChangeUpdateNode => MemberChange::Update { id, peer_urls: member.peer_urls },
        _ if is_promote => MemberChange::Promote(id),
        _ => MemberChange::Add(member),
    };
    Ok((raft, change))
}
