//! Backups, the archive, restores, and members with lost or damaged data.

#[cfg(feature = "archive")]
#[path = "../../../extras/archive/member/tests/server/mod.rs"]
mod archive;
mod backups;
pub(crate) mod bumped;
mod checksum;
pub(crate) mod corruption;
pub(crate) mod damage;
mod damaged_log;
pub(crate) mod lost_entries;
mod mixed_restore;
pub(crate) mod old_disks;
mod replaced_dir;
mod revisions;
mod supervised;
