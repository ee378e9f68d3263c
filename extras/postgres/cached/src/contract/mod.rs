//! The tests that every [`RecordStore`] must pass. The batches of the log are outside their view.

mod readers;
mod records;

use crate::{Fence, Flush, Progress, Record, RecordStore};
use oxetcd_api::{Revision, internal::check_rule};

/// A test, which takes a new, empty database, and panics if it fails.
pub type Case = fn(&dyn RecordStore);

/// All tests, with their names.
pub const CASES: [(&str, Case); 11] = [
    ("records are listed in order", records::are_listed_in_order),
    ("records are fetched up to a length", records::are_fetched_up_to_a_length),
    ("inserts can be repeated", records::inserts_can_be_repeated),
    ("state only moves forward", records::state_only_moves_forward),
    ("an old term changes nothing", records::an_old_term_changes_nothing),
    ("a restore excludes all others", records::a_restore_excludes_all_others),
    ("a session owns its reader", readers::a_session_owns_its_reader),
    ("only a silent reader expires", readers::only_a_silent_reader_expires),
    ("readers hold back deletions", readers::hold_back_deletions),
    ("no deletion follows a registration", readers::no_deletion_follows_a_registration),
    ("a closed store fails", readers::a_closed_store_fails),
];

/// Runs all tests, each on a database from `new`.
///
/// # Panics
/// If a test fails. The message names the rule that the store has broken.
pub fn run(new: impl Fn() -> std::sync::Arc<dyn RecordStore>) {
    for (name, case) in CASES {
        let advice = "To replay this failure, run the test again, or only this entry of `contract::CASES`.";
        check_rule(name, advice, || case(&*new()));
    }
}

fn term(term: u64) -> Fence {
    Fence { term, restore: 0, index: 0 }
}

fn record(main: i64, sub: i64, len: usize) -> Record {
    let data: Vec<u8> = (0..len).map(|at| (at as i64 ^ main) as u8).collect();
    let meta = data[..len.min(5)].to_vec().into();
    Record { revision: Revision::new(main, sub), tombstone: sub % 2 == 1, meta, data: data.into() }
}

fn flush(index: u64, revision: i64) -> Flush {
    Flush { index, revision, changes: Vec::new() }
}

fn progress(store: &dyn RecordStore) -> Progress {
    store.load().expect("loaded").progress
}

/// The main revisions of all records.
fn mains(store: &dyn RecordStore) -> Vec<i64> {
    let listed = store.list(Revision::default(), i64::MAX, 4096).expect("listed");
    listed.iter().map(|record| record.revision.main).collect()
}
