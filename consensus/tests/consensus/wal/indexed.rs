//! Entries that are read back from the files, against a vector as the model.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use oxetcd_consensus::{
    Wal,
    disk::MemDisk,
    raftpb::{Entry, HardState},
};
use proptest::prelude::*;

use super::support::*;

#[derive(Clone, Debug)]
enum Step {
    /// Replaces this many entries at the end, in a new term, by entries of these lengths.
    Append(usize, Vec<usize>),
    /// Forgets this many entries, and continues in the same term, as a forced new cluster does.
    Truncate(usize),
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    let lengths = prop::collection::vec(prop_oneof![20 => 0..300usize, 1 => Just(100_000)], 1..6);
    prop_oneof![
        6 => (prop_oneof![3 => Just(0), 1 => 1..8usize], lengths).prop_map(|(back, lengths)| Step::Append(back, lengths)),
        1 => (1..4usize).prop_map(Step::Truncate),
        1 => Just(Step::Reopen),
    ]
}

proptest! {
    #![proptest_config(cases())]

    #[test]
    fn any_suffix_reads_as_it_was_last_written(
        segment_bytes in prop::sample::select(vec![2048, 1 << 20]),
        steps in prop::collection::vec((step(), any::<prop::sample::Index>()), 1..30),
    ) {
        let disk = MemDisk::new();
        create(&disk, segment_bytes).close().unwrap();
        let open = || open_on_disk(&disk, segment_bytes);
        let (mut wal, _, mut entries) = open();
        let mut model: Vec<Entry> = Vec::new();
        let mut term = 1;
        for (step, from) in steps {
            let (replaced, lengths) = match step {
                Step::Append(replaced, lengths) => {
                    term += u64::from(replaced > 0);
                    (replaced, lengths)
                }
                Step::Truncate(count) => {
                    entries.truncate_after(model.len().saturating_sub(count) as u64);
                    (count, vec![301])
                }
                Step::Reopen => {
                    wal.seal().unwrap();
                    (wal, _, entries) = open();
                    (0, vec![1])
                }
            };
            let kept = model.len().saturating_sub(replaced);
            model.truncate(kept);
            model.extend((kept as u64 + 1..).zip(lengths).map(|(index, len)| entry(term, index, len)));
            wal.append(&model[kept..], Some(&state(term, 0)), true).unwrap();

            let expected = &model[from.index(model.len())..];
            let read: Result<Vec<_>, _> = entries.read(expected[0].index()..=model.len() as u64).collect();
            prop_assert!(read.unwrap() == expected);
            prop_assert_eq!(entries.last_index(), Some(model.len() as u64));
            prop_assert!(model.iter().all(|entry| entries.term(entry.index()) == entry.term));
        }
    }
}

#[test]
fn a_member_stops_before_it_logs_a_gap_a_lower_term_or_a_second_vote() {
    let voted = |term, vote| HardState { vote: Some(vote), ..state(term, 0) };
    for (indexes, next, is_valid) in [
        ([2, 3], voted(3, 8), true),
        ([3, 4], voted(2, 7), false),
        ([2, 4], voted(2, 7), false),
        ([2, 3], voted(1, 7), false),
        ([2, 3], voted(2, 8), false),
    ] {
        let disk = MemDisk::new();
        create(&disk, 2048).append(&[entry(1, 1, 1)], Some(&voted(2, 7)), true).unwrap();
        let (mut wal, ..) = open_on_disk(&disk, 2048);
        let append = move || wal.append(&indexes.map(|index| entry(1, index, 1)), Some(&next), true).unwrap();
        assert_eq!(catch_unwind(AssertUnwindSafe(append)).is_ok(), is_valid, "{indexes:?}, {next:?}");
        assert_eq!(open(&disk, 2048).unwrap().1.entries.len(), if is_valid { 3 } else { 1 });
    }
}

#[test]
fn a_zeroed_sector_is_refused_if_later_appends_prove_that_it_was_synced() {
    for (later_appends, is_refused) in [(0, false), (1, true), (3, true)] {
        for sector in 1..4 {
            let disk = MemDisk::default();
            let mut wal = create(&disk, 1 << 16);
            // A follower's append: many entries, and a commit index that covers them.
            let entries: Vec<_> = (1..=20).map(|index| entry(1, index, 100 * sector)).collect();
            let commit = |index| HardState { term: Some(1), vote: Some(1), commit: Some(index) };
            wal.append(&entries, Some(&commit(20)), true).unwrap();
            for index in (21..).take(later_appends) {
                wal.append(&[entry(1, index, 100)], Some(&commit(index)), true).unwrap();
            }
            drop(wal);
            let path = dir().join("0000000000000000-0000000000000000.wal");
            let mut file =
                oxetcd_consensus::Disk::open(&disk, &path, oxetcd_consensus::disk::Open::Write).unwrap();
            file.write_at(&[0; 512], 512 * sector as u64).unwrap();
            file.sync_data().unwrap();
            drop(file);
            let options = oxetcd_consensus::WalOptions { keeps_entries_on_disk: true, ..options(1 << 16) };
            let opened = Wal::open_newest(Arc::new(disk.clone()), &dir(), options);
            assert_eq!(opened.is_err(), is_refused, "{later_appends} later appends, sector {sector}");
        }
    }
}

fn open_on_disk(
    disk: &MemDisk,
    segment_bytes: u64,
) -> (Wal, oxetcd_consensus::Replay, oxetcd_consensus::internal::WalEntries) {
    let options = oxetcd_consensus::WalOptions { keeps_entries_on_disk: true, ..options(segment_bytes) };
    let (wal, replay) = Wal::open_newest(Arc::new(disk.clone()), &dir(), options).unwrap();
    let entries = wal.entries();
    (wal, replay, entries)
}
