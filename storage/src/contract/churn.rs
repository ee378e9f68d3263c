//! Disk use under steady overwrites and compactions.

use super::{Subject, open_new};
use crate::{Batch, Durability, Engine, Table};
use bytes::Bytes;
use std::{cell::Cell, fs, os::unix::fs::MetadataExt, path::Path};

/// Each size gets a run of its own. 2,100 bytes are just over half of a common page.
const VALUE_BYTES: [usize; 5] = [100, 2100, 20_000, 200_000, 1_000_000];
/// The size of the current values. A compaction runs whenever the history has grown by half as much.
const CURRENT_BYTES: usize = 4 << 20;
/// Limits the runs with small values, which would otherwise take minutes.
const KEYS_MAX: usize = 4000;
/// How many times all keys are overwritten on average, at least.
const PASSES: usize = 20;
/// A commit ends at this many bytes or records.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_RECORDS: usize = 1000;
/// The length of a revision, which is the key of a record.
const KEY_BYTES: usize = 17;
/// The largest multiple of the retained data that an engine may claim.
const MULTIPLE_MAX: u64 = 4;
/// A variable that multiplies the number of keys, for a longer measurement.
const SCALE_VARIABLE: &str = "OXETCD_CHURN_SCALE";

/// The retained data is the size of all keys and values just before a compaction.
pub(super) fn files_level_off_under_churn<S: Subject>(subject: &S) {
    assert!(subject.disk_multiple() <= MULTIPLE_MAX, "the multiple may be at most {MULTIPLE_MAX}");
    let scale = std::env::var(SCALE_VARIABLE).map_or(1, |scale| scale.parse().expect("a number"));
    for value_bytes in VALUE_BYTES {
        let keys = (CURRENT_BYTES / value_bytes).min(KEYS_MAX) * scale;
        let retained_bytes = ((keys + keys / 2) * (KEY_BYTES + value_bytes)) as u64;
        let limit_bytes = subject.disk_overhead_bytes() + subject.disk_multiple() * retained_bytes;
        let peak_bytes = churn(subject, keys, value_bytes, limit_bytes);
        let figures = format!(
            "values of {value_bytes} bytes: {} KiB of files for {} KiB of retained data",
            peak_bytes >> 10,
            retained_bytes >> 10
        );
        println!("{figures}");
        assert!(peak_bytes <= limit_bytes, "{figures}, and the bound is {} KiB", limit_bytes >> 10);
    }
}

/// Writes as a member does: a put appends a revision, and a compaction deletes the superseded ones. Returns
/// the largest size that the files had after a commit.
///
/// With small values, [`PASSES`] write less than `limit_bytes`, so even an engine that never reclaims space
/// would stay below it. The run therefore continues until the files are smaller than all values written so
/// far, which proves that space is reclaimed, or until they exceed the limit.
fn churn<S: Subject>(subject: &S, keys: usize, value_bytes: usize, limit_bytes: u64) -> u64 {
    let (dir, engine) = open_new(subject);
    let mut rng = fastrand::Rng::with_seed(1);
    // Values are slices of this, so that they do not compress.
    let mut noise = vec![0; 2 * BATCH_BYTES];
    rng.fill(&mut noise);
    let noise = Bytes::from(noise);
    let peak_bytes = Cell::new(0);
    let commit = |batch: &mut Batch| {
        batch.put(Table::Meta, "consistent_index", vec![0; 8]);
        engine.commit(batch, Durability::Buffered).expect("commit");
        peak_bytes.set(peak_bytes.get().max(allocated_bytes(dir.path())));
    };
    let puts_per_batch = (BATCH_BYTES / value_bytes).min(BATCH_RECORDS);
    let mut current: Vec<usize> = (0..keys).collect();
    let mut next_revision = 0;
    while peak_bytes.get() <= limit_bytes {
        let written_bytes = (next_revision * value_bytes) as u64;
        if next_revision >= PASSES * keys && allocated_bytes(dir.path()) < written_bytes {
            break;
        }
        let revisions: Vec<usize> = (next_revision..).take(keys / 2).collect();
        next_revision += revisions.len();
        let mut superseded = Vec::new();
        for revisions in revisions.chunks(puts_per_batch) {
            let mut batch = Batch::new();
            for &revision in revisions {
                let start = rng.usize(..BATCH_BYTES);
                batch.put(Table::Key, record_key(revision), noise.slice(start..start + value_bytes));
                // The first revisions create the keys.
                if revision >= keys {
                    superseded.push(std::mem::replace(&mut current[rng.usize(..keys)], revision));
                }
            }
            commit(&mut batch);
        }
        superseded.sort_unstable();
        for revisions in superseded.chunks(BATCH_RECORDS) {
            let mut batch = Batch::new();
            for &revision in revisions {
                batch.delete(Table::Key, record_key(revision));
            }
            commit(&mut batch);
        }
    }
    peak_bytes.get()
}

fn record_key(revision: usize) -> Vec<u8> {
    [&(revision as u64).to_be_bytes()[..], b"_", &[0; 8]].concat()
}

/// The disk space of a file or a directory tree. Files that the engine removes meanwhile count as empty.
fn allocated_bytes(path: &Path) -> u64 {
    let own_bytes = path.metadata().map_or(0, |file| file.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own_bytes + entries.map(|entry| allocated_bytes(&entry.path())).sum::<u64>()
}
