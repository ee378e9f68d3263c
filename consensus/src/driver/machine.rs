//! The state machine that log entries are applied to.

use std::io;

use crate::pb::raftpb;

/// Applies committed entries.
///
/// Called in log order, each entry once per run of the process. An error means that this member's own
/// storage failed, never that an entry was refused: that is a result like any other, the same on all
/// members. After an error the member stops.
pub trait StateMachine {
    /// Takes entries to apply. They may be queued for another thread; [`StateMachine::applied`] tells how far
    /// it has come. They need not be durable: after a crash, what is above the durable applied index is
    /// taken from the log again.
    ///
    /// Only entries of type `EntryNormal` with data are proposals. Membership changes, and the empty entry of each
    /// new leader, just advance the applied index.
    ///
    /// # Errors
    /// Local I/O errors.
    fn apply(&mut self, entries: Vec<raftpb::Entry>) -> io::Result<()>;

    /// Replaces the whole state by a leader's snapshot, and makes it durable before it returns: the log
    /// forgets what was before it. The applied index becomes the `index` of the snapshot's `metadata`.
    ///
    /// # Errors
    /// Local I/O errors, or a snapshot that is damaged or missing.
    fn restore(&mut self, snapshot: &raftpb::Snapshot) -> io::Result<()>;

    /// The index of the last entry applied, of any type. When it reaches a membership change, the driver carries
    /// that out. A machine that vets changes stays below the entry until its owner has called
    /// [`Node::apply_conf_change`](crate::Node::apply_conf_change), which the driver then does not repeat.
    fn applied(&self) -> u64;
}
