//! Finds members whose data differ from the others'.
//!
//! All members apply the same entries, so a revision has the same hash everywhere. A mismatch means a disk,
//! memory or software fault, and that the differing member serves wrong data. Hashes are compared:
//!
//! * **at start-up**, at this member's current revision, before clients are served unless the store is large. A member that differs
//!   stops. The check is repeated until a majority has confirmed the hash;
//! * **after a silence**, before this member takes a peer's messages, which could overwrite its data;
//! * **after each compaction**: members hash the records while compacting them, if the store is small or the check
//!   was requested. The leader runs it once a minute;
//! * **periodically**, by the leader, over all data: each member scans its whole store.
//!
//! If a majority of all members agrees, the CORRUPT alarm is raised for the rest. Without a majority it is
//! raised for the whole cluster (member 0). Writes are rejected while the alarm is active.

mod admission;
mod bump;
mod check;
mod comparison;
mod deferred;
mod history;
mod order;
mod peers;
mod start;
#[cfg(test)]
mod tests;
mod verdict;

pub(crate) use admission::PeerAdmission;
pub(crate) use bump::restore_bump_marker;
pub(crate) use check::CorruptionCheck;
pub(crate) use start::StartCheck;
