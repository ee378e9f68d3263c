//! A disk wrapper that measures write and sync latency.
//!
//! The core that keeps the WAL and the snapshot files reads no clock, and reaches the disk through a trait.
//! This wrapper sits between the two to measure disk latency.

use oxetcd_consensus::disk::{Disk, DiskFile, Open};
use prometheus::Histogram;
use std::{
    io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

/// Longer syncs are logged, as in etcd.
const SLOW_SYNC: Duration = Duration::from_secs(1);

/// Which files a disk holds, and the histograms of their latencies, in seconds.
#[derive(Clone)]
pub(crate) enum DiskTimes {
    Wal { write: Histogram, sync: Histogram },
    Snapshots { sync: Histogram },
}

/// A disk whose files are timed.
pub(crate) struct MeteredDisk {
    disk: Arc<dyn Disk>,
    times: DiskTimes,
}

struct MeteredFile {
    file: Box<dyn DiskFile>,
    times: DiskTimes,
}

impl MeteredDisk {
    /// Wraps `disk`, and records the latencies of its files in `times`.
    pub(crate) fn new(disk: Arc<dyn Disk>, times: DiskTimes) -> Self {
        MeteredDisk { disk, times }
    }
}

impl Disk for MeteredDisk {
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn DiskFile>> {
        let file = self.disk.open(path, how)?;
        Ok(Box::new(MeteredFile { file, times: self.times.clone() }))
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        self.disk.is_locked(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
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

#[cfg(feature = "failpoints")]
impl MeteredFile {
    fn hit_if_wal(&self, point: &str) {
        if matches!(self.times, DiskTimes::Wal { .. }) {
            oxetcd_hooks::failpoints::hit(point);
        }
    }
}

impl DiskFile for MeteredFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let DiskTimes::Wal { write, .. } = &self.times else { return self.file.write_at(bytes, offset) };
        let began = Instant::now();
        let written = self.file.write_at(bytes, offset);
        write.observe(began.elapsed().as_secs_f64());
        written
    }

    fn sync_data(&mut self) -> io::Result<()> {
        let began = Instant::now();
        #[cfg(feature = "failpoints")]
        self.hit_if_wal("walBeforeSync");
        let synced = self.file.sync_data();
        #[cfg(feature = "failpoints")]
        self.hit_if_wal("walAfterSync");
        let (DiskTimes::Wal { sync, .. } | DiskTimes::Snapshots { sync }) = &self.times;
        let took = began.elapsed();
        sync.observe(took.as_secs_f64());
        if took > SLOW_SYNC {
            tracing::warn!(?took, "expected-duration" = ?SLOW_SYNC, "slow fdatasync");
        }
        synced
    }

    fn settle(&mut self) -> io::Result<()> {
        self.file.settle()
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        self.file.allocate(len)
    }

    fn check_spare(&self, len: u64) -> io::Result<()> {
        self.file.check_spare(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_consensus::disk::MemDisk;
    use prometheus::HistogramOpts;

    #[test]
    fn wal_writes_and_syncs_are_forwarded_and_timed() -> io::Result<()> {
        let times = || Histogram::with_opts(HistogramOpts::new("times", "times")).map_err(io::Error::other);
        let write = times()?;
        let sync = times()?;
        let kept = DiskTimes::Wal { write: write.clone(), sync: sync.clone() };
        let disk = MeteredDisk::new(Arc::new(MemDisk::new()), kept);
        disk.create_dir(Path::new("/d"))?;
        let mut file = disk.open(Path::new("/d/f"), Open::Create)?;
        file.write_at(b"abc", 0)?;
        file.write_at(b"def", 3)?;
        file.sync_data()?;
        let mut read = [0; 6];
        assert_eq!((file.len()?, file.read_at(&mut read, 0)?, &read), (6, 6, b"abcdef"));
        assert_eq!((write.get_sample_count(), sync.get_sample_count()), (2, 1));
        Ok(())
    }
}
