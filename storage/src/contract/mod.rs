//! The contract test suite, which every engine's crate runs.
//!
//! An engine's test file describes how to open it ([`Subject`]) and calls
//! [`engine_contract!`](crate::engine_contract):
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
//! * `views`: what readers see during concurrent commits, in batches and scans of up to 33,000 records and
//!   4 MiB.
//! * `crashes`, `full`, `files` (durable engines only): killed processes, full disks, locked or damaged
//!   directories. For a child process the test binary runs itself with only the test `child`.
//! * `neighbours` (only with `durable, strict`): forked children, other readers of the files, owners and
//!   modes.
//! * `recovery`, `resources` (only with `durable, strict, robust`): random damage to files; the quota, the
//!   limit on open files, and a defragmentation on a full disk.
//! * `churn` (only with `durable, strict, robust, bounded`): disk use under steady overwrites and
//!   compactions. This level also checks that a sync reaches the disk.
//!
//! The level `durable` and those above it use a shell and Unix system calls, so they are absent on Windows.
//!
//! Each check is a function of this module, and its documentation is the rule that it checks. A failure
//! prints that rule. Random histories also print the shrunk history and its seed, and save the seed in
//! proptest's regression file. [`Subject::waivers`] turns a single check off.
//!
//! The limits that it checks: keys of 1 byte to 32 KiB, values of 0 bytes to 10 MiB, also after reopening. A
//! batch with an empty key is refused, and a scan whose end is not above its start is empty. Opening a
//! directory that is in use gives [`Error::Locked`](crate::Error::Locked), opening foreign files
//! [`Error::Corrupt`](crate::Error::Corrupt).
//!
//! **It cannot prove that commits survive a power cut.** The page cache outlives a killed process, so an
//! engine that syncs the wrong file, or in the wrong order, passes. Below the level `bounded`, so does one
//! that never syncs.

pub mod bench;
#[cfg(unix)]
mod child;
#[cfg(unix)]
mod churn;
#[cfg(unix)]
mod crashes;
#[cfg(unix)]
mod files;
#[cfg(unix)]
mod full;
mod model;
#[cfg(unix)]
mod neighbours;
mod reads;
#[cfg(unix)]
mod recovery;
#[cfg(unix)]
mod resources;
mod rules;
mod sizes;
#[cfg(unix)]
mod syncs;
mod views;

#[cfg(unix)]
pub use child::{Child, run_child as child};
pub use model::Model;
pub use oxetcd_api::testing::proptest;
pub use rules::*;

use crate::{Engine, Result};
use proptest::test_runner::Config;
use std::{io::Write, path::Path};

/// The engine under test.
pub trait Subject: Sync {
    /// The engine.
    type Engine: Engine;

    /// Opens the engine in the existing directory `dir`, with all earlier commits. A volatile engine, tested
    /// without `durable`, may start empty.
    ///
    /// # Errors
    /// The engine's own, which the tests check.
    fn open(&self, dir: &Path) -> Result<Self::Engine>;

    /// Whether a full engine accepts writes again as soon as enough is deleted.
    fn reuses_room(&self) -> bool {
        true
    }

    /// Whether commits continue during a defragmentation. Return `false` if they block.
    fn defragments_beside_commits(&self) -> bool {
        true
    }

    /// Whether defragmenting makes a half-empty engine smaller at once. Return `false` if the engine keeps
    /// the default [`Engine::defragment`], which does nothing.
    fn shrinks(&self) -> bool {
        true
    }

    /// The length of the files that the engine creates in advance, such as a journal of a fixed size. The
    /// checks add this to their small disks, to their limit on a file's size, and to the sizes that they
    /// accept.
    fn preallocated_bytes(&self) -> u64 {
        0
    }

    /// The fixed part of the engine's bound on disk use, which the level `bounded` checks.
    fn disk_overhead_bytes(&self) -> u64 {
        32 << 20
    }

    /// The multiple of the retained data in the engine's bound on disk use. It may be at most 4.
    fn disk_multiple(&self) -> u64 {
        4
    }

    /// The checks that do not apply to this engine. Each prints `WAIVED` and its reason instead of running.
    fn waivers(&self) -> &[Waiver] {
        &[]
    }

    /// The configuration of [`random_histories_match_the_model`]. The default runs 40 histories and shrinks a
    /// failure for up to 30 seconds, unless proptest's environment variables say otherwise.
    fn proptest_config(&self) -> Config {
        proptest::test_runner::contextualize_config(Config {
            cases: 40,
            max_shrink_time: 30_000,
            ..Config::default()
        })
    }
}

/// A check that an engine does not have to pass. See [`Subject::waivers`].
#[derive(Clone, Copy, Debug)]
pub struct Waiver {
    /// The name of the check, which is also the name of its test: `"foreign_files_are_refused"`.
    pub check: &'static str,
    /// Why the engine cannot pass it.
    pub reason: &'static str,
}

/// Opens the engine in a new temporary directory, which exists until the first result is dropped.
fn open_new<S: Subject>(subject: &S) -> (tempfile::TempDir, S::Engine) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let engine = subject.open(dir.path()).expect("an engine opens in an empty directory");
    (dir, engine)
}

/// Reports that this machine cannot run a check. It does the same as `oxetcd_testkit::skip`, on which a
/// published crate cannot depend.
#[cfg(unix)]
fn skip(reason: &str) {
    print_uncaptured(&format!("SKIPPED {}: {reason}", std::thread::current().name().unwrap_or("a test")));
    let is_required = std::env::var_os("OXETCD_REQUIRE_ALL").is_some_and(|value| value == "1");
    assert!(!is_required, "OXETCD_REQUIRE_ALL=1 forbids skipping: {reason}");
}

/// Prints a line even if the test passes. The test harness would hide the output of `eprintln!`.
fn print_uncaptured(line: &str) {
    let _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Defines a test for every clause of the contract. `durable` adds those on files and crashes;
/// `durable, strict` also those on other processes and the quota; `durable, strict, robust` also those on
/// damaged files and a member's limits; `durable, strict, robust, bounded` also those on disk use and on
/// failing syncs.
///
/// The subject is an expression, usually a unit struct.
#[macro_export]
macro_rules! engine_contract {
    ($subject:expr) => {
        #[test]
        fn random_histories_match_the_model() {
            $crate::contract::random_histories_in_file(&$subject, file!());
        }

        $crate::engine_contract!(@tests $subject;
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
