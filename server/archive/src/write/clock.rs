//! The clock that stamps log entries.
//!
//! A restore to a time must not include later entries, so a stamp may be late but never early. This clock therefore follows
//! the wall clock forward at once, and backward only by running slightly slow.

use parking_lot::Mutex;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// While it is ahead of the wall clock, it loses one part in this many.
const SLEW: i64 = 1000;
/// A step back of this size is logged.
const NOTICEABLE_US: i64 = 1_000_000;

pub(super) struct Clock(Mutex<Reading>);

/// The latest wall time that was not behind this clock.
struct Reading {
    wall_us: i64,
    at: Instant,
    is_reported: bool,
}

impl Clock {
    pub(super) fn new() -> Clock {
        Clock(Mutex::new(Reading { wall_us: wall_us(), at: Instant::now(), is_reported: false }))
    }

    /// Microseconds since the Unix epoch.
    pub(super) fn now_us(&self) -> i64 {
        let mut reading = self.0.lock();
        reading.advance(wall_us(), Instant::now())
    }
}

impl Reading {
    fn advance(&mut self, wall_us: i64, at: Instant) -> i64 {
        let elapsed_us = at.duration_since(self.at).as_micros() as i64;
        let floor_us = self.wall_us + elapsed_us - elapsed_us / SLEW;
        if wall_us >= floor_us {
            *self = Reading { wall_us, at, is_reported: false };
        } else if floor_us - wall_us > NOTICEABLE_US && !std::mem::replace(&mut self.is_reported, true) {
            let seconds = (floor_us - wall_us) / 1_000_000;
            tracing::warn!(seconds, "the clock has stepped back; the archive's times stay ahead of it");
        }
        wall_us.max(floor_us)
    }
}

pub(super) fn wall_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as i64 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn steps_forward_are_followed_at_once_and_steps_back_slowly() {
        const S: i64 = 1_000_000;
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let mut clock = Reading { wall_us: 100 * S, at: start, is_reported: false };
        assert_eq!(clock.advance(500 * S, after(1)), 500 * S);
        assert_eq!(clock.advance(507 * S, after(11)), 510 * S - 10_000);
        assert_eq!(clock.advance(4497 * S, after(4001)), 4497 * S);
    }
}
