//! Damage to the log's end: it is refused and stays as it was, or it works from then on.

use super::support::*;
use oxetcd_consensus::{
    Disk, Replay, Wal, WalError,
    disk::{MemDisk, Open},
};
use proptest::{prelude::*, sample::Index};
use std::sync::Arc;

const SEGMENT_BYTES: u64 = 4096;

#[derive(Clone, Debug)]
enum Damage {
    Truncate(Index),
    ZeroFrom(Index),
    Overwrite(Index, Vec<u8>),
    /// After the last record and this many zeros.
    Junk(usize, Vec<u8>),
    /// A further segment with these contents.
    NewSegment(Vec<u8>),
}

fn damage() -> impl Strategy<Value = Damage> {
    let junk = || prop::collection::vec(any::<u8>(), 8..600);
    prop_oneof![
        any::<Index>().prop_map(Damage::Truncate),
        any::<Index>().prop_map(Damage::ZeroFrom),
        (any::<Index>(), junk()).prop_map(|(at, junk)| Damage::Overwrite(at, junk)),
        (0usize..20, junk()).prop_map(|(gap, junk)| Damage::Junk(gap, junk)),
        prop_oneof![Just(Vec::new()), Just(vec![0; 4096]), junk()].prop_map(Damage::NewSegment),
    ]
}

fn restart(disk: &MemDisk) -> Result<(Wal, Replay), WalError> {
    Wal::open_newest(Arc::new(disk.clone()), &dir(), options(SEGMENT_BYTES))
}

/// Appends an entry, and now and then a snapshot that releases the older segments.
fn write(wal: &mut Wal, index: u64) {
    wal.append(&[entry(1, index, 300)], Some(&state(1, index)), true).unwrap();
    if index.is_multiple_of(7) {
        wal.save_snapshot(&snapshot(1, index)).unwrap();
        wal.release_to(index);
        wal.purge(2).unwrap();
    }
}

fn last_index(replay: &Replay) -> u64 {
    replay.start.index() + replay.entries.len() as u64
}

fn add_segment(disk: &MemDisk, first_index: u64, contents: &[u8]) {
    let last = segments(disk).pop().unwrap();
    let sequence = u64::from_str_radix(&last.file_name().unwrap().to_string_lossy()[..16], 16).unwrap();
    let path = dir().join(format!("{:016x}-{first_index:016x}.wal", sequence + 1));
    disk.open(&path, Open::Create).unwrap().write_at(contents, 0).unwrap();
}

fn inflict(disk: &MemDisk, damage: &Damage, last: u64) {
    let path = segments(disk).pop().unwrap();
    let end = frames(&disk.contents(&path).unwrap()).pop().unwrap();
    let overwrite =
        |at: usize, junk: &[u8]| disk.open(&path, Open::Write).unwrap().write_at(junk, at as u64).unwrap();
    match damage {
        Damage::Truncate(at) => disk.corrupt(&path, |bytes| bytes.truncate(at.index(end))),
        Damage::ZeroFrom(at) => disk.corrupt(&path, |bytes| bytes[at.index(end)..].fill(0)),
        Damage::Overwrite(at, junk) => overwrite(at.index(end), junk),
        Damage::Junk(gap, junk) => overwrite(end + gap, junk),
        Damage::NewSegment(contents) => add_segment(disk, last + 1, contents),
    }
}

fn written(last: u64) -> MemDisk {
    let disk = MemDisk::new();
    let mut wal = create(&disk, SEGMENT_BYTES);
    for index in 1..=last {
        write(&mut wal, index);
    }
    wal.seal().unwrap();
    disk
}

fn assert_keeps_working(disk: &MemDisk, last: u64) {
    for index in last..last + 25 {
        let (mut wal, replay) = restart(disk).unwrap();
        assert_eq!((last_index(&replay), &replay.metadata[..]), (index, METADATA));
        assert!(replay.entries.iter().all(|found| *found == entry(1, found.index(), 300)));
        write(&mut wal, index + 1);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16 * cases().cases, ..cases() })]

    #[test]
    fn damaged_tail_is_refused_or_fully_repaired(last in 1u64..40, damage in damage()) {
        let disk = written(last);
        inflict(&disk, &damage, last);
        let contents = || segments(&disk).iter().map(|path| disk.contents(path)).collect::<Vec<_>>();
        let before = contents();
        let kept = restart(&disk).map(|(_, replay)| last_index(&replay));
        match &damage {
            Damage::NewSegment(contents) if contents.iter().any(|byte| *byte != 0) => {
                prop_assert!(kept.is_err(), "the junk may have been entries");
            }
            Damage::Junk(..) | Damage::NewSegment(_) => {
                prop_assert_eq!(kept.as_ref().ok(), Some(&last), "no entry was hit: {:?}", kept);
            }
            _ => {}
        }
        match kept {
            Ok(kept) => assert_keeps_working(&disk, kept),
            Err(_) => prop_assert_eq!(contents(), before),
        }
    }
}

/// etcd and earlier releases leave this when they start on an empty segment.
#[test]
fn entries_in_a_segment_without_a_header_are_read() {
    let disk = written(3);
    let path = &segments(&disk)[0];
    let bytes = disk.contents(path).unwrap();
    let third = frames(&bytes)[7];
    disk.corrupt(path, |bytes| bytes[third..].fill(0));
    add_segment(&disk, 3, &bytes[third..]);
    assert_keeps_working(&disk, 3);
}

#[test]
fn empty_segment_after_an_index_gap_is_refused() {
    let disk = written(3);
    add_segment(&disk, 5, &[]);
    assert!(matches!(restart(&disk), Err(WalError::Corrupt { offset: 0, .. })));
}

#[test]
fn junk_in_place_of_the_last_records_is_refused() {
    for is_sealed in [false, true] {
        let disk = written(3);
        let path = &segments(&disk)[0];
        let (mut wal, _) = restart(&disk).unwrap();
        write(&mut wal, 4);
        if is_sealed { wal.seal() } else { wal.close() }.unwrap();
        let bytes = disk.contents(path).unwrap();
        let starts = frames(&bytes);
        let end = starts[starts.len() - 1];
        for &at in &starts[1..starts.len() - 1] {
            disk.corrupt(path, |found| {
                found.copy_from_slice(&bytes);
                found[at..end].fill(0xa5);
            });
            assert!(matches!(restart(&disk), Err(WalError::Corrupt { .. })), "{at}");
        }
    }
}
