//! Opens or creates a member's data directory, and exports its database at shutdown.
//!
//! ```text
//! member/wal/                  the WAL, whose lock stands for the whole data directory
//! member/snap/db               the database in etcd's format, which the bolt engine uses *in place*
//! member/snap/<index>.snap.db  a database that a leader has sent
//! ```
//!
//! Other engines keep their files in a directory under `member/snap`, called a *generation*. Installing a
//! database creates a new generation. A *volatile* engine has no files, and is rebuilt at every start.
//!
//! Begin with `open`, which has the order of a start and calls most other modules.

mod agreed_bump;
pub(crate) mod dry_run;
pub mod earlier_data;
mod force_new_cluster;
mod forced_bump;
mod held_dir;
pub(crate) mod install;
mod leftovers;
mod log;
pub(crate) mod markers;
pub(crate) mod members;
mod metered_disk;
mod open;
pub(crate) mod restore_vote;
mod rollback;
mod stop_export;

pub(crate) use force_new_cluster::{Address, Forcing, Ids};
pub(crate) use held_dir::HeldDir;
use metered_disk::{DiskTimes, MeteredDisk};
pub use open::Joining;
pub(crate) use open::{BootOptions, Booted, boot, bump_as_agreed, is_small_store};
pub(crate) use stop_export::StopExport;
