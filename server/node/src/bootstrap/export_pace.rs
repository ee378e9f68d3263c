//! Predicts whether the export at a stop will finish within its timeout, so that no stop waits for it in vain.
//!
//! An export passes over the records twice: to plan the file, and to write it. It does not begin if even a fast machine would be too slow.
//! It is abandoned if the pace of its current pass is too slow for all that remains. That is optimistic in the first pass, which writes nothing.

use std::time::Duration;

/// The size that a fast machine is taken to export in a second.
const MAX_BYTES_PER_SECOND: f64 = 200e6;
/// A pass is judged only after this part of the timeout, so that a short stall does not end it.
const TRIAL_DIVISOR: u32 = 10;

/// The progress of an export. Times count from its beginning.
pub(super) struct ExportPace {
    timeout: Duration,
    /// Bytes of records that both passes have yet to read.
    left_bytes: u64,
    pass_began: Duration,
    pass_bytes: u64,
}

impl ExportPace {
    /// `None` if `record_bytes` are too many to try.
    pub(super) fn new(record_bytes: u64, timeout: Duration) -> Option<Self> {
        let is_feasible = record_bytes as f64 <= MAX_BYTES_PER_SECOND * timeout.as_secs_f64();
        let pace =
            ExportPace { timeout, left_bytes: 2 * record_bytes, pass_began: Duration::ZERO, pass_bytes: 0 };
        is_feasible.then_some(pace)
    }

    pub(super) fn begin_pass(&mut self, now: Duration) {
        self.pass_began = now;
        self.pass_bytes = 0;
    }

    /// Counts `bytes` as read, and returns whether the export should continue.
    pub(super) fn advance(&mut self, bytes: u64, now: Duration) -> bool {
        self.pass_bytes += bytes;
        self.left_bytes = self.left_bytes.saturating_sub(bytes);
        let pass_took = now.saturating_sub(self.pass_began);
        let is_measured = self.pass_bytes > 0 && pass_took >= self.timeout / TRIAL_DIVISOR;
        let needed_seconds = if is_measured {
            pass_took.as_secs_f64() * self.left_bytes as f64 / self.pass_bytes as f64
        } else {
            0.0
        };
        now.as_secs_f64() + needed_seconds < self.timeout.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Exports `megabytes` with a timeout of a minute, at the MB/s of each pass. The first record takes `stall_seconds` more. Returns the
    /// seconds until the export has finished, or until it was abandoned.
    fn export(megabytes: u64, rates: [u32; 2], stall_seconds: u64) -> Result<u64, u64> {
        let mut pace = ExportPace::new(megabytes * 1_000_000, Duration::from_secs(60)).ok_or(0_u64)?;
        let (mut now, mut stall) = (Duration::ZERO, Duration::from_secs(stall_seconds));
        for rate in rates {
            pace.begin_pass(now);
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
    fn an_export_ends_early_unless_it_can_finish() {
        assert_eq!(export(12_000, [1000, 500], 0), Ok(36));
        assert_eq!(export(12_001, [1000, 500], 0), Err(0));
        assert_eq!(export(2900, [100, 100], 0), Ok(58));
        assert_eq!(export(3100, [100, 100], 0), Err(6));
        assert_eq!(export(4000, [1000, 50], 0), Err(10));
        assert_eq!(export(2000, [1000, 100], 5), Ok(27));
        assert_eq!(export(1, [1000, 1000], 60), Err(60));
    }
}
