//! Power cuts in the middle of a commit: some of its pages are on the device and some are not, and a meta
//! page that was not flushed is there or not, or half.

use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::{Bolt, Reader};
use std::{collections::BTreeMap, fs, ops::ControlFlow, path::Path};

const PAGE: usize = 4096;
/// The unit that a device writes atomically.
const SECTOR: usize = 512;

type Records = BTreeMap<Vec<u8>, Vec<u8>>;

/// A deterministic pseudo-random number generator.
fn random(seed: u64) -> impl FnMut(u64) -> u64 {
    let mut rng = fastrand::Rng::with_seed(seed);
    move |end| rng.u64(..end)
}

/// The records of a file that must be sound.
fn read(file: &[u8]) -> Records {
    let reader = Reader::new(file.to_vec()).expect("one meta page is whole");
    reader.check().expect("a sound file");
    let mut records = Records::new();
    let visit = |key: &[u8], value: &[u8]| {
        records.insert(key.to_vec(), value.to_vec());
        ControlFlow::Continue(())
    };
    reader.scan(b"key", b"", visit).expect("readable");
    records
}

/// `before` with some of the sectors that differ in `after`; the two meta pages are left as they are.
fn cut(before: &[u8], after: &[u8], random: &mut impl FnMut(u64) -> u64) -> Vec<u8> {
    let mut file = before.to_vec();
    file.resize(after.len().max(before.len()), 0);
    for at in (2 * PAGE..after.len()).step_by(SECTOR) {
        if random(2) == 0 {
            file[at..at + SECTOR].copy_from_slice(&after[at..at + SECTOR]);
        }
    }
    file
}

#[test]
fn commits_are_atomic_across_power_cuts() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("db");
    let engine = Bolt::open(&path).expect("an empty folder");
    let mut random = random(11);
    let copy = |path: &Path| fs::read(path).expect("readable");
    // The file's contents after each of the last two commits.
    let mut older = copy(&path);
    let mut newer = older.clone();
    let mut was_buffered = false;
    for number in 0..200 {
        let mut batch = Batch::new();
        for _ in 0..=random(60) {
            let key = random(300).to_be_bytes().to_vec();
            _ = match random(3) {
                0 => batch.delete(Table::Key, key),
                _ => batch.put(Table::Key, key, vec![number as u8; random(900) as usize]),
            };
        }
        // Most commits are not synced, as in a member, which relies on its WAL.
        let durability = if random(5) == 0 { Durability::Synced } else { Durability::Buffered };
        engine.commit(&batch, durability).expect("committed");
        let newest = copy(&path);
        let half_way = cut(&newer, &newest, &mut random);
        assert_eq!(read(&half_way), read(&newer), "commit {number}: its pages touch the one before");
        // The meta page of the commit before may not be on the device yet, or be torn.
        if was_buffered {
            let mut unflushed = half_way.clone();
            unflushed[..2 * PAGE].copy_from_slice(&older[..2 * PAGE]);
            let mut torn = half_way;
            let differs = (0..2 * PAGE).find(|at| newer[*at] != older[*at]).expect("another meta page");
            torn[differs] = !torn[differs];
            for file in [unflushed, torn] {
                assert_eq!(read(&file), read(&older), "commit {number}: its pages touch the last but one");
            }
        }
        was_buffered = durability == Durability::Buffered;
        (older, newer) = (newer, newest);
    }
}
