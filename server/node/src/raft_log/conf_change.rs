//! Validates raft configuration changes.
//!
//! A change is validated after it has committed, against the member list as of the previous entry, so that
//! all members reach the same verdict. A rejected change goes to raft without a node id, so that nothing
//! changes, and its proposer gets the error. As in etcd, the verdict on a new learner also depends on
//! `--max-learners`, which must therefore be the same on all members.

use crate::{ConfChangeError, FatalError, log::DecidedChange};
use oxetcd_consensus::{
    NodeError, Replica,
    raftpb::{ConfChange, Entry},
};
use oxetcd_datadir::members::{InvalidChange, decode_change};
pub use oxetcd_datadir::{encode_state, members::encode_change as encode};
use oxetcd_machine::{MemberChange, MemberRefusal, MemberSet};

/// Decodes the change in an entry.
///
/// # Errors
/// When the entry is not a valid change.
pub fn decode(entry: &Entry) -> Result<(ConfChange, MemberChange), FatalError> {
    decode_change(entry).map_err(|error| {
        let source = match error {
            InvalidChange::Protobuf(error) => error.into(),
            InvalidChange::Context(error) => error.into(),
            InvalidChange::MemberMismatch(id, other) => ConfChangeError::MemberMismatch(id, other),
        };
        FatalError::ConfChange { index: entry.index(), source }
    })
}

/// Validates the change in a committed entry, and applies it to raft if it is valid. `member_set` is the member
/// list with all earlier entries applied.
///
/// Raft's configuration changes now, and the database's only when the apply loop gets the result. A crash in
/// between is harmless, because the WAL has synced the entry's commit, and startup decides it again.
///
/// # Errors
/// When the entry cannot be decoded, which means that the log is damaged.
pub(crate) fn decide<R>(
    entry: &Entry,
    member_set: &MemberSet,
    max_learners: usize,
    replica: &mut Replica<R>,
) -> Result<DecidedChange, FatalError> {
    let (mut raft, change) = decode(entry)?;
    let mut verdict = member_set.check(&change, max_learners);
    if verdict.is_err() {
        raft.node_id = None;
    }
    let conf_state = match replica.change_members(&raft) {
        Ok(state) => state,
        Err(NodeError::ConfChangeRefused(_)) => {
            // The member set does not check that a voter remains, but raft does. Raft has changed nothing, and
            // refuses the same change on every member.
            verdict = Err(MemberRefusal::LastVoter);
            replica.node().conf_state()
        }
        Err(error) => return Err(error.into()),
    };
    let verdict = verdict.map(|()| change);
    match &verdict {
        Ok(change) => {
            tracing::info!(member = format!("{:x}", change.id()), change = %change, terminal.routine = true, "members changed")
        }
        Err(refusal) => {
            tracing::error!(error = %refusal, index = entry.index(), "refused a configuration change");
        }
    }
    Ok(DecidedChange { id: raft.id(), verdict, conf_state: encode_state(&conf_state) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_consensus::raftpb::ConfChangeType;
    use oxetcd_machine::Member;
    use oxetcd_machine::MemberId;
    use prost::Message;

    fn entry(change: &ConfChange) -> Entry {
        Entry { index: Some(9), data: Some(change.encode_to_vec().into()), ..Entry::default() }
    }

    #[test]
    fn conf_change_encoding_matches_etcd() -> Result<(), FatalError> {
        let member =
            Member { id: MemberId::new(7), peer_urls: vec!["http://a:1".into()], ..Member::default() };
        let learner = Member { is_learner: true, ..member.clone() };
        let update = MemberChange::Update { id: MemberId::new(7), peer_urls: member.peer_urls.clone() };
        let changes = [
            (
                MemberChange::Add(member),
                ConfChangeType::ConfChangeAddNode,
                r#"{"id":7,"peerURLs":["http://a:1"]}"#,
            ),
            (
                MemberChange::Add(learner),
                ConfChangeType::ConfChangeAddLearnerNode,
                r#"{"id":7,"peerURLs":["http://a:1"],"isLearner":true}"#,
            ),
            (
                MemberChange::Promote(MemberId::new(7)),
                ConfChangeType::ConfChangeAddNode,
                r#"{"id":7,"peerURLs":[],"isPromote":true}"#,
            ),
            (update, ConfChangeType::ConfChangeUpdateNode, r#"{"id":7,"peerURLs":["http://a:1"]}"#),
            (MemberChange::Remove(MemberId::new(7)), ConfChangeType::ConfChangeRemoveNode, ""),
        ];
        for (change, kind, context) in changes {
            let raft = encode(5, change.clone());
            assert_eq!((raft.id(), raft.node_id(), raft.r#type()), (5, 7, kind));
            assert_eq!(String::from_utf8_lossy(raft.context()), context);
            assert_eq!(decode(&entry(&raft))?.1, change);
        }
        Ok(())
    }

    #[test]
    fn decodes_go_conf_changes_and_rejects_malformed_ones() {
        let of = |node_id, context: &'static str| ConfChange {
            node_id: Some(node_id),
            context: Some(context.into()),
            ..ConfChange::default()
        };
        // Go encodes a nil slice as null.
        let promote = of(7, r#"{"id":7,"peerURLs":null,"isPromote":true}"#);
        assert_eq!(
            decode(&entry(&promote)).map(|(_, change)| change).ok(),
            Some(MemberChange::Promote(MemberId::new(7)))
        );
        assert!(decode(&entry(&of(7, r#"{"id":8,"peerURLs":[]}"#))).is_err());
        assert!(decode(&entry(&of(7, "{"))).is_err());
    }
}
