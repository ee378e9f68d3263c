//! Injected bugs, which check that the cluster tests can detect them.

use super::{Replica, read_round::ReadRound};
use crate::node::Ready;
use crate::pb::raftpb::{Entry, EntryType};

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

impl<R> Replica<R> {
    /// Breaks this replica, before its first round.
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
    pub(super) fn tamper(&self, ready: &mut Ready) {
        match self.sabotage {
            Some(Sabotage::SkipFsync) => ready.must_sync = false,
            Some(Sabotage::ReadBeforeApply) => ready.read_states.iter_mut().for_each(|state| state.index = 0),
            Some(Sabotage::ForgetVote) => ready.hard_state.iter_mut().for_each(|state| state.vote = Some(0)),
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
