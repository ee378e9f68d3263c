//! Detects that the export at shutdown cannot finish within its timeout, so that shutdown does not wait for
//! it in vain.
//!
//! An export passes over the records twice: to plan the file, and to write it. It ends, or does not begin,
//! when even a fast machine would be too slow for what remains. Its own pace is no guide: the second pass may
//! find the records cached, and a stall may be over.

use std::time::Duration;

/// The size that a fast machine is taken to read in a second, in either pass.
const MAX_BYTES_PER_SECOND: f64 = 400e6;

/// The progress of an export.
pub(super) struct ExportPace {
    timeout: Duration,
    /// Bytes of records that both passes have yet to read.
    left_bytes: u64,
}

impl ExportPace {
    /// `None` if `record_bytes` are too many to try.
    pub(super) fn new(record_bytes: u64, timeout: Duration) -> Option<Self> {
        let mut pace = ExportPace { timeout, left_bytes: 2 * record_bytes };
        pace.advance(0, Duration::ZERO).then_some(pace)
    }

    /// Counts `bytes` as read, and returns whether the export should continue. `now` counts from its
    /// beginning.
    pub(super) fn advance(&mut self, bytes: u64, now: Duration) -> bool {
        self.left_bytes = self.left_bytes.saturating_sub(bytes);
        now.as_secs_f64() + self.left_bytes as f64 / MAX_BYTES_PER_SECOND <= self.timeout.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Exports `megabytes` with a timeout of a minute, at the MB/s of each pass. The first record takes
    /// `stall_seconds` more. Returns the seconds until the export has finished, or until it was abandoned.
    fn export(megabytes: u64, rates: [u32; 2], stall_seconds: u64) -> Result<u64, u64> {
        let mut pace = ExportPace::new(megabytes * 1_000_000, Duration::from_secs(60)).ok_or(0_u64)?;
        let mut now = Duration::ZERO;
        let mut stall = Duration::from_secs(stall_seconds);
        for rate in rates {
            for _ in 0..megabytes {
                now += Duration::from_secs(1) / rate + std::mem::take(&mut stall);
                if !pace.advance(1_000_000, now) {
                    return Err(now.as_secs());
                }
            }
        }
        Ok(now.as_secs())
    }

    #[test]
    fn an_export_ends_early_only_if_it_cannot_finish() {
        assert_eq!(export(12_000, [1000, 500], 0), Ok(36));
        assert_eq!(export(12_001, [1000, 500], 0), Err(0));
        assert_eq!(export(2900, [100, 100], 0), Ok(58));
        assert_eq!(export(10_000, [100, 100], 0), Err(13));
        assert_eq!(export(2000, [50, 250], 0), Ok(48));
        assert_eq!(export(2000, [1000, 100], 30), Ok(52));
        assert_eq!(export(1, [1000, 1000], 60), Err(60));
    }
}
