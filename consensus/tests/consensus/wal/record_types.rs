//! No checksum covers a record's type, so replay has to notice a flipped bit there by other means.

use std::sync::Arc;

use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::raftpb::{Entry, EntryType, HardState};
use oxetcd_consensus::{Wal, WalError};

use super::support::*;

const SEGMENT_BYTES: u64 = 1024;

/// The position of the type within a frame: after the length field and the type's protobuf tag.
const TYPE_OFFSET: usize = 9;

type Append = (Vec<Entry>, Option<HardState>);

/// The appends of a follower that sees two elections, beginning in `term`. Each leader's first entry has no
/// data, and the commit index lags behind the entries.
fn appends(term: u64, vote: u64) -> Vec<Append> {
    let normal = |term, index, len| Entry { r#type: Some(0), ..entry(term, index, len) };
    let voted = |term, commit| Some(HardState { vote: Some(vote), ..state(term, commit) });
    let next = term + 1;
    vec![
        (vec![], voted(term, 0)),
        (vec![normal(term, 1, 0)], None),
        (vec![normal(term, 2, 300), normal(term, 3, 300)], voted(term, 1)),
        (vec![normal(term, 4, 300)], voted(term, 2)),
        (vec![], voted(next, 2)),
        (vec![entry(next, 4, 0)], None),
        (vec![normal(next, 5, 20), normal(next, 6, 0)], voted(next, 4)),
        (vec![], voted(next, 6)),
    ]
}

fn write(appends: &[Append]) -> MemDisk {
    let disk = MemDisk::new();
    let mut wal = create(&disk, SEGMENT_BYTES);
    for (entries, hard_state) in appends {
        wal.append(entries, hard_state.as_ref(), true).unwrap();
    }
    wal.close().unwrap();
    disk
}

/// Flips each bit of each record's type, in a new copy of the log every time.
fn check_every_flip(appends: &[Append]) {
    let intact = write(appends);
    let (_, expected) = open(&write(appends), SEGMENT_BYTES).unwrap();
    for path in segments(&intact) {
        let mut starts = frames(&intact.contents(&path).unwrap());
        starts.pop();
        for start in starts {
            for bit in 0..8 {
                let disk = write(appends);
                disk.corrupt(&path, |bytes| bytes[start + TYPE_OFFSET] ^= 1 << bit);
                let Ok((_, found)) = open(&disk, SEGMENT_BYTES) else { continue };
                assert_eq!(
                    (&found.metadata, &found.hard_state, &found.entries),
                    (&expected.metadata, &expected.hard_state, &expected.entries),
                    "bit {bit} of the record at {start} in {path:?}, after {} appends",
                    appends.len()
                );
            }
        }
    }
}

#[test]
fn a_flipped_bit_in_a_type_is_refused_or_changes_nothing() {
    // The terms 1 and 2 are also valid types of an entry.
    for term in [1, 2, 700] {
        for vote in [0, 1, 0x8e9e_05c5_2164_694d] {
            let appends = appends(term, vote);
            for count in 1..=appends.len() {
                check_every_flip(&appends[..count]);
            }
        }
    }
}

/// The membership change without data with which raft leaves a joint membership.
fn leave(term: u64, index: u64) -> Entry {
    Entry { r#type: Some(EntryType::EntryConfChangeV2.into()), ..entry(term, index, 0) }
}

#[test]
fn a_membership_change_without_data_is_accepted() {
    for term in [1, 2, 3] {
        let entries = vec![entry(term, 1, 10), leave(term, 2)];
        let disk = write(&[(vec![], Some(state(term, 0))), (entries.clone(), None)]);
        assert_eq!(open(&disk, SEGMENT_BYTES).unwrap().1.entries, entries);
    }
    let first = (vec![entry(3, 1, 10), entry(3, 2, 10)], Some(state(3, 1)));
    let disk = write(&[first, (vec![leave(4, 2)], Some(state(5, 1)))]);
    assert_eq!(open(&disk, SEGMENT_BYTES).unwrap().1.entries, [entry(3, 1, 10), leave(4, 2)]);
}

/// A backup of a member that never heard from a leader has this hard state.
#[test]
fn a_vote_in_term_zero_of_an_empty_log_is_accepted() {
    let disk = write(&[(vec![], Some(state(0, 0)))]);
    assert_eq!(open(&disk, SEGMENT_BYTES).unwrap().1.hard_state, state(0, 0));
}

/// Starting at index 0 would bring back the entries that the leader's snapshot has discarded.
#[test]
fn a_seal_that_reads_as_a_snapshot_does_not_move_the_start() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, SEGMENT_BYTES);
    wal.append(&[entry(1, 1, 10), entry(1, 2, 10), entry(1, 3, 10)], Some(&state(1, 1)), true).unwrap();
    wal.save_snapshot(&snapshot(2, 2)).unwrap();
    wal.append(&[], Some(&state(2, 2)), true).unwrap();
    wal.seal().unwrap();
    let path = &segments(&disk)[0];
    let starts = frames(&disk.contents(path).unwrap());
    disk.corrupt(path, |bytes| bytes[starts[starts.len() - 2] + TYPE_OFFSET] ^= 1);
    let (_, replay) = Wal::open_newest(Arc::new(disk), &dir(), options(SEGMENT_BYTES)).unwrap();
    assert_eq!((replay.start, replay.entries), (snapshot(2, 2), vec![]));
}

/// The scan begins before the snapshot, so its first entry has a lower index, but replaces nothing.
#[test]
fn a_membership_change_without_data_is_accepted_before_the_snapshot() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, SEGMENT_BYTES);
    wal.append(&[leave(1, 1), entry(1, 2, 10), entry(1, 3, 10)], Some(&state(1, 2)), true).unwrap();
    wal.save_snapshot(&snapshot(1, 2)).unwrap();
    wal.close().unwrap();
    let (_, replay) = Wal::open_newest(Arc::new(disk), &dir(), options(SEGMENT_BYTES)).unwrap();
    assert_eq!(replay.entries, [entry(1, 3, 10)]);
}

/// After a leader's snapshot, the commit index is above the last entry.
#[test]
fn a_hard_state_that_commits_a_snapshot_does_not_pass_for_an_entry() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, SEGMENT_BYTES);
    wal.append(&[entry(1, 1, 10)], Some(&state(1, 1)), true).unwrap();
    wal.save_snapshot(&snapshot(2, 2)).unwrap();
    wal.append(&[], Some(&state(2, 2)), true).unwrap();
    wal.close().unwrap();
    let path = &segments(&disk)[0];
    let starts = frames(&disk.contents(path).unwrap());
    let last_record = starts[starts.len() - 2];
    disk.corrupt(path, |bytes| bytes[last_record + TYPE_OFFSET] ^= 1);
    let error = open(&disk, SEGMENT_BYTES).expect_err("the flipped bit goes unnoticed");
    assert!(matches!(error, WalError::Corrupt { offset, .. } if offset == last_record as u64), "{error}");
}
