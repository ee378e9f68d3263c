//! The state that a member replicates.

use std::io;

/// A deterministic state machine, for a [`Member`](super::Member) and for the simulator of `oxetcd-sim`.
///
/// It needs no storage and sees no log index: every start restores the last snapshot, and applies the later
/// commands again. An error means a local failure, and stops the member. To refuse a command, say so in its
/// output.
///
/// # Examples
/// ```
/// use oxetcd_consensus::Replicated;
/// use std::io;
///
/// struct Counter(u64);
///
/// impl Replicated for Counter {
///     type Output = u64;
///
///     fn apply(&mut self, _command: &[u8]) -> io::Result<u64> {
///         self.0 += 1;
///         Ok(self.0)
///     }
///     fn snapshot(&self) -> io::Result<Vec<u8>> {
///         Ok(self.0.to_be_bytes().to_vec())
///     }
///     fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
///         self.0 = u64::from_be_bytes(snapshot.try_into().map_err(io::Error::other)?);
///         Ok(())
///     }
/// }
///
/// let mut counter = Counter(0);
/// counter.apply(b"increment")?;
/// let mut copy = Counter(0);
/// copy.restore(&counter.snapshot()?)?;
/// assert_eq!(copy.apply(b"increment")?, 2);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait Replicated {
    /// The result of a command, which its proposer gets.
    type Output;

    /// Applies a committed command. The same commands must give the same state on every member.
    ///
    /// # Errors
    /// Local I/O errors.
    fn apply(&mut self, command: &[u8]) -> io::Result<Self::Output>;

    /// The whole state. For a `Member`, equal states may give different bytes. The simulator compares
    /// snapshots, so there they must give equal bytes.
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
