//! Carrying out committed membership changes: by the caller, or else by the driver, and never by both.

use std::io;

use prost::Message;

use super::{Node, NodeError, convert};
use crate::pb::raftpb::{self, EntryType};

impl Node {
    /// Carries out a membership change that was committed, and returns the members after it. One that the
    /// state machine refused is passed with a node id of 0 and changes nothing.
    ///
    /// # Errors
    /// [`NodeError::ConfChangeRefused`]: nothing changed.
    pub fn apply_conf_change(&mut self, change: &raftpb::ConfChange) -> Result<raftpb::ConfState, NodeError> {
        self.changes.pop_front();
        match convert::conf_change_in(change) {
            None => Ok(self.conf_state()),
            Some(change) => match self.raw.apply_conf_change(&change) {
                Ok(state) => Ok(convert::conf_state_out(state)),
                Err(error) => Err(NodeError::ConfChangeRefused(error.to_string())),
            },
        }
    }

    /// The members as of the last change carried out.
    pub fn conf_state(&self) -> raftpb::ConfState {
        convert::conf_state_out(self.raw.raft.prs().conf().to_conf_state())
    }

    /// Remembers the membership changes among entries that go to the state machine.
    pub(crate) fn expect_changes(&mut self, committed: &[raftpb::Entry]) {
        let changes = committed.iter().filter(|entry| entry.r#type() != EntryType::EntryNormal);
        self.changes.extend(changes.cloned());
    }

    /// As [`Node::applied_to`], after carrying out the remembered changes up to `index`.
    pub(crate) fn applied_with_changes(&mut self, index: u64) -> io::Result<()> {
        // A leader's snapshot brings the members of its index, from the moment of its arrival.
        let restored = self.raw.snap().map_or(self.snapshot_index, |snapshot| snapshot.get_metadata().index);
        self.changes.retain(|entry| entry.index() > restored);
        while let Some(entry) = self.changes.front().filter(|entry| entry.index() <= index) {
            let change = decode(entry)?;
            if let Err(error) = self.apply_conf_change(&change) {
                // Every member refuses it alike, so the cluster goes on.
                tracing::warn!(%error, member = change.node_id(), "a committed membership change has no effect");
            }
        }
        self.applied_to(index);
        Ok(())
    }
}

fn decode(entry: &raftpb::Entry) -> io::Result<raftpb::ConfChange> {
    let change = match entry.r#type() {
        EntryType::EntryConfChange => {
            raftpb::ConfChange::decode(entry.data()).map_err(|error| error.to_string())
        }
        _ => Err("joint consensus is not supported".to_owned()),
    };
    change.map_err(|cause| io::Error::other(format!("membership change at index {}: {cause}", entry.index())))
}
