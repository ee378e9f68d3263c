//! The arithmetic of the [checksum](crate::internal::checksum), which engines use too.

use twox_hash::XxHash3_64;

/// The sum of the hashes of some records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordSum(pub u64);

impl RecordSum {
    /// Adds a record. An empty one, which marks a revision bump, does not count: members may differ in it.
    pub fn add(&mut self, key: &[u8], record: &[u8]) {
        if !record.is_empty() {
            self.0 = self.0.wrapping_add(XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(record), key));
        }
    }

    /// Adds `added`, and subtracts `removed`.
    pub(crate) fn shift(&mut self, added: RecordSum, removed: RecordSum) {
        self.0 = self.0.wrapping_add(added.0).wrapping_sub(removed.0);
    }
}
