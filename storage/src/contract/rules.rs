//! The rules of the contract, each with the public function that checks it.
//!
//! The doc comment of a check is the text of its rule, which a failure prints. The sibling modules have the
//! bodies of the checks, under the same names.

#[cfg(unix)]
use super::{Child, churn, crashes, files, full, neighbours, recovery, resources, syncs};
use super::{Subject, Waiver, model, print_uncaptured, reads, sizes, views};
use oxetcd_api::internal::check_rule;

/// Defines `RULES`, and for each rule a public function that runs its body through [`enforce`].
/// `RULES` is the same on every platform, so that a waiver may name a check that this platform lacks.
macro_rules! rules {
    ($(#[$platform:meta] { $($(#[doc = $text:literal])+ $module:ident::$name:ident($($child:ident)?);)+ })+) => {
        /// The name and the text of each rule.
        const RULES: &[(&str, &str)] = &[$($((stringify!($name), concat!($($text),+)),)+)+];

        $($(
            $(#[doc = $text])+
            #[$platform]
            pub fn $name<S: Subject>(subject: &S $(, $child: &Child)?) {
                enforce(subject, stringify!($name), || $module::$name(subject $(, $child)?));
            }
        )+)+
    };
}

rules! {
    #[cfg(any(unix, windows))] {
        // Level: every engine.

        /// After random commits, reopenings and defragmentations, the engine and every checkpoint hold the
        /// same records as a sorted map.
        model::random_histories_match_the_model();
        /// Scans respect their bounds, stop when the visitor breaks, and stay inside their table.
        reads::scans_keep_their_bounds();
        /// `get_many` visits its keys in the given order, and stops when the visitor breaks.
        reads::lookups_answer_in_order();
        /// The last change of a key in a batch wins, and tables are independent.
        reads::later_changes_of_a_batch_win();
        /// The engine stores keys of 1 byte to 32 KiB and values of 0 bytes to 10 MiB, in order, also in a
        /// checkpoint and after reopening. It refuses a batch with an empty key.
        reads::keys_and_values_have_their_limits();
        /// A visitor may itself read from the engine.
        reads::visitors_may_read();
        /// Readers see all of a batch or none of it, and never an older state than before.
        views::batches_are_seen_whole();
        /// A checkpoint is unaffected by later commits, defragmentation, and the release of other
        /// checkpoints.
        views::checkpoints_stay_as_they_were();
        /// A sync changes no record, and leaves none of its own behind.
        reads::a_sync_changes_no_records();
        /// The reported size grows with the written data, and not much beyond it.
        sizes::sizes_are_plausible();
        /// Defragmenting keeps all records, and reclaims the space of deleted ones.
        sizes::defragmenting_keeps_and_shrinks();
        /// Commits during a defragmentation, including deletions, survive it and a reopening.
        sizes::commits_beside_defragmenting_are_kept();
    }

    #[cfg(unix)] {
        // Level `durable`.

        /// A copy of an open engine's files, taken between two commits, holds all commits.
        crashes::copies_of_files_between_commits_are_whole();
        /// Opening files with foreign content fails with `Error::Corrupt`.
        files::foreign_files_are_refused();
        /// Commits complete while a defragmentation is copying.
        sizes::commits_do_not_wait_for_a_defragmentation();
        /// A process that is killed loses no commit that has returned, and leaves no batch partly applied.
        crashes::killed_processes_lose_no_commit(child);
        /// A process that is killed during a defragmentation loses no commit that has returned.
        crashes::killed_processes_lose_nothing_in_any_stage_of_defragmenting(child);
        /// A batch that does not fit on the disk fails with `Error::Full` and has no effect. Earlier commits
        /// stay readable, also after reopening, and small batches of deletions still succeed.
        full::full_devices_refuse_whole_batches(child);
        /// If the disk fills while a checkpoint is open, the engine stays readable, and takes commits again
        /// once there is space. The checkpoint may fail from then on, but must not return wrong records.
        full::a_disk_may_fill_during_a_backup(child);
        /// While an engine has a directory open, a second open fails with `Error::Locked`, in any process.
        files::a_directory_has_one_user(child);

        // Level `strict`.

        /// Space that only a checkpoint still needs is not in use: it must not count against the quota.
        sizes::checkpoints_do_not_count_as_in_use();
        /// The files keep their modes through a defragmentation, and their owner if root runs it.
        neighbours::defragmenting_keeps_owners_and_modes();
        /// A closed engine has released its lock, even if a child between `fork` and `exec` still shares its
        /// descriptors.
        neighbours::closed_engines_are_unlocked_beside_forks(child);
        /// A defragmentation leaves the old files intact for a program that has them open.
        neighbours::replaced_files_stay_intact_for_readers(child);

        // Level `robust`.

        /// After random damage to one file, an open that fails names that file and changes none. Whether it
        /// fails or not, opening and reading destroy nothing: with the file repaired, all records are back.
        recovery::recovery_keeps_what_it_recovers_from();
        /// Deleted records stop counting against the quota without a defragmentation, also after reopening.
        resources::deleted_records_are_not_in_use();
        /// The files and the removed records that a backup still reads do not count against the quota.
        resources::a_backup_adds_nothing_to_the_bytes_in_use();
        /// Writing and defragmenting large values leaves descriptors for the rest of the process.
        resources::few_files_are_open(child);
        /// A defragmentation without space for its copy fails, and the engine takes commits as soon as there
        /// is space again.
        resources::a_failed_defragmentation_says_so(child);

        // Level `bounded`.

        /// While random keys are overwritten and their history is compacted, the files stay within
        /// `Subject::disk_overhead_bytes` plus `Subject::disk_multiple` times the retained data, without a
        /// defragmentation.
        churn::files_level_off_under_churn();
        /// A buffered commit and a sync reach the disk: when `fsync`, `fdatasync` and `msync` fail, one of
        /// the two calls reports that. Waive this check for an engine that syncs only by `O_DSYNC` or
        /// io_uring.
        syncs::a_sync_reaches_the_disk(child);
    }
}

/// As [`random_histories_match_the_model`], with the regression file that belongs to the test's
/// `source_file`.
#[doc(hidden)]
pub fn random_histories_in_file<S: Subject>(subject: &S, source_file: &'static str) {
    let mut config = subject.proptest_config();
    config.source_file.get_or_insert(source_file);
    enforce(subject, "random_histories_match_the_model", || model::check_histories(subject, config));
}

/// Runs the `check` of the rule `name`, unless the subject waives it. A failure names the rule.
fn enforce(subject: &impl Subject, name: &str, check: impl FnOnce()) {
    let text_of = |name: &str| RULES.iter().find(|rule| rule.0 == name).map(|rule| rule.1);
    for Waiver { check, reason } in subject.waivers() {
        assert!(
            text_of(check).is_some(),
            "Subject::waivers names `{check}`, but the contract has no such check"
        );
        assert!(!reason.trim().is_empty(), "Subject::waivers gives no reason for `{check}`");
    }
    if let Some(waiver) = subject.waivers().iter().find(|waiver| waiver.check == name) {
        return print_uncaptured(&format!("WAIVED {name}: {}", waiver.reason));
    }
    let rule = format!("{name}:{}", text_of(name).expect("every check is in the table of rules"));
    let advice = format!(
        "To run only this check: cargo test {name}\n\
         If the engine cannot follow this rule by design, list the check in Subject::waivers."
    );
    check_rule(&rule, &advice, check);
}
