//! Validates messages from peers before raft sees them.
//!
//! The `raft` crate trusts its peers: it may panic on a message that contradicts its state or lacks an
//! expected field, or store what no valid log contains. Such messages are rejected here.
//!
//! A message that shows this member's own log to be unfit passes, such as a heartbeat whose commit index is
//! beyond the log. `Node::step` next gives it to `loss_guard`, which halts the node before raft can panic.

use raft::eraftpb::{self, MessageType};
use raft::{RawNode, StateRole, Storage};

use super::convert::{message_in, message_type_in};
use super::error::NodeError;
use crate::pb::raftpb;

/// Larger terms and indexes are invalid: arithmetic on them could overflow.
const MAX_COUNTER: u64 = 1 << 62;

/// Checks a message and converts it.
pub(super) fn accept<S: Storage>(
    node: &RawNode<S>,
    message: raftpb::Message,
) -> Result<eraftpb::Message, NodeError> {
    let kind = raftpb::MessageType::try_from(message.r#type.unwrap_or(0))
        .map_err(|_| NodeError::BadMessage("unknown message type"))?;
    // Local types are refused here because some of etcd's have no equivalent in raft. For the others the
    // check is only defensive, since raft refuses them too.
    let kind = message_type_in(kind).ok_or(NodeError::BadMessage("local message type"))?;
    check_envelope(node.raft.id, &message, kind)?;
    check_entries(&message, kind)?;
    check_against_log(node, &message, kind)?;
    Ok(message_in(message, kind))
}

fn check_envelope(id: u64, message: &raftpb::Message, kind: MessageType) -> Result<(), NodeError> {
    let forwarded = matches!(kind, MessageType::MsgPropose | MessageType::MsgReadIndex);
    // Only a forwarded request may name this member as its sender: a request that was forwarded to a former
    // leader comes back if this member is now the leader.
    if message.from() == 0 || (message.from() == id && !forwarded) {
        return Err(NodeError::BadMessage("missing or invalid sender"));
    }
    // Raft always names the recipient, so no peer sends 0; only tests leave the field unset. Tolerating 0 is
    // harmless, because it names no other member. The transport is then trusted to have delivered the message
    // to the right member.
    if message.to() != 0 && message.to() != id {
        return Err(NodeError::BadMessage("addressed to another member"));
    }
    let counters =
        [message.term(), message.index(), message.log_term(), message.commit(), message.reject_hint()];
    if counters.into_iter().any(|counter| counter > MAX_COUNTER) {
        return Err(NodeError::BadMessage("term or index out of range"));
    }
    // Forwarded requests have no term, and all other messages must have one. Raft treats a message without a
    // term as local, and skips its checks of the term. A proposal may travel with a term as its stamp, but
    // the replica has removed the stamp by now.
    if forwarded != (message.term() == 0) {
        return Err(NodeError::BadMessage("missing or unexpected term"));
    }
    Ok(())
}

fn check_entries(message: &raftpb::Message, kind: MessageType) -> Result<(), NodeError> {
    // The conversion would take an entry of an unknown type for a normal entry.
    let known = |entry: &raftpb::Entry| raftpb::EntryType::try_from(entry.r#type.unwrap_or(0)).is_ok();
    if !message.entries.iter().all(known) {
        return Err(NodeError::BadMessage("unknown entry type"));
    }
    match kind {
        MessageType::MsgPropose => {
            // Raft panics on an empty proposal, and joint consensus is not supported. Appends are not checked
            // for joint entries, because no leader logs one: this check refuses them, and etcd proposes none.
            let joint = raftpb::EntryType::EntryConfChangeV2;
            if message.entries.is_empty() || message.entries.iter().any(|entry| entry.r#type() == joint) {
                return Err(NodeError::BadMessage("empty or unsupported proposal"));
            }
        }
        // The one entry holds the read's context. A leader panics on a request without it.
        MessageType::MsgReadIndex | MessageType::MsgReadIndexResp if message.entries.len() != 1 => {
            return Err(NodeError::BadMessage("missing read id"));
        }
        MessageType::MsgAppend => {
            let mut index = message.index();
            let mut term = message.log_term();
            if (index == 0) != (term == 0) {
                // Raft reports term 0 for a missing entry, so such an append would seem to match a log that
                // lacks the previous entry.
                return Err(NodeError::BadMessage("invalid previous index or term"));
            }
            // Raft assumes that indexes are consecutive, and that terms neither fall nor exceed the leader's.
            // An entry of term 0 would seem to be in every log that lacks it.
            for entry in &message.entries {
                if entry.index() != index + 1 || entry.term() < term.max(1) || entry.term() > message.term() {
                    return Err(NodeError::BadMessage("entries have invalid indexes or terms"));
                }
                (index, term) = (entry.index(), entry.term());
            }
        }
        _ => {}
    }
    Ok(())
}

fn check_against_log<S: Storage>(
    node: &RawNode<S>,
    message: &raftpb::Message,
    kind: MessageType,
) -> Result<(), NodeError> {
    let log = &node.raft.raft_log;
    match kind {
        MessageType::MsgAppendResponse
            if node.raft.state == StateRole::Leader
                && message.term() == node.raft.term
                && !message.reject()
                && message.index() > log.last_index() =>
        {
            // Raft would count the follower towards the quorum for entries that it was never sent. A
            // rejection raises no match index, and a response of an earlier term may rightly exceed the log.
            Err(NodeError::BadMessage("acknowledges entries beyond the log"))
        }
        MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
            if node.raft.state != StateRole::Leader && log.persisted != log.last_index() =>
        {
            // A candidate requests votes only once its log is durable, so this response answers no current
            // request. Raft would panic if it won an election with entries that are not persisted.
            Err(NodeError::BadMessage("unsolicited vote response"))
        }
        MessageType::MsgTransferLeader if node.raft.state != StateRole::Leader => {
            // A follower would forward the request, and raft panics when it forwards a message with a term.
            Err(NodeError::BadMessage("transfer request to a non-leader"))
        }
        MessageType::MsgSnapshot => check_snapshot(message),
        _ => Ok(()),
    }
}

fn check_snapshot(message: &raftpb::Message) -> Result<(), NodeError> {
    let bad = Err(NodeError::BadMessage("invalid snapshot"));
    // The checks for missing fields are only defensive: raft would ignore such a snapshot.
    let Some(metadata) = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref()) else {
        return bad;
    };
    let Some(members) = &metadata.conf_state else { return bad };
    // Index 0 stands for no snapshot, and a leader has no entry of a later term than its own.
    if !(1..=MAX_COUNTER).contains(&metadata.index()) || !(1..=message.term()).contains(&metadata.term()) {
        return bad;
    }
    // Raft could restore a joint membership, but this crate supports none. Raft panics on a membership
    // without a voter, with the id 0, or with a voter that is also a learner.
    let joint =
        !members.voters_outgoing.is_empty() || !members.learners_next.is_empty() || members.auto_leave();
    let mut ids: Vec<u64> = members.voters.iter().chain(&members.learners).copied().collect();
    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    if joint || members.voters.is_empty() || ids.len() != count || ids.first() == Some(&0) {
        return bad;
    }
    Ok(())
}
