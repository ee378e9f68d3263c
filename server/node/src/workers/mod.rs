//! The threads and tasks around the cores, which do no I/O themselves.
//!
//! ```text
//!   handles --propose--> log --committed--> apply loop --responses--> handles
//!                                               |
//!                                     write buffer, watch hub
//!                                               |
//!                                      commit loop -> engine
//! ```
//!
//! Each loop owns its part. It receives only the components that it uses.

mod alarm_log;
mod apply_loop;
mod apply_meter;
mod auto_compact;
mod auto_disarm;
mod commit_loop;
mod compact_loop;
mod compaction_schedule;
mod history;
mod hung_database;
mod index_caching;
mod leader_watch;
mod lease_loop;
mod sampling;
mod self_check;
mod slow_disk;
mod snapshot_install;
mod watching;

pub(crate) use apply_loop::{ApplyLoop, Install};
pub(crate) use auto_compact::AutoCompact;
pub(crate) use auto_disarm::AutoDisarm;
pub(crate) use commit_loop::{CommitLoop, finish_downgrade_snapshot};
pub(crate) use compact_loop::CompactLoop;
use compaction_schedule::CompactionSchedule;
pub use history::StoreHistory;
pub(crate) use hung_database::watch_database;
pub(crate) use leader_watch::watch_leader;
pub(crate) use lease_loop::{LeaseLoop, checkpoint_leases};
pub(crate) use sampling::sample;
pub(crate) use self_check::check_self;
pub(crate) use slow_disk::LeadershipTransfer;
pub(crate) use snapshot_install::SnapshotInstall;
pub(crate) use watching::Watching;
