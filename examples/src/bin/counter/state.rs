//! The replicated state.

use oxetcd_consensus::Replicated;
use std::io;

/// A sum. A command is the amount to add, as eight bytes.
#[derive(Default)]
pub(crate) struct Counter {
    /// The replicated state.
    pub(crate) total: u64,
    /// How many snapshots this process has restored, those of its start included. Not replicated.
    pub(crate) restores: u64,
}

impl Replicated for Counter {
    /// The new total; `None` if the command is malformed or would overflow it.
    type Output = Option<u64>;

    fn apply(&mut self, command: &[u8]) -> io::Result<Option<u64>> {
        let amount = command.try_into().ok().map(u64::from_be_bytes);
        Ok(amount.and_then(|amount| self.total.checked_add(amount)).inspect(|total| self.total = *total))
    }

    fn snapshot(&self) -> io::Result<Vec<u8>> {
        Ok(self.total.to_be_bytes().to_vec())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        self.total = u64::from_be_bytes(snapshot.try_into().map_err(io::Error::other)?);
        self.restores += 1;
        Ok(())
    }
}
