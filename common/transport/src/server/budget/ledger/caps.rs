//! Keeps slow transfers from taking the whole budget. Other reservations pass those that are *capped*.
//!
//! * A connection's uploads get half the limit. Once its responses have half, they leave the last quarter free.
//! * Bulk responses, which may take minutes, get three quarters, and those of one connection half. Those of applied writes get another eighth.

use super::{Awaits, Ledger};
use crate::limits::server::ALLOWANCE_BYTES;

impl Ledger {
    /// Whether a reservation must wait for transfers of its own kind.
    pub(super) fn is_capped(&self, connection: u64, bytes: usize, awaits: Awaits) -> bool {
        if awaits == Awaits::BulkRead && self.is_bulk_full(bytes) {
            return true;
        }
        let Some(balance) = self.balances.get(&connection) else { return false };
        let half_bytes = self.limit_bytes / 2;
        match awaits {
            Awaits::Upload => balance.upload_bytes >= half_bytes,
            Awaits::BulkRead if balance.bulk_bytes >= half_bytes => true,
            _ => {
                balance.response_bytes >= half_bytes
                    && bytes > ALLOWANCE_BYTES
                    && self.used_bytes + bytes > self.limit_bytes / 4 * 3
            }
        }
    }

    /// As in [`Ledger::fits`], no reservation needs more than half the limit.
    fn is_bulk_full(&self, bytes: usize) -> bool {
        self.bulk_bytes + bytes.min(self.limit_bytes / 2) > self.limit_bytes / 4 * 3
    }

    /// Whether the bulk response of an applied write may pass the caps.
    pub(in crate::server::budget) fn fits_applied(&self, bytes: usize) -> bool {
        self.bulk_bytes + bytes <= self.limit_bytes / 8 * 7 && self.used_bytes + bytes <= self.limit_bytes
    }

    /// The first reservation that is not capped. Bulk responses do not pass each other for their size, or a large one would starve.
    pub(super) fn next_waiter(&self) -> Option<(u64, u64)> {
        let mut is_bulk_full = false;
        for &(tag, id) in self.queue.keys() {
            let entry = self.entries.get(&id)?;
            let is_bulk = entry.awaits == Awaits::BulkRead;
            is_bulk_full |= is_bulk && self.is_bulk_full(entry.bytes);
            if !(is_bulk && is_bulk_full || self.is_capped(entry.connection, entry.bytes, entry.awaits)) {
                return Some((tag, id));
            }
            let is_alone = self.balances.get(&entry.connection)?.idle_bytes == self.idle_bytes;
            let is_rest_capped = if is_bulk {
                self.bulk_waiters == self.queue.len() && (is_bulk_full || is_alone)
            } else {
                is_alone
            };
            if is_rest_capped {
                break;
            }
        }
        None
    }
}
