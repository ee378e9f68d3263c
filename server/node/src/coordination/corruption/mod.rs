//! Finds members whose data differ from the others'.
//!
//! All members apply the same entries, so a revision has the same hash everywhere. A mismatch means a disk,
//! memory or software fault, and that the differing member serves wrong data. Hashes are compared:
//!
//! * **by the [gate](oxetcd_gate)**, at a start and after a silence. A member that differs stops;
//! * **after each compaction**: members hash the records while compacting them, if the store is small or the check
//!   was requested. The leader runs it once a minute;
//! * **periodically**, by the leader, over all data: each member scans its whole store.
//!
//! If a majority of the voters agrees, the CORRUPT alarm is raised for the rest. Without a majority it is
//! raised for the whole cluster (member 0). Writes are rejected while the alarm is active.
//!
//! Only voters count for the alarm. A learner runs both periodic checks for itself, and stops if it differs.

mod bump;
mod check;
mod deferred;
mod gate;
mod host;
mod peers;
#[cfg(test)]
mod tests;
mod verdict;

pub(crate) use bump::restore_bump_marker;
pub(crate) use check::CorruptionCheck;
pub(crate) use gate::{admit_peers, check_joined, check_start};
pub(crate) use host::GateHost;
