//! Readers never write to a log, and its owner locks out other processes of any version.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use nix::fcntl::{FcntlArg, Flock, FlockArg, fcntl};
use nix::libc;
use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::{Disk, OsDisk, Wal, WalError};

use super::support::*;

/// A log whose last record is just being written: a reader sees only its beginning.
fn half_written() -> MemDisk {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 64 << 10);
    wal.append(&[entry(1, 1, 300)], Some(&state(1, 1)), true).unwrap();
    wal.append(&[entry(1, 2, 5000)], None, true).unwrap();
    wal.close().unwrap();
    let path = &segments(&disk)[0];
    let starts = frames(&disk.contents(path).unwrap());
    let last = starts[starts.len() - 2];
    disk.corrupt(path, |bytes| bytes[(last + 700).next_multiple_of(512)..].fill(0));
    disk
}

#[test]
fn reading_a_log_leaves_every_byte_and_name_as_it_was() {
    let disk = half_written();
    let seen = |disk: &MemDisk| {
        let names = disk.list(&dir()).unwrap();
        names.into_iter().map(|name| (disk.contents(&dir().join(&name)), name)).collect::<Vec<_>>()
    };
    let before = seen(&disk);
    let changes = disk.changes();
    let replay = Wal::read_newest(&disk, &dir()).unwrap();
    assert_eq!(replay.entries, [entry(1, 1, 300)]);
    assert!(!replay.repaired);
    assert_eq!((seen(&disk), disk.changes()), (before, changes));
    // Opening the log for writing repairs it.
    let (_, replay) = open(&disk, 64 << 10).unwrap();
    assert!(replay.repaired);
}

#[test]
fn a_log_in_use_is_not_read() {
    let disk = MemDisk::new();
    let mut wal = create(&disk, 64 << 10);
    wal.append(&[entry(1, 1, 300)], Some(&state(1, 1)), true).unwrap();
    let refused = Wal::read_newest(&disk, &dir()).err().unwrap();
    assert!(matches!(refused, WalError::Locked(_)), "{refused}");
    drop(wal);
    assert_eq!(Wal::read_newest(&disk, &dir()).unwrap().entries.len(), 1);
}

/// A lock as etcd takes it on Linux.
fn take_range_lock(file: &File) -> nix::Result<i32> {
    let whole = libc::flock {
        l_type: libc::F_WRLCK as i16,
        l_whence: libc::SEEK_SET as i16,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    fcntl(file, FcntlArg::F_OFD_SETLK(&whole))
}

fn opened(path: &Path) -> File {
    File::options().read(true).write(true).open(path).unwrap()
}

/// Locks belong to open files, so that this process can play the other one.
#[test]
#[cfg(target_os = "linux")]
fn flock_and_fcntl_locks_are_held_and_respected() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().join("wal");
    let disk: Arc<dyn Disk> = Arc::new(OsDisk);
    let wal = Wal::create(disk.clone(), &dir, METADATA, options(64 << 10)).unwrap();
    let path = dir.join("0000000000000000-0000000000000000.wal");

    // etcd takes a range lock, and older versions of oxetcd take `flock`. Both must be refused.
    assert!(take_range_lock(&opened(&path)).is_err());
    assert!(Flock::lock(opened(&path), FlockArg::LockExclusiveNonblock).is_err());
    drop(wal);

    let refused = |what: &str| {
        let before = path.metadata().unwrap();
        let owner = Wal::open(disk.clone(), &dir, &beginning(), options(64 << 10)).err();
        assert!(matches!(owner, Some(WalError::Locked(_))), "{what}: {owner:?}");
        let reader = Wal::read_newest(&OsDisk, &dir).err();
        assert!(matches!(reader, Some(WalError::Locked(_))), "{what}: {reader:?}");
        let after = path.metadata().unwrap();
        assert_eq!((before.mtime_nsec(), before.len()), (after.mtime_nsec(), after.len()));
    };
    let etcd = opened(&path);
    take_range_lock(&etcd).unwrap();
    refused("a lock of etcd's");
    drop(etcd);
    let older = Flock::lock(opened(&path), FlockArg::LockExclusiveNonblock).unwrap();
    refused("a lock of an older version's");
    drop(older);
    Wal::read_newest(&OsDisk, &dir).unwrap();
    Wal::open(disk, &dir, &beginning(), options(64 << 10)).unwrap();
}
