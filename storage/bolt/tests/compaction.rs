//! Making room needs little room: the memory, the file and the pages in use of a compaction, with records of
//! mixed sizes.
//!
//! The peak of memory belongs to the process, so these tests have their own, and take turns.

use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Size, Table, contract::Model, internal::commit_in_pieces,
};
use oxetcd_storage_bolt::{Bolt, Reader};
use proptest::prelude::*;
use std::{
    fs,
    ops::ControlFlow,
    sync::{Mutex, PoisonError},
};
use tempfile::TempDir;

const MIB: u64 = 1 << 20;
/// A commit copies 8 MiB, and holds their old and new pages. The rest is for the last leaves and for the
/// allocator.
const MEMORY_BYTES: u64 = 32 * MIB;
/// The pages that a commit replaces are reused by the one after the next.
const GROWTH_BYTES: u64 = 32 * MIB;

static TURN: Mutex<()> = Mutex::new(());

fn key(number: usize) -> Vec<u8> {
    (number as u64).to_be_bytes().to_vec()
}

fn value(number: usize, bytes: usize) -> Vec<u8> {
    vec![number as u8; bytes]
}

/// A store whose records repeat a pattern of lengths.
struct Filled {
    dir: TempDir,
    engine: Bolt,
    lengths: Vec<usize>,
}

impl Filled {
    fn new(pattern: &[usize], total_bytes: u64, is_defragmented: bool) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let engine = Bolt::open(dir.path().join("db")).unwrap();
        let rounds = total_bytes as usize / pattern.iter().map(|bytes| bytes + 24).sum::<usize>();
        let lengths = pattern.repeat(rounds.clamp(2, 5000));
        let mut batch = Batch::new();
        let mut batch_bytes = 0;
        for (number, &bytes) in lengths.iter().enumerate() {
            batch.put(Table::Key, key(number), value(number, bytes));
            batch_bytes += bytes as u64;
            if batch_bytes >= 2 * MIB || number + 1 == lengths.len() {
                engine.commit(&std::mem::take(&mut batch), Durability::Buffered).unwrap();
                batch_bytes = 0;
            }
        }
        if is_defragmented {
            engine.defragment().unwrap();
        }
        Filled { dir, engine, lengths }
    }

    /// Deletes as a compaction does, and checks what is left. Returns the sizes before and after, and the
    /// peak of memory.
    fn compact(self, is_deleted: impl Fn(usize) -> bool) -> (Size, Size, u64) {
        let mut batch = Batch::new();
        for n in (0..self.lengths.len()).filter(|n| is_deleted(*n)) {
            _ = batch.delete(Table::Key, key(n));
        }
        batch.put(Table::Meta, "finished", "yes");
        let before = self.engine.size().unwrap();
        let memory_bytes = added_memory(|| {
            commit_in_pieces(&batch, &|piece| self.engine.commit(piece, Durability::Buffered)).unwrap();
        });
        let after = self.engine.size().unwrap();
        let mut kept = self.lengths.iter().enumerate().filter(|(number, _)| !is_deleted(*number));
        let visit = &mut |found_key: &[u8], found_value: &[u8]| {
            let (number, &bytes) = kept.next().expect("a deleted record is left");
            assert!(found_key == key(number) && found_value == value(number, bytes), "record {number}");
            ControlFlow::Continue(())
        };
        self.engine.scan(Table::Key, b"", None, visit).unwrap();
        assert_eq!(kept.next(), None);
        assert_eq!(self.engine.get(Table::Meta, b"finished").unwrap().unwrap(), "yes");
        drop(self.engine);
        Reader::open(self.dir.path().join("db")).unwrap().check().unwrap();
        (before, after, memory_bytes)
    }
}

/// How far the resident memory rises during `work`; 0 on a system that does not tell.
fn added_memory(work: impl FnOnce()) -> u64 {
    let peak = || -> Option<u64> {
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    };
    // Resets the peak to the present value.
    let before = fs::write("/proc/self/clear_refs", "5").ok().and_then(|()| peak());
    work();
    before.zip(peak()).map_or(0, |(before, after)| after.saturating_sub(before))
}

fn assert_bounded((before, after, memory_bytes): (Size, Size, u64)) {
    assert!(memory_bytes <= MEMORY_BYTES, "{} MiB of memory", memory_bytes / MIB);
    assert!(after.total_bytes <= before.total_bytes + GROWTH_BYTES, "{before:?} became {after:?}");
    assert!(after.in_use_bytes <= before.in_use_bytes, "{before:?} became {after:?}");
}

/// From a byte to a megabyte, with each power of two equally likely.
fn length(bits: std::ops::RangeInclusive<u32>) -> impl Strategy<Value = usize> {
    bits.prop_flat_map(|bits| (1_usize << bits).div_ceil(2)..=1 << bits)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, max_shrink_iters: 40, ..ProptestConfig::default() })]

    #[test]
    fn deletions_never_add_pages(
        // Records of about a page pack worst.
        usual in prop_oneof![1 => length(0..=20), 3 => length(11..=13)],
        usual_count in 1..200_usize,
        others in prop::collection::vec(length(0..=20), 0..3),
        period in 1..20_usize,
    ) {
        let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let pattern = [vec![usual; usual_count.min(1 + MIB as usize / usual)], others].concat();
        for is_defragmented in [false, true] {
            assert_bounded(Filled::new(&pattern, MIB, is_defragmented).compact(|number| number % period == 0));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3, max_shrink_iters: 4, ..ProptestConfig::default() })]

    #[test]
    fn a_compaction_beside_large_records_is_bounded(
        large in length(16..=20),
        others in prop::collection::vec(length(0..=9), 1..5),
        deleted in 0..4_usize,
    ) {
        let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let pattern = [&[large], &others[..]].concat();
        for is_defragmented in [false, true] {
            let filled = Filled::new(&pattern, 70 * MIB, is_defragmented);
            assert_bounded(filled.compact(|number| number % pattern.len() == 1 + deleted % others.len()));
        }
    }
}

#[test]
fn deleting_tiny_records_from_the_leaves_of_large_ones_is_bounded() {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    assert_bounded(Filled::new(&[300_000, 4, 4, 4], 70 * MIB, true).compact(|number| number % 4 == 3));
}

#[test]
fn a_small_leaf_does_not_copy_a_neighbour_that_it_cannot_join() {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let (before, after, _) = Filled::new(&[300_000, 4, 4], 7 * MIB, false).compact(|number| number % 3 == 2);
    assert!(after.total_bytes < before.total_bytes + MIB / 4, "{before:?} became {after:?}");
}

#[test]
fn a_packed_file_does_not_grow_when_each_leaf_loses_a_record() {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    assert_bounded(Filled::new(&[2100], 4 * MIB, true).compact(|number| number % 7 == 0));
}

#[test]
fn only_a_compaction_is_committed_in_pieces_and_its_other_changes_are_last() {
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    // Leaves of a megabyte, of which a commit copies nine before it ends.
    for (leaves, is_compaction, is_divided) in [(7, true, false), (20, true, true), (20, false, false)] {
        let Filled { dir, engine, .. } = Filled::new(&[1_000_000, 4], leaves * MIB, true);
        let mut batch = Batch::new();
        for leaf in 0..leaves as usize {
            _ = batch.delete(Table::Key, key(2 * leaf + 1));
        }
        batch.put(Table::Key, key(1000), "new").put(Table::Alarm, "first", "").put(Table::Meta, "last", "");
        let old = Model::read(&engine);
        let mut new = Model::read(&engine);
        new.apply(&batch);
        let pinned = engine.checkpoint().unwrap();
        let first = transaction(&dir);
        let commit = |batch: &Batch| engine.commit(batch, Durability::Synced);
        if is_compaction { commit_in_pieces(&batch, &commit) } else { commit(&batch) }.unwrap();
        assert_eq!(transaction(&dir) - first > 1, is_divided, "{leaves} leaves");
        assert!(Model::read(&engine) == new, "after the last piece");
        assert_eq!(count(&*pinned), old.table(Table::Key).len());

        // A power cut that loses the last meta page leaves the commit before it.
        let mut file = fs::read(dir.path().join("db")).unwrap();
        file[(transaction(&dir) % 2 * 4096) as usize..][..4096].fill(0);
        fs::write(dir.path().join("cut"), file).unwrap();
        let cut = Model::read(&Bolt::open(dir.path().join("cut")).unwrap());
        assert!(cut.table(Table::Alarm).is_empty() && cut.table(Table::Meta).is_empty());
        let lost: Vec<_> =
            old.table(Table::Key).keys().filter(|key| !cut.table(Table::Key).contains_key(*key)).collect();
        assert_eq!(!lost.is_empty(), is_divided);
        assert!(
            lost.iter().enumerate().all(|(leaf, lost)| lost[..] == key(2 * leaf + 1)),
            "the oldest go first"
        );
        assert_eq!(cut.table(Table::Key).len() + lost.len(), old.table(Table::Key).len());
    }
}

/// The id of the newest commit, from the meta pages.
fn transaction(dir: &TempDir) -> u64 {
    let file = fs::read(dir.path().join("db")).unwrap();
    [64, 4096 + 64]
        .map(|at| u64::from_le_bytes(file[at..at + 8].try_into().unwrap()))
        .into_iter()
        .max()
        .unwrap()
}

fn count(view: &dyn Checkpoint) -> usize {
    let mut count = 0;
    let visit = &mut |_: &[u8], _: &[u8]| {
        count += 1;
        ControlFlow::Continue(())
    };
    view.scan(Table::Key, b"", visit).unwrap();
    count
}
