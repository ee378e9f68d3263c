//! A directory or file that cannot be read is not an absent one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{io, path::Path};

use oxetcd_consensus::disk::{DiskFile, MemDisk, Open};
use oxetcd_consensus::raftpb::{Snapshot, SnapshotMetadata};
use oxetcd_consensus::{Disk, SnapError, SnapStore, Wal, WalError, WalOptions};

/// A disk whose next listings and openings fail, after `passing` have succeeded.
struct Failing {
    disk: MemDisk,
    passing: AtomicU64,
}

impl Failing {
    fn after(passing: u64, disk: &MemDisk) -> Arc<Failing> {
        Arc::new(Failing { disk: disk.clone(), passing: passing.into() })
    }

    fn check(&self) -> io::Result<()> {
        let left = self.passing.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        left.map(drop).map_err(|_| io::Error::other("too many open files"))
    }
}

impl Disk for Failing {
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn DiskFile>> {
        if how == Open::Read {
            self.check()?;
        }
        self.disk.open(path, how)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.check().and_then(|()| self.disk.list(dir))
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.remove_dir(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }
}

#[test]
fn a_log_that_cannot_be_listed_is_not_replaced() {
    let disk = MemDisk::new();
    let dir = Path::new("/wal");
    let options = WalOptions { segment_bytes: 4096, ..WalOptions::default() };
    assert!(!Wal::exists(&disk, dir).unwrap());
    Wal::create(Arc::new(disk.clone()), dir, b"old", options).unwrap().close().unwrap();
    assert!(Wal::exists(&disk, dir).unwrap());
    let created = Wal::create(Failing::after(0, &disk), dir, b"new", options);
    assert!(matches!(created, Err(WalError::Io { .. })));
    assert_eq!(Wal::read_newest(&disk, dir).unwrap().metadata, "old");
}

#[test]
fn a_snapshot_that_cannot_be_opened_is_not_set_aside() {
    let disk = MemDisk::new();
    let dir = Path::new("/snap");
    disk.create_dir(dir).unwrap();
    let metadata = SnapshotMetadata { conf_state: None, index: Some(5), term: Some(2) };
    let snapshot = Snapshot { data: Some("state".into()), metadata: Some(metadata) };
    let store = SnapStore::new(Arc::new(disk.clone()), dir);
    store.save(&snapshot).unwrap();
    let failed = SnapStore::new(Failing::after(1, &disk), dir).load_newest(None);
    assert!(matches!(failed, Err(SnapError::Io { .. })), "{failed:?}");
    assert_eq!(store.load_newest(None).unwrap(), Some(snapshot));
}
