//! What the exported contract tells the author of an engine that is broken, or merely unusual.

use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Error, Memory, Result, Size, Table, Visit,
    contract::{self, Child, Subject, Waiver},
};
use std::{
    fs::File,
    io::Write,
    panic::{UnwindSafe, catch_unwind},
    path::Path,
};

const JOURNAL_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, PartialEq)]
enum Quirk {
    /// Fails a batch that begins with two changes of the key table, and later changes the alarm table.
    RefusesLateAlarms,
    /// Never reclaims the space of small records.
    LeaksSmallRecords,
    /// Reports a journal of 64 MiB, whatever it stores.
    HasLargeJournal,
    /// Reports the same journal, and never reports less than 4 MiB of records once it has any.
    NeverShrinks,
    /// Is full after five batches, but reports that correctly only for a buffered commit.
    MisreportsFullSync,
}

/// An engine in memory with a quirk. It keeps the default `defragment`.
struct Quirky {
    tables: Memory,
    quirk: Quirk,
    leaked: File,
}

impl Engine for Quirky {
    fn name(&self) -> &'static str {
        "quirky"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.tables.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.tables.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        match (self.quirk, batch.ops()) {
            (Quirk::RefusesLateAlarms, [first, second, rest @ ..])
                if [first.table, second.table] == [Table::Key; 2]
                    && rest.iter().any(|op| op.table == Table::Alarm) =>
            {
                Err(Error::Engine { engine: "quirky", message: "planted".to_owned() })
            }
            // The churn check reads nothing back, so this quirk saves the time to store the records.
            (Quirk::LeaksSmallRecords, ops) => {
                let small =
                    ops.iter().filter_map(|op| op.value.as_deref()).filter(|value| value.len() <= 100);
                Ok((&self.leaked).write_all(&small.collect::<Vec<_>>().concat())?)
            }
            (Quirk::MisreportsFullSync, _) if self.tables.size()?.in_use_bytes > 1_200_000 => {
                match durability {
                    Durability::Synced => {
                        Err(Error::Engine { engine: "quirky", message: "planted".to_owned() })
                    }
                    _ => Err(Error::Full("planted".into())),
                }
            }
            _ => self.tables.commit(batch, durability),
        }
    }

    fn size(&self) -> Result<Size> {
        let size = self.tables.size()?;
        let total_bytes = match self.quirk {
            Quirk::NeverShrinks if size.in_use_bytes > 0 => JOURNAL_BYTES + size.total_bytes.max(4 << 20),
            Quirk::NeverShrinks | Quirk::HasLargeJournal => JOURNAL_BYTES + size.total_bytes,
            _ => size.total_bytes,
        };
        Ok(Size { total_bytes, ..size })
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.tables.checkpoint()
    }
}

struct OnQuirky {
    quirk: Quirk,
    preallocated_bytes: u64,
    waivers: Vec<Waiver>,
}

impl Subject for OnQuirky {
    type Engine = Quirky;

    fn open(&self, dir: &Path) -> Result<Quirky> {
        // A file in `dir` tells the contract that the engine is durable.
        let leaked = match self.quirk {
            Quirk::LeaksSmallRecords => File::create(dir.join("leaked"))?,
            _ => tempfile::tempfile()?,
        };
        Ok(Quirky { tables: Memory::new(), quirk: self.quirk, leaked })
    }

    fn preallocated_bytes(&self) -> u64 {
        self.preallocated_bytes
    }

    fn waivers(&self) -> &[Waiver] {
        &self.waivers
    }
}

fn subject(quirk: Quirk) -> OnQuirky {
    OnQuirky { quirk, preallocated_bytes: 0, waivers: Vec::new() }
}

/// Asserts that `check` fails with a report that has all `parts`, and returns the report.
#[track_caller]
fn assert_fails(check: impl FnOnce() + UnwindSafe, parts: &[&str]) -> String {
    let report = *catch_unwind(check).expect_err("the check must fail").downcast::<String>().unwrap();
    for part in parts {
        assert!(report.contains(part), "no {part:?} in: {report}");
    }
    report
}

#[test]
fn a_failing_history_is_shown_whole_with_its_rule_and_seed() {
    let report = assert_fails(
        || contract::random_histories_match_the_model(&subject(Quirk::RefusesLateAlarms)),
        &[
            "planted",
            " Alarm ",
            "PROPTEST_RNG_SEED=",
            "violated: random_histories_match_the_model: After random",
        ],
    );
    assert_eq!(report.matches(" Key ").count(), 2, "{report}");
}

#[test]
fn an_engine_that_leaks_small_records_exceeds_its_bound() {
    assert_fails(
        || contract::files_level_off_under_churn(&subject(Quirk::LeaksSmallRecords)),
        &["values of 100 bytes", "the bound is"],
    );
}

#[test]
fn the_default_defragment_blocks_no_commit_and_is_told_to_declare_that_it_does_not_shrink() {
    let subject = subject(Quirk::HasLargeJournal);
    contract::commits_do_not_wait_for_a_defragmentation(&subject);
    assert_fails(
        || contract::defragmenting_keeps_and_shrinks(&subject),
        &["return false from Subject::shrinks"],
    );
}

#[test]
fn a_subject_can_state_its_preallocated_size() {
    let subject = subject(Quirk::HasLargeJournal);
    assert_fails(|| contract::sizes_are_plausible(&subject), &["Subject::preallocated_bytes"]);
    contract::sizes_are_plausible(&OnQuirky { preallocated_bytes: JOURNAL_BYTES, ..subject });
}

#[test]
fn preallocated_files_do_not_excuse_an_engine_from_shrinking() {
    let with_journal = |quirk| OnQuirky { preallocated_bytes: JOURNAL_BYTES, ..subject(quirk) };
    contract::defragmenting_keeps_and_shrinks(&with_journal(Quirk::HasLargeJournal));
    assert_fails(
        || contract::defragmenting_keeps_and_shrinks(&with_journal(Quirk::NeverShrinks)),
        &["Subject::shrinks"],
    );
}

#[test]
fn a_synced_commit_is_always_tried_on_a_full_disk() {
    let subject = subject(Quirk::MisreportsFullSync);
    let child = Child::new(concat!(module_path!(), "::contract_external"));
    assert_fails(
        || contract::full_devices_refuse_whole_batches(&subject, &child),
        &["a full disk must be reported as Error::Full"],
    );
}

mod contract_external {
    #[test]
    #[ignore = "other tests run it in a process of its own"]
    fn child() {
        super::contract::child(&super::subject(super::Quirk::MisreportsFullSync));
    }
}

#[test]
fn a_waiver_turns_off_one_check_and_needs_a_known_name_and_a_reason() {
    let waiving = |check, reason| OnQuirky {
        waivers: vec![Waiver { check, reason }],
        ..subject(Quirk::HasLargeJournal)
    };
    let subject = waiving("sizes_are_plausible", "this test waives it on purpose");
    contract::sizes_are_plausible(&subject);
    assert_fails(|| contract::defragmenting_keeps_and_shrinks(&subject), &["Subject::shrinks"]);
    assert_fails(|| contract::visitors_may_read(&waiving("sizes", "a reason")), &["no such check"]);
    assert_fails(|| contract::visitors_may_read(&waiving("visitors_may_read", " ")), &["no reason"]);
}
