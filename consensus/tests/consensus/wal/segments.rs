//! Many segments: cutting, opening in the middle, removing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use oxetcd_consensus::disk::{Fault, MemDisk, Open};
use oxetcd_consensus::raftpb::{Entry, HardState};
use oxetcd_consensus::{Disk, OsDisk, Wal, WalError, walpb};

use super::support::*;

/// A log of entries 1 to `last` over several segments.
fn long_log(disk: &MemDisk, last: u64) -> Wal {
    let mut wal = create(disk, 4096);
    for index in 1..=last {
        wal.append(&[entry(1, index, 500)], Some(&state(1, index)), true).unwrap();
    }
    wal
}

#[test]
fn a_log_is_opened_at_its_newest_valid_snapshot() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 4096);
    for index in 1..=40 {
        wal.append(&[entry(1, index, 500)], Some(&state(1, index)), true).unwrap();
        if index % 10 == 0 {
            wal.save_snapshot(&snapshot(1, index - 3)).unwrap();
        }
    }
    // Simulate a follower that saved a snapshot but not the new commit index. etcd writes them separately; we
    // write them together, so the last record is erased.
    wal.save_snapshot(&snapshot(1, 99)).unwrap();
    wal.close().unwrap();
    disk.corrupt(segments(&disk).last().unwrap(), |bytes| {
        let frames = frames(bytes);
        bytes[frames[frames.len() - 2]..].fill(0);
    });
    let (_, replay) = Wal::open_newest(Arc::new(disk.clone()), &dir(), options(4096)).unwrap();
    assert_eq!(replay.start, snapshot(1, 37));
    assert_eq!(replay.entries, (38..=40).map(|index| entry(1, index, 500)).collect::<Vec<_>>());
    assert_eq!(replay.hard_state, state(1, 40));

    // Any other snapshot that the log knows is good too.
    let (_, replay) = Wal::open(Arc::new(disk.clone()), &dir(), &snapshot(1, 17), options(4096)).unwrap();
    assert_eq!(replay.entries.len(), 23);
    let missing = Wal::open(Arc::new(disk.clone()), &dir(), &snapshot(1, 18), options(4096)).err().unwrap();
    assert!(matches!(missing, WalError::SnapshotNotFound(18)), "{missing}");
    let other = Wal::open(Arc::new(disk.clone()), &dir(), &snapshot(2, 17), options(4096)).err().unwrap();
    assert!(matches!(other, WalError::SnapshotMismatch { index: 17, .. }), "{other}");
}

#[test]
fn later_entries_replace_earlier_ones() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 4096);
    wal.append(&(1..=5).map(|index| entry(1, index, 10)).collect::<Vec<_>>(), Some(&state(1, 2)), true)
        .unwrap();
    wal.append(&[entry(2, 3, 20)], Some(&state(2, 2)), true).unwrap();
    wal.append(&[entry(2, 4, 30)], None, true).unwrap();
    wal.close().unwrap();
    let (_, replay) = open(&disk, 4096).unwrap();
    let expected = [entry(1, 1, 10), entry(1, 2, 10), entry(2, 3, 20), entry(2, 4, 30)];
    assert_eq!(replay.entries, expected);
}

#[test]
fn released_segments_are_purged_and_held_ones_stay() {
    let disk = MemDisk::new();
    let mut wal = long_log(&disk, 60);
    let all = segments(&disk);
    assert!(all.len() > 7, "{all:?}");
    assert_eq!(wal.purge(3).unwrap(), 0, "all are held");
    wal.save_snapshot(&snapshot(1, 50)).unwrap();
    wal.release_to(50);
    assert_eq!(wal.purge(all.len()).unwrap(), 0, "there are not too many");
    let removed = wal.purge(1).unwrap();
    assert!(removed > 5, "{removed}");
    wal.append(&[entry(1, 61, 500)], None, true).unwrap();
    wal.close().unwrap();
    let (_, replay) = Wal::open_newest(Arc::new(disk.clone()), &dir(), options(4096)).unwrap();
    assert_eq!(replay.entries.first().map(|entry| entry.index()), Some(51));
    assert_eq!(replay.entries.len(), 11);
    let error = open(&disk, 4096).err().unwrap();
    assert!(matches!(error, WalError::NoSegmentFor(0)), "{error}");
}

#[test]
fn segments_left_by_an_earlier_run_are_purged_too() {
    let disk = MemDisk::new();
    let mut wal = long_log(&disk, 60);
    wal.save_snapshot(&snapshot(1, 50)).unwrap();
    wal.close().unwrap();
    let before = segments(&disk).len();
    let (mut wal, _) = Wal::open_newest(Arc::new(disk.clone()), &dir(), options(4096)).unwrap();
    let removed = wal.purge(2).unwrap();
    assert!(removed > 0 && before - removed >= 2, "{before} {removed}");
    assert_eq!(segments(&disk).len(), before - removed);
}

#[test]
fn unlinked_segments_are_returned_open() {
    let disk = MemDisk::new();
    let mut wal = long_log(&disk, 60);
    let before = segments(&disk).len();
    wal.release_to(50);
    let files = wal.unlink_old(before - 2).unwrap();
    assert_eq!((files.len(), segments(&disk).len()), (2, before - 2));
    assert!(files.iter().all(|file| file.len().unwrap() >= 4096));
}

#[test]
fn a_missing_segment_is_named() {
    let disk = MemDisk::new();
    drop(long_log(&disk, 40));
    let gone = segments(&disk)[2].clone();
    disk.remove_file(&gone).unwrap();
    let error = open(&disk, 4096).err().unwrap();
    assert!(matches!(error, WalError::MissingSegment { .. }), "{error}");
}

#[test]
fn missing_wal_returns_not_found() {
    let disk = MemDisk::new();
    let error = open(&disk, 4096).err().unwrap();
    assert!(matches!(error, WalError::NotFound(_)), "{error}");
}

#[test]
fn a_full_disk_is_an_error_that_loses_nothing_acknowledged() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 4096);
    disk.set_capacity(Some(20_000));
    let mut acknowledged = 0;
    let error = loop {
        match wal.append(&[entry(1, acknowledged + 1, 700)], None, true) {
            Ok(()) => acknowledged += 1,
            Err(error) => break error,
        }
    };
    assert!(
        error.to_string().contains("no storage space") || error.to_string().contains("storage"),
        "{error}"
    );
    let again = wal.append(&[entry(1, acknowledged + 1, 1)], None, true).err().unwrap();
    assert!(matches!(again, WalError::Poisoned(_)), "{again}");
    assert!(matches!(wal.close(), Err(WalError::Poisoned(_))));
    disk.set_capacity(None);
    let (_, replay) = open(&disk, 4096).unwrap();
    assert!(replay.entries.len() as u64 >= acknowledged);
}

#[test]
fn a_failed_sync_stops_the_log_for_good() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 4096);
    disk.fail_after(1, Fault::Error(std::io::ErrorKind::Other));
    wal.append(&[entry(1, 1, 10)], None, true).unwrap_err();
    for _ in 0..2 {
        let error = wal.sync().unwrap_err();
        assert!(matches!(error, WalError::Poisoned(_)), "{error}");
    }
}

#[test]
fn snapshot_record_needs_conf_state() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 4096);
    let mut record = snapshot(1, 5);
    record.conf_state = None;
    let error = wal.save_snapshot(&record).unwrap_err();
    assert!(matches!(error, WalError::NoConfState(5)), "{error}");
    wal.save_snapshot(&snapshot(1, 5)).unwrap();
}

/// Runs `write`, reopens the WAL, and returns its contents.
fn reopened(write: impl FnOnce(&mut Wal)) -> (walpb::Snapshot, Vec<(u64, u64)>, HardState) {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 4096);
    write(&mut wal);
    wal.close().unwrap();
    let (_, replay) = Wal::open_newest(Arc::new(disk), &dir(), options(4096)).unwrap();
    let entries = replay.entries.iter().map(|entry| (entry.term(), entry.index())).collect();
    (replay.start, entries, replay.hard_state)
}

fn entries(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Vec<Entry> {
    indexes.map(|index| entry(term, index, 5)).collect()
}

/// Entries that a new leader's shorter log truncated must stay truncated.
#[test]
fn truncated_entries_do_not_reappear_after_snapshot() {
    let (start, found, _) = reopened(|wal| {
        wal.append(&entries(1, 1..=6), Some(&state(1, 3)), true).unwrap();
        wal.append(&entries(2, 4..=5), Some(&state(2, 5)), true).unwrap();
        wal.save_snapshot(&snapshot(2, 5)).unwrap();
    });
    assert_eq!((start, found), (snapshot(2, 5), vec![]));
}

/// A leader's snapshot replaces a log that conflicts with it.
#[test]
fn entries_that_conflict_with_snapshot_are_discarded() {
    let (start, found, hard_state) = reopened(|wal| {
        wal.append(&entries(1, 1..=6), Some(&state(1, 3)), true).unwrap();
        wal.save_snapshot(&snapshot(2, 5)).unwrap();
    });
    assert_eq!((start, found), (snapshot(2, 5), vec![]));
    // The vote was for the other term.
    assert_eq!(hard_state, HardState { term: Some(2), vote: Some(0), commit: Some(5) });
    let (start, found, _) = reopened(|wal| {
        wal.append(&entries(1, 1..=6), Some(&state(1, 3)), true).unwrap();
        wal.save_snapshot(&snapshot(2, 4)).unwrap();
        wal.append(&entries(2, 5..=5), Some(&state(2, 4)), true).unwrap();
        // A second record of the same snapshot does not discard later entries.
        wal.save_snapshot(&snapshot(2, 4)).unwrap();
    });
    assert_eq!((start, found), (snapshot(2, 4), vec![(2, 5)]));
}

#[test]
fn local_snapshot_keeps_later_entries() {
    let (start, found, hard_state) = reopened(|wal| {
        wal.append(&entries(1, 1..=6), Some(&state(1, 5)), true).unwrap();
        wal.save_snapshot(&snapshot(1, 4)).unwrap();
    });
    assert_eq!((start, found, hard_state), (snapshot(1, 4), vec![(1, 5), (1, 6)], state(1, 5)));
}

/// After a power cut at any point, the WAL holds either the old log, or the leader's snapshot with a prefix
/// of the later entries.
#[test]
fn a_leaders_snapshot_and_what_follows_it_survive_in_order() {
    for seed in 0..200 {
        let disk = MemDisk::new();
        let mut wal = create(&disk, 4096);
        wal.append(&entries(1, 1..=6), Some(&state(1, 3)), true).unwrap();
        disk.fail_after(seed % 5, Fault::Error(std::io::ErrorKind::Other));
        let behind: Vec<_> = (6..=9).map(|index| entry(2, index, 700)).collect();
        let _ =
            wal.save_snapshot(&snapshot(2, 5)).and_then(|()| wal.append(&behind, Some(&state(2, 7)), true));
        disk.crash(seed);
        let (_, replay) = Wal::open_newest(Arc::new(disk), &dir(), options(4096)).unwrap();
        match replay.start.index() {
            0 => assert_eq!(replay.entries, entries(1, 1..=6), "seed {seed}"),
            _ => assert!(behind.starts_with(&replay.entries), "seed {seed}: {:?}", replay.entries),
        }
    }
}

#[test]
fn zeros_written_ahead_cover_no_entry_and_do_not_extend_a_segment() {
    const SEGMENT_BYTES: u64 = 900_000;
    let disk = MemDisk::new();
    let mut wal = create(&disk, SEGMENT_BYTES);
    let entries: Vec<_> = (1..=170).map(|index| entry(1, index, 5000)).collect();
    for (at, appended) in entries.chunks(1).enumerate() {
        wal.append(appended, None, at % 3 != 0).unwrap();
    }
    drop(wal);
    disk.crash(1);
    assert_eq!(disk.contents(&segments(&disk)[0]).unwrap().len() as u64, SEGMENT_BYTES);
    assert!(open(&disk, SEGMENT_BYTES).unwrap().1.entries == entries);
}

#[test]
fn a_log_opens_on_a_disk_without_room_for_a_whole_segment() {
    let disk = MemDisk::new();
    drop(long_log(&disk, 1));
    // A crash leaves the spare segment. This disk counts its space even after it is removed.
    disk.open(&dir().join("0.tmp"), Open::Create).unwrap().allocate(4096).unwrap();
    disk.set_capacity(Some(6000));
    let (mut wal, replay) = open(&disk, 4096).unwrap();
    assert_eq!(replay.entries.len(), 1);
    wal.append(&[entry(1, 2, 500)], None, true).unwrap();
    drop(wal);
    assert_eq!(open(&disk, 4096).unwrap().1.entries.len(), 2);
}

#[test]
fn read_only_segments_are_purged() {
    let root = tempfile::tempdir().unwrap();
    let mut wal = Wal::create(Arc::new(OsDisk), root.path(), METADATA, options(4096)).unwrap();
    for index in 1..=30 {
        wal.append(&[entry(1, index, 500)], Some(&state(1, index)), false).unwrap();
    }
    wal.save_snapshot(&snapshot(1, 30)).unwrap();
    wal.release_to(30);
    // This restricts only users other than root.
    let oldest = root.path().join("0000000000000000-0000000000000000.wal");
    fs::set_permissions(&oldest, fs::Permissions::from_mode(0o400)).unwrap();
    assert!(wal.purge(1).unwrap() > 0);
    assert!(!oldest.exists());
}
