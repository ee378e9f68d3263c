//! The limits of users and prefixes on a shared cluster. This crate does no I/O and reads no clock.
//!
//! A `Limit` is an ordinary key. It is therefore replicated, backed up and restored like any other, and needs
//! no new kind of log entry. Each member reads the limits into its `Ledger`, and consults that before it
//! proposes a write. Applying an entry never depends on a limit, so members that know no limits stay
//! consistent with those that do.
//!
//! The price is that members do not coordinate. Rates, watchers and leases count on each member separately.
//! A prefix can exceed its size by the writes that other members have accepted and this one has not applied.

mod change;
mod ledger;
mod limit;
pub mod report;
mod size;

pub use change::{Change, certain_deletions, growth};
pub use ledger::{BURST_MS, Ledger, MAX_DELAY_MS};
pub use limit::{Kind, Limit, Malformed, SUSPENDED_ROLE};
pub use size::{LargestPrefix, OVERHEAD_BYTES, PutShape, Size};
