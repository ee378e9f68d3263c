//! The arithmetic of the [checksum](crate::internal::checksum), which engines use too.

use crate::Table;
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

    /// Adds a record of one of the [auth tables](crate::internal::checksum::AUTH_TABLES). A switch that is off
    /// counts as a missing one, which has the same meaning.
    pub fn add_auth(&mut self, table: Table, key: &[u8], record: &[u8]) {
        if table != Table::Auth || record != [0] {
            self.add(&[table.name().as_bytes(), b"/", key].concat(), record);
        }
    }

    /// Adds `added`, and subtracts `removed`.
    pub(crate) fn shift(&mut self, added: RecordSum, removed: RecordSum) {
        self.0 = self.0.wrapping_add(added.0).wrapping_sub(removed.0);
    }
}
