//! The LMDB engine: a memory-mapped B+ tree in one file, with many readers beside one writer.
//!
//! * **Reads** parse LMDB's pages directly with `pread`, under a read transaction that keeps them stable. That is
//!   cheaper than page faults, adds no resident memory, and turns damage into an error instead of a crash. Reads never
//!   wait for a writer. Writes and page allocation are left to LMDB.
//! * **The file grows automatically.** The map is reserved far larger than any expected file. Disk space is
//!   preallocated before each commit, so a full disk is detected before anything is written.
//! * **Commits.** `Synced` syncs the pages, then the meta page. `Buffered` leaves the meta page to the next commit's
//!   sync: half as many syncs, and a power cut undoes at most the last batch.
//! * **Defragmentation** copies one view of the file into a compact new one, paced to leave disk time for others.
//!   Concurrent commits are replayed on the copy, and block only while the last few are. Open readers finish on the old
//!   file.
//! * **Long values** are split into page-sized pieces, so that a commit needs no consecutive free pages: see `rest`.
//! * **Keys** may have any length from 1 byte; see `long_keys` for those beyond LMDB's 511.
//!
//! One process (and one [`Lmdb`] in it) may use a directory at a time. The file belongs to the machine's byte
//! order and page size; move data between machines by snapshots.
//!
//! LMDB keeps no checksums. A file with a wrong header, another application's content or a missing end is rejected at
//! open, and damaged pages are detected when read. Flipped bytes inside a record are not detected here; etcd's
//! corruption checks compare members' hashes.

mod checkpoint;
mod copy;
mod engine;
mod env;
mod error;
mod files;
mod format;
mod long_keys;
mod lookup;
mod open;
mod os;
mod page;
mod pages;
mod part;
mod raw;
mod reader;
mod resident;
mod rest;
mod scan;
mod space;

pub use engine::Lmdb;

/// How to open the engine.
#[derive(Clone, Debug)]
pub struct Options {
    /// Address space to reserve for the file's map. It costs neither memory nor disk. Less is reserved if less is
    /// available; a file that outgrows it is remapped.
    pub reserve_bytes: u64,
    /// Size of the data file at which writes fail with [`Error::Full`](oxetcd_storage::Error::Full). A batch that
    /// deletes, and writes at most 64 KiB, may exceed it by 1/64, within 1 to 64 MiB. `None` for no limit.
    pub max_bytes: Option<u64>,
    /// Resident size of the mapped file above which its pages are released from this process. They stay in the page
    /// cache. Linux only.
    pub resident_bytes: usize,
}

impl Default for Options {
    fn default() -> Self {
        // 1 TiB, or what a 32-bit process can spare.
        let reserve_bytes = if usize::BITS >= 64 { 1 << 40 } else { 1 << 29 };
        Options { reserve_bytes, max_bytes: None, resident_bytes: 24 << 20 }
    }
}

impl Options {
    /// Largest size of the map.
    fn map_limit_bytes(&self) -> u64 {
        self.max_bytes.map_or(u64::MAX >> 1, |max| max.saturating_add(space::spare_bytes(max)))
    }
}
