//! Injected bugs, which check that the cluster tests can detect them.

use super::{Input, Replica, order, read_round::ReadRound};
use crate::node::Ready;
use crate::pb::raftpb::{Entry, EntryType, MessageType};

/// A way in which a replica can be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// The log is not synced.
    SkipFsync,
    /// A leader serves reads without asking whether it still leads.
    ReadWithoutQuorum,
    /// Every member serves reads at its own commit index.
    ReadWithoutLeader,
    /// Reads do not wait for the state machine.
    ReadBeforeApply,
    /// The ids of ReadIndex rounds begin again at every start.
    ReuseReadIds,
    /// The vote is not logged.
    ForgetVote,
    /// Votes and confirmations do not wait for the disk.
    PromiseBeforeFsync,
    /// Entries are applied when they are appended.
    ApplyUncommitted,
}

/// A wrong way to shorten a client's wait.
#[non_exhaustive]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortcut {
    /// The receiver of a stamped proposal forwards it, or appends it in any term.
    IgnoreStamp,
    /// A proposal counts as lost as soon as the term changes.
    RepeatInNewTerm,
    /// A proposal counts as lost when a snapshot of a later term arrives.
    RepeatAfterSnapshot,
    /// An undelivered proposal is sent again, and keeps its record too.
    KeepUndeliveredRecord,
    /// A refused connection starts a campaign under any leader, and without pre-vote too.
    CampaignOnEveryRefusal,
    /// The campaign after a refused connection forces the votes, as that of a transfer does.
    ForceVotes,
    /// Committed entries are applied before this member has logged them.
    ApplyBeforeAppend,
    /// An answer serves all read rounds in flight.
    ServeLaterRounds,
}

impl<R> Replica<R> {
    /// As [`Replica::sabotage`].
    #[doc(hidden)]
    pub fn take_shortcut(&mut self, shortcut: Shortcut) {
        self.shortcut = Some(shortcut);
    }

    pub(super) fn tamper_with_input(&self, mut input: Input<R>) -> Input<R> {
        if let (Some(Shortcut::IgnoreStamp), Input::Step(message))
        | (Some(Shortcut::KeepUndeliveredRecord), Input::Undelivered(message)) =
            (self.shortcut, &mut input)
            && message.r#type() == MessageType::MsgProp
        {
            message.term = None;
        }
        input
    }

    pub(super) fn tamper_with_refusal(&mut self) {
        if self.shortcut == Some(Shortcut::CampaignOnEveryRefusal) {
            let _ = self.node.campaign();
        }
    }

    fn apply_shortcut(&mut self, ready: &mut Ready) {
        let commit_in =
            |term| Ready { committed: vec![Entry { term, ..Entry::default() }], ..Ready::default() };
        match (self.shortcut, &ready.snapshot) {
            (Some(Shortcut::RepeatInNewTerm), _) => self.proposals.settle(&commit_in(Some(self.node.term()))),
            (Some(Shortcut::RepeatAfterSnapshot), Some(snapshot)) => {
                self.proposals.settle(&commit_in(order::snapshot_record(snapshot).term))
            }
            (Some(Shortcut::ForceVotes), _) if self.succession.is_some() => {
                for message in &mut ready.persisted_messages {
                    if message.r#type() == MessageType::MsgPreVote {
                        message.context = Some(raft::CAMPAIGN_TRANSFER.into());
                    }
                }
            }
            (Some(Shortcut::ApplyBeforeAppend), None) => {
                ready.committed.extend(
                    ready.entries.iter().filter(|entry| entry.index() <= self.node.commit()).cloned(),
                );
            }
            (Some(Shortcut::ServeLaterRounds), _) => {
                for state in &mut ready.read_states {
                    state.id = self.reads.last_id;
                }
            }
            _ => {}
        }
    }

    /// Breaks this replica, before its first round.
    #[doc(hidden)]
    pub fn sabotage(&mut self, sabotage: Sabotage) {
        self.sabotage = Some(sabotage);
        if sabotage == Sabotage::ReuseReadIds {
            self.reads = ReadRound::new(self.node.id() << 48);
        }
    }

    /// Whether the injected bug serves reads without a ReadIndex round.
    pub(super) fn skips_quorum(&self) -> bool {
        match self.sabotage {
            Some(Sabotage::ReadWithoutQuorum) => self.is_leader(),
            other => other == Some(Sabotage::ReadWithoutLeader),
        }
    }

    /// Applies the injected bug to `ready`, before the replica plans its work.
    pub(super) fn tamper(&mut self, ready: &mut Ready) {
        self.apply_shortcut(ready);
        match self.sabotage {
            Some(Sabotage::SkipFsync) => ready.must_sync = false,
            Some(Sabotage::ReadBeforeApply) => {
                for state in &mut ready.read_states {
                    state.index = 0;
                }
            }
            Some(Sabotage::ForgetVote) => {
                if let Some(state) = &mut ready.hard_state {
                    state.vote = Some(0);
                }
            }
            Some(Sabotage::PromiseBeforeFsync) => ready.messages.append(&mut ready.persisted_messages),
            Some(Sabotage::ApplyUncommitted) => {
                let normal = |entry: &Entry| entry.r#type() == EntryType::EntryNormal;
                ready.committed.retain(|entry| !normal(entry));
                ready.committed.extend(ready.entries.iter().filter(|entry| normal(entry)).cloned());
            }
            _ => {}
        }
    }
}
