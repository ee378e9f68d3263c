//! The interface to log storage.

use std::io;

use crate::node::NodeError;
use crate::pb::{raftpb, walpb};
use crate::wal::Wal;

/// Keeps entries, hard states and snapshot records, in order.
///
/// Any error is fatal: the stored state is then unknown, and all later calls must fail too.
pub trait LogStore {
    /// Appends entries, and then the hard state. If an entry's index was appended before, that entry and all
    /// later ones are replaced. With `sync`, everything appended so far survives a crash once the call
    /// returns. Without it, the data may be lost until the next synced call, but it never survives without
    /// the data that was appended before it. A call may consist of `sync` alone.
    ///
    /// # Errors
    /// I/O errors.
    fn append(
        &mut self,
        entries: &[raftpb::Entry],
        hard_state: Option<&raftpb::HardState>,
        sync: bool,
    ) -> io::Result<()>;

    /// Appends a snapshot record, and syncs it. The snapshot itself is already durable. The entries up to its
    /// index are no longer needed, and the next append may begin right after that index.
    ///
    /// # Errors
    /// I/O errors.
    fn save_snapshot(&mut self, record: &walpb::Snapshot) -> io::Result<()>;
}

impl LogStore for Wal {
    fn append(
        &mut self,
        entries: &[raftpb::Entry],
        hard_state: Option<&raftpb::HardState>,
        sync: bool,
    ) -> io::Result<()> {
        // Raft never replaces a committed entry, but a node that was bootstrapped again at a restart would.
        if let Some(index) = entries.first().map(raftpb::Entry::index).filter(|index| *index <= self.commit())
        {
            let text =
                format!("committed entry {index} would be replaced; start the node from the WAL's replay");
            return Err(io::Error::new(io::ErrorKind::InvalidData, NodeError::InvalidLog(text)));
        }
        Ok(Wal::append(self, entries, hard_state, sync)?)
    }

    fn save_snapshot(&mut self, record: &walpb::Snapshot) -> io::Result<()> {
        Ok(Wal::save_snapshot(self, record)?)
    }
}
