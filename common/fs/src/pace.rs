//! Writes large files without stalling the syncs of other files on the disk.
//!
//! A sync of the write-ahead log waits for whatever the device has queued. A large file that is synced only
//! when it is complete puts all its data into that queue at once. `SyncPace` syncs such a file in steps
//! instead. The steps are small on a fast disk, and larger where each sync is expensive.

use std::time::{Duration, Instant};

const PIECE_BYTES_MIN: usize = 256 << 10;
const PIECE_BYTES_MAX: usize = 4 << 20;
/// Sync chunks are large enough that the fixed cost of a sync alone would allow this rate (400 MB/s).
const BYTES_PER_US: u128 = 400;
/// Number of syncs of the smallest chunk used to estimate that cost, since a single one may be an outlier.
const SAMPLES: usize = 8;
/// Maximum pause. On a slow disk longer ones would only add to the delay.
const REST_MAX: Duration = Duration::from_millis(50);

/// Schedules the syncs of one file that is being written. The caller does the final sync.
///
/// ```
/// use std::io::{Result, Write};
///
/// fn save(mut file: &std::fs::File, data: &[u8]) -> Result<()> {
///     let mut pace = oxetcd_fs::SyncPace::default();
///     for piece in data.chunks(65536) {
///         file.write_all(piece)?;
///         pace.sync_if_due(piece.len(), || file.sync_data())?;
///     }
///     file.sync_all()
/// }
/// ```
#[derive(Debug, Default)]
pub struct SyncPace {
    unsynced_bytes: usize,
    syncs: usize,
    fastest: Duration,
}

impl SyncPace {
    /// Counts written bytes. Returns whether a sync is due; report it with [`synced`](Self::synced).
    #[must_use]
    pub fn wrote(&mut self, bytes: usize) -> bool {
        self.unsynced_bytes = self.unsynced_bytes.saturating_add(bytes);
        self.unsynced_bytes >= self.piece_bytes()
    }

    /// Records a sync and its duration.
    pub fn synced(&mut self, took: Duration) {
        self.fastest = if self.syncs == 0 { took } else { self.fastest.min(took) };
        self.syncs += 1;
        self.unsynced_bytes = 0;
    }

    /// Counts written bytes and calls `sync` if it is due. Returns the time that this took, or zero.
    ///
    /// # Errors
    /// The error of `sync`. Discard the file then: a later sync may succeed without the lost data.
    pub fn sync_if_due<E>(
        &mut self,
        bytes: usize,
        sync: impl FnOnce() -> Result<(), E>,
    ) -> Result<Duration, E> {
        if !self.wrote(bytes) {
            return Ok(Duration::ZERO);
        }
        let began = Instant::now();
        sync()?;
        let took = began.elapsed();
        self.synced(took);
        Ok(took)
    }

    /// As [`sync_if_due`](Self::sync_if_due), then sleeps for as long, which leaves half of the device's time
    /// to others.
    ///
    /// # Errors
    /// The error of `sync`.
    pub fn sync_and_rest<E>(&mut self, bytes: usize, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        std::thread::sleep(self.sync_if_due(bytes, sync)?.min(REST_MAX));
        Ok(())
    }

    fn piece_bytes(&self) -> usize {
        if self.syncs < SAMPLES {
            return PIECE_BYTES_MIN;
        }
        let bytes = usize::try_from(self.fastest.as_micros() * BYTES_PER_US).unwrap_or(usize::MAX);
        bytes.clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The largest of 50 chunks in KiB, on a disk whose sync number `n` of `kib` takes `micros(n, kib)`.
    fn largest_piece(micros: impl Fn(u64, u64) -> u64) -> u64 {
        let mut pace = SyncPace::default();
        (0..50).fold(0, |largest, number| {
            let kib = (1..1 << 20).find(|_| pace.wrote(1024)).expect("a sync");
            pace.synced(Duration::from_micros(micros(number, kib)));
            largest.max(kib)
        })
    }

    #[test]
    fn a_fast_disk_gets_small_pieces_despite_outliers() {
        assert_eq!(largest_piece(|number, _| if number % 5 == 0 { 90_000 } else { 300 }), 256);
    }

    #[test]
    fn bytes_per_sync_grow_with_latency_up_to_a_limit() {
        assert_eq!(largest_piece(|_, _| 2_560), 1000);
        assert_eq!(largest_piece(|_, _| 500_000), 4096);
    }

    #[test]
    fn low_bandwidth_does_not_make_pieces_grow_without_end() {
        assert_eq!(largest_piece(|_, kib| kib * 10), 1000);
    }

    #[test]
    fn a_failed_sync_is_reported() {
        let mut pace = SyncPace::default();
        assert_eq!(pace.sync_and_rest(1, || Err("failed")), Ok(()));
        assert_eq!(pace.sync_and_rest(1 << 20, || Err("failed")), Err("failed"));
    }
}
