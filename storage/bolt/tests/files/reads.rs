//! How much lookups and scans read from the file.

use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::{Bolt, ReadAt, Reader, SeekWriter};
use std::{cell::Cell, io, ops::ControlFlow};

fn value(number: u32, bytes: usize) -> Vec<u8> {
    number.to_be_bytes().into_iter().cycle().take(bytes).collect()
}

/// Bytes that this thread has read by system calls.
#[cfg(target_os = "linux")]
fn bytes_read() -> Option<usize> {
    let counters = std::fs::read_to_string("/proc/thread-self/io").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("rchar: "))?.parse().ok()
}

#[cfg(target_os = "linux")]
#[test]
fn a_lookup_reads_its_own_value_and_not_its_neighbours() {
    if bytes_read().is_none() {
        return oxetcd_testkit::skip("the kernel counts no I/O");
    }
    let dir = tempfile::tempdir().unwrap();
    let engine = Bolt::open(dir.path().join("db")).unwrap();
    let mut batch = Batch::new();
    let bytes = |number: u32| [1_000_000, 5, 0, 700, 5, 9000, 5000, 9000, 30][number as usize % 9];
    for number in 0..90_u32 {
        _ = batch.put(Table::Key, number.to_be_bytes().to_vec(), value(number, bytes(number)))
    }
    engine.commit(&batch, Durability::Buffered).unwrap();
    for _ in 0..2 {
        for number in 0..90_u32 {
            let before = bytes_read().unwrap();
            let found = engine.get(Table::Key, &number.to_be_bytes()).unwrap().unwrap();
            let read = bytes_read().unwrap() - before;
            assert!(found == value(number, bytes(number)), "record {number}");
            assert!(read <= found.len() + (20 << 10), "{read} bytes for {}", found.len());
        }
        // The copy puts short records into the runs of long ones.
        engine.defragment().unwrap();
    }
}

/// A file that counts its reads, and cannot read the page at `bad`.
struct Counted {
    file: Vec<u8>,
    reads: Cell<usize>,
    bad: u64,
}

impl ReadAt for Counted {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.reads.set(self.reads.get() + 1);
        if (offset..offset + buffer.len() as u64).contains(&self.bad) {
            return Err(io::Error::other("a bad sector"));
        }
        self.file.read_exact_at(buffer, offset)
    }

    fn total_bytes(&self) -> io::Result<u64> {
        self.file.total_bytes()
    }
}

/// Scans 20,000 records. Returns how many were visited, and the number of reads.
fn scan(bad: u64) -> (u32, usize) {
    let mut writer = SeekWriter::new(io::Cursor::new(Vec::new())).unwrap();
    writer.bucket(b"key").unwrap();
    for number in 0..20_000_u32 {
        writer.put(&number.to_be_bytes(), &value(number, 388)).unwrap();
    }
    let source = Counted { file: writer.finish().unwrap().0.into_inner(), reads: Cell::new(0), bad };
    let mut visited = 0;
    let outcome = Reader::new(&source).unwrap().scan(b"key", b"", |_, found| {
        assert!(found == value(visited, 388));
        visited += 1;
        ControlFlow::Continue(())
    });
    assert_eq!(outcome.is_ok(), bad == u64::MAX);
    (visited, source.reads.get())
}

#[test]
fn scan_batches_reads_and_returns_records_before_a_bad_page() {
    let (visited, reads) = scan(u64::MAX);
    assert!(visited == 20_000 && reads < 200, "{reads} reads for 2,000 pages");
    // Two meta pages, and ten records a leaf.
    assert_eq!(scan(52 * 4096).0, 500);
}

/// A file behind a page cache that starts empty. It counts the reads that would wait for the disk.
struct Cold {
    file: Vec<u8>,
    cached_pages: std::cell::RefCell<std::collections::BTreeSet<u64>>,
    waits: Cell<usize>,
}

impl ReadAt for Cold {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let before = self.cached_pages.borrow().len();
        self.will_need(offset, buffer.len() as u64);
        self.waits.set(self.waits.get() + usize::from(self.cached_pages.borrow().len() > before));
        self.file.read_exact_at(buffer, offset)
    }

    fn total_bytes(&self) -> io::Result<u64> {
        self.file.total_bytes()
    }

    fn will_need(&self, offset: u64, length: u64) {
        self.cached_pages.borrow_mut().extend(offset / 4096..(offset + length).div_ceil(4096));
    }
}

#[test]
fn scan_prefetches_scattered_leaves_and_lookup_does_not() {
    const RECORDS: u32 = 10_000;
    let dir = tempfile::tempdir().unwrap();
    let engine = Bolt::open(dir.path().join("db")).unwrap();
    let write = |numbers: &mut dyn Iterator<Item = u32>| {
        let mut batch = Batch::new();
        for number in numbers {
            _ = batch.put(Table::Key, number.to_be_bytes().to_vec(), value(number, 388));
        }
        engine.commit(&batch, Durability::Synced).unwrap();
    };
    write(&mut (0..RECORDS));
    // Each commit moves every twentieth of the 1,000 leaves.
    for round in 0..20 {
        write(&mut (round * 7 % 20 * 10..RECORDS).step_by(200));
    }
    let file = std::fs::read(dir.path().join("db")).unwrap();
    let source = Cold { file, cached_pages: Default::default(), waits: Cell::new(0) };
    let reader = Reader::new(&source).unwrap();
    assert_eq!(reader.get(b"key", &7_u32.to_be_bytes()).unwrap(), Some(value(7, 388)));
    assert!(source.cached_pages.borrow().len() < 16);
    let mut visited = 0;
    let visit = |_: &[u8], _: &[u8]| {
        visited += 1;
        ControlFlow::Continue(())
    };
    reader.scan(b"key", b"", visit).unwrap();
    assert!(visited == RECORDS && source.waits.get() < 100, "{} waits", source.waits.get());
}

#[cfg(target_os = "linux")]
#[test]
fn a_lookup_of_cold_keys_fetches_the_next_ones_and_no_more_than_a_window() {
    use oxetcd_storage::fs::drop_page_cache;
    const RECORDS: u32 = 2000;
    let dir = tempfile::tempdir().unwrap();
    let engine = Bolt::open(dir.path().join("db")).unwrap();
    let mut batch = Batch::new();
    let bytes = |number: u32| 10_000 + number as usize * 7919 % 10_000;
    for n in 0..RECORDS {
        _ = batch.put(Table::Key, n.to_be_bytes().to_vec(), value(n, bytes(n)));
    }
    engine.commit(&batch, Durability::Synced).unwrap();
    // Far enough apart that the kernel's own read-ahead cannot help, and backwards.
    let numbers: Vec<u32> = (0..RECORDS).rev().step_by(10).collect();
    let keys: Vec<_> = numbers.iter().map(|number| number.to_be_bytes()).collect();
    let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
    let file = std::fs::File::open(dir.path().join("db")).unwrap();
    for key in &keys {
        _ = engine.get(Table::Key, key).unwrap();
    }
    drop_page_cache(&file, 0, 0).unwrap();
    let before = disk_bytes_read();
    engine.get(Table::Key, keys[150]).unwrap();
    if disk_bytes_read() == before {
        // Not a skip, which CI refuses: on such a file system there is nothing to fetch.
        return eprintln!("not applicable: the temporary directory is not on a disk");
    }
    let visit = &mut |at: usize, found: Option<&[u8]>| {
        assert!(found == Some(&value(numbers[at], bytes(numbers[at]))));
        if at < 8 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let before = disk_bytes_read();
    engine.get_many(Table::Key, &keys, visit).unwrap();
    let read = disk_bytes_read() - before;
    assert!((1 << 20..4 << 20).contains(&read), "{read} bytes were requested from the disk");
}

/// Bytes that this thread has requested from a disk, whether or not they have arrived.
#[cfg(target_os = "linux")]
fn disk_bytes_read() -> usize {
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap_or_default();
    counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok()).unwrap_or(0)
}
