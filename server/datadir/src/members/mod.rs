//! Determines the membership from a data directory that any release of etcd may have written.
//!
//! etcd keeps the membership in four places, and each release reads only some of them. The others go stale
//! unnoticed:
//!
//! | Last writer | Member list and removed ids | Raft's voters and learners |
//! |---|---|---|
//! | etcd 3.5 and older | the v2 store in the `.snap` file, and the log after it | the `.snap` file's configuration, and the log after it |
//! | etcd 3.6 | the database's member tables | as 3.5 |
//! | etcd 3.7 | the database's member tables | derived from that list |
//! | oxetcd | the database's member tables | the database's `confState`, which no etcd reads |
//!
//! `establish` reads the membership from where the last writer reads it, and stores it where oxetcd reads it.
//! The log also holds the changes that were refused, so each is validated again as it is replayed.

mod change;
mod establish;
mod membership;
mod names;
mod refusal;
mod replay;
#[cfg(test)]
mod tests;

pub use change::{InvalidChange, decode_change, encode_change};
pub(crate) use establish::BACKUP_PEER_URL;
pub use establish::{Established, Occasion, establish, is_etcd_backup};
pub use membership::{Membership, Mismatch, Roles};
pub use names::{belongs_to, lists_name, stored_members};
pub use refusal::{EstablishError, Refusal};
pub use replay::RaftFiles;
pub(crate) use replay::Replayed;
