//! The state machine that log entries are applied to.

use std::io;

use crate::pb::raftpb;

/// Applies committed entries.
///
/// The driver passes each entry above [`StateMachine::applied`] once, in log order. An error means that this
/// member's own storage has failed, and the member then stops. Refusing a command is not an error: it is a
/// result like any other, and must be the same on all members.
pub trait StateMachine {
    /// Applies entries, or queues them for another thread; [`StateMachine::applied`] reports the progress.
    /// The result need not be durable: after a crash, entries above the durable applied index are replayed
    /// from the log.
    ///
    /// Only entries of type `EntryNormal` with data are proposals. Membership changes, and the empty entry of
    /// each new leader, just advance the applied index.
    ///
    /// # Errors
    /// Local I/O errors.
    fn apply(&mut self, entries: Vec<raftpb::Entry>) -> io::Result<()>;

    /// Replaces the whole state with a leader's snapshot. It must be durable on return, because earlier log
    /// entries are discarded. The applied index becomes the snapshot's `metadata.index`.
    ///
    /// # Errors
    /// Local I/O errors, or a snapshot that is damaged or missing.
    fn restore(&mut self, snapshot: &raftpb::Snapshot) -> io::Result<()>;

    /// The index of the last applied entry, of any type. When it reaches a membership change, the driver
    /// applies that to raft. A machine that validates changes stays below the entry until its owner has
    /// called [`Node::apply_conf_change`](crate::Node::apply_conf_change), which the driver then does not
    /// repeat.
    fn applied(&self) -> u64;

    /// Whether the machine rejected the membership change at `index`, which it applied before a restart. The
    /// log does not show that. Return `Some(false)` if the machine never rejects a change.
    ///
    /// With the default, `None`, every replayed change takes effect, and a membership that lacks a change at
    /// startup causes only a warning.
    fn rejected(&self, _index: u64) -> Option<bool> {
        None
    }
}
