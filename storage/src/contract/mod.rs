//! The contract test suite, which every engine's crate runs.
//!
//! An engine's test file describes how to open it ([`Subject`]) and calls [`engine_contract!`](crate::engine_contract):
//!
//! ```
//! use oxetcd_storage::{Memory, Result, contract::Subject};
//!
//! struct Mine;
//!
//! impl Subject for Mine {
//!     type Engine = Memory;
//!     fn open(&self, _dir: &std::path::Path) -> Result<Memory> {
//!         Ok(Memory::new())
//!     }
//! }
//!
//! // With files: `engine_contract!(Mine, durable)`.
//! oxetcd_storage::engine_contract!(Mine);
//! # fn main() {}
//! ```
//!
//! * `model`: random histories against sorted maps, with reopenings, checkpoints and defragmenting.
//! * `reads`, `sizes`, `syncs`: edge cases of single calls.
//! * `views`, `large`: what readers see during concurrent commits, in batches and scans of up to 33,000 records and 4 MiB.
//! * `crashes`, `full`, `files` (durable engines only): killed processes, full disks, locked or damaged directories.
//!   For a child process the test binary runs itself with only the test `child`.
//! * `neighbours` (only with `durable, strict`): forked children, other readers of the files, owners and modes.
//! * `recovery`, `resources` (only with `durable, strict, robust`): random damage to files; the quota, the limit on
//!   open files, and a defragmentation on a full disk.
//! * `churn` (only with `durable, strict, robust, bounded`): disk use under steady overwrites and compactions. This
//!   level also checks that a sync reaches the disk.
//!
//! The limits that it checks: keys of 1 byte to 32 KiB, values of 0 bytes to 10 MiB, also after reopening. A batch with an empty key is
//! refused, and a scan whose end is not above its start is empty. Opening a directory that is in use gives
//! [`Error::Locked`](crate::Error::Locked), opening foreign files [`Error::Corrupt`](crate::Error::Corrupt).
//!
//! **It cannot prove that commits survive a power cut.** The page cache outlives a killed process, so an engine that
//! syncs the wrong file, or in the wrong order, passes. Below the level `bounded`, so does one that never syncs.

pub mod bench;
mod brief;
mod child;
mod churn;
mod crashes;
mod files;
mod full;
mod large;
mod model;
mod neighbours;
mod reads;
mod recovery;
mod resources;
mod sizes;
mod syncs;
mod views;

pub use child::{Child, run_child as child};
pub use churn::files_level_off_under_churn;
pub use crashes::{
    copies_of_files_between_commits_are_whole, killed_processes_lose_no_commit,
    killed_processes_lose_nothing_in_any_stage_of_defragmenting,
};
pub use files::{a_directory_has_one_user, foreign_files_are_refused};
pub use full::{a_disk_may_fill_during_a_backup, full_devices_refuse_whole_batches};
pub use model::{Model, random_histories_match_the_model};
pub use neighbours::{
    closed_engines_are_unlocked_beside_forks, defragmenting_keeps_owners_and_modes,
    replaced_files_stay_intact_for_readers,
};
pub use reads::{
    keys_and_values_have_their_limits, later_changes_of_a_batch_win, lookups_answer_in_order,
    scans_keep_their_bounds, visitors_may_read,
};
pub use recovery::recovery_keeps_what_it_recovers_from;
pub use resources::{
    a_backup_adds_nothing_to_the_bytes_in_use, a_failed_defragmentation_says_so,
    deleted_records_are_not_in_use, few_files_are_open,
};
pub use sizes::{
    checkpoints_do_not_count_as_in_use, commits_beside_defragmenting_are_kept,
    commits_do_not_wait_for_a_defragmentation, defragmenting_keeps_and_shrinks, sizes_are_plausible,
};
pub use syncs::{a_sync_changes_no_records, a_sync_reaches_the_disk};
pub use views::{batches_are_seen_whole, checkpoints_stay_as_they_were};

use crate::{Engine, Result};
use std::path::Path;

/// The engine under test.
pub trait Subject: Sync {
    /// The engine.
    type Engine: Engine;

    /// Opens the engine in the existing directory `dir`, with all earlier commits. A volatile engine, tested without
    /// `durable`, may start empty.
    ///
    /// # Errors
    /// The engine's own, which the tests check.
    fn open(&self, dir: &Path) -> Result<Self::Engine>;

    /// Whether a full engine accepts writes again as soon as enough is deleted.
    fn reuses_room(&self) -> bool {
        true
    }

    /// Whether commits continue during a defragmentation. Return `false` if they block, or if the engine does not
    /// defragment.
    fn defragments_beside_commits(&self) -> bool {
        true
    }

    /// Whether defragmenting makes a half-empty engine smaller at once.
    fn shrinks(&self) -> bool {
        true
    }

    /// The fixed part of the engine's bound on disk use, which the level `bounded` checks.
    fn disk_overhead_bytes(&self) -> u64 {
        32 << 20
    }

    /// The multiple of the retained data in the engine's bound on disk use. It may be at most 4.
    fn disk_multiple(&self) -> u64 {
        4
    }
}

/// Defines a test for every clause of the contract. `durable` adds those on files and crashes; `durable, strict` also
/// those on other processes and the quota; `durable, strict, robust` also those on damaged files and a member's limits;
/// `durable, strict, robust, bounded` also those on disk use and on failing syncs.
///
/// The subject is an expression, usually a unit struct.
#[macro_export]
macro_rules! engine_contract {
    ($subject:expr) => {
        $crate::engine_contract!(@tests $subject;
            random_histories_match_the_model
            scans_keep_their_bounds
            lookups_answer_in_order
            later_changes_of_a_batch_win
            keys_and_values_have_their_limits
            visitors_may_read
            batches_are_seen_whole
            checkpoints_stay_as_they_were
            a_sync_changes_no_records
            sizes_are_plausible
            defragmenting_keeps_and_shrinks
            commits_beside_defragmenting_are_kept
        );
    };
    ($subject:expr, durable) => {
        $crate::engine_contract!($subject);
        $crate::engine_contract!(@tests $subject;
            copies_of_files_between_commits_are_whole
            foreign_files_are_refused
            commits_do_not_wait_for_a_defragmentation
        );
        $crate::engine_contract!(@with_child $subject;
            killed_processes_lose_no_commit
            killed_processes_lose_nothing_in_any_stage_of_defragmenting
            full_devices_refuse_whole_batches
            a_disk_may_fill_during_a_backup
            a_directory_has_one_user
        );

        fn child() {
            $crate::contract::child(&$subject);
        }

        // A run of all ignored tests leaves this one out with `--skip _external`.
        mod contract_external {
            #[test]
            #[ignore = "other tests run it in a process of its own"]
            fn child() {
                super::child();
            }
        }
    };
    ($subject:expr, durable, strict) => {
        $crate::engine_contract!($subject, durable);
        $crate::engine_contract!(@tests $subject;
            checkpoints_do_not_count_as_in_use
            defragmenting_keeps_owners_and_modes
        );
        $crate::engine_contract!(@with_child $subject;
            closed_engines_are_unlocked_beside_forks
            replaced_files_stay_intact_for_readers
        );
    };
    ($subject:expr, durable, strict, robust) => {
        $crate::engine_contract!($subject, durable, strict);
        $crate::engine_contract!(@tests $subject;
            recovery_keeps_what_it_recovers_from
            deleted_records_are_not_in_use
            a_backup_adds_nothing_to_the_bytes_in_use
        );
        $crate::engine_contract!(@with_child $subject;
            few_files_are_open
            a_failed_defragmentation_says_so
        );
    };
    ($subject:expr, durable, strict, robust, bounded) => {
        $crate::engine_contract!($subject, durable, strict, robust);
        $crate::engine_contract!(@tests $subject; files_level_off_under_churn);
        $crate::engine_contract!(@with_child $subject; a_sync_reaches_the_disk);
    };
    (@tests $subject:expr; $($test:ident)*) => {
        $(
            #[test]
            fn $test() {
                $crate::contract::$test(&$subject);
            }
        )*
    };
    (@with_child $subject:expr; $($test:ident)*) => {
        $(
            #[test]
            fn $test() {
                let child = $crate::contract::Child::new(concat!(module_path!(), "::contract_external"));
                $crate::contract::$test(&$subject, &child);
            }
        )*
    };
}
