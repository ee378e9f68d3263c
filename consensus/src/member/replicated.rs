//! The state that a member replicates.

use std::io;

/// A deterministic state machine, for a [`Member`](super::Member) and for the simulator of `oxetcd-sim`.
///
/// It needs no storage and sees no log index: every start restores the last snapshot, and applies the later commands again.
/// An error means a local failure, and stops the member. To refuse a command, say so in its output.
pub trait Replicated {
    /// The result of a command, which its proposer gets.
    type Output;

    /// Applies a committed command. The same commands must give the same state on every member.
    ///
    /// # Errors
    /// Local I/O errors.
    fn apply(&mut self, command: &[u8]) -> io::Result<Self::Output>;

    /// The whole state. A `Member` never compares snapshots. The simulator does, so there equal states must give equal bytes.
    ///
    /// # Errors
    /// Local I/O errors.
    fn snapshot(&self) -> io::Result<Vec<u8>>;

    /// Replaces the whole state with a snapshot of this member or another.
    ///
    /// # Errors
    /// Local I/O errors, or a snapshot that it cannot read.
    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()>;
}
