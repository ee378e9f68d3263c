//! The revision at which a store continues after its data have gone back in time.
//!
//! Clients remember revisions: a watch resumes after one, and a lock uses one as its fencing token. After a
//! restore or a forced start they must not see a revision again, with other contents. So the store is *bumped*:
//! it skips ahead, and counts as compacted up to there, which makes each older watch fail and list again.
//!
//! The data cannot say how far the lost history went, because that may include earlier bumps. So there is one
//! rule: **a bump continues at the Unix time, in units of 100 µs.** A cluster that averages fewer than 10,000
//! revisions per second stays behind that clock, so the next bump passes all its revisions, whichever backup it
//! starts from.

use bytes::Bytes;
use std::time::{SystemTime, UNIX_EPOCH};

/// The number of revisions to skip where the clock is of no use. It is the number that etcd recommends, and covers
/// 11 days of 1,000 writes per second.
pub const MARGIN: i64 = 1_000_000_000;
/// A clock that shows a time before the year 2001 has not been set.
const MIN_CLOCK: i64 = 10_000_000_000_000;
/// A clock beyond the year 2255 is wrong too. Some JSON libraries round numbers from 10^14 on.
const MAX_CLOCK: i64 = 90_000_000_000_000;
/// The beginning of the log entry for a bump. No protobuf message begins with a zero byte, so a release that does
/// not know the entry stops instead of skipping it.
const ENTRY_PREFIX: &[u8] = b"\0bump";

/// The revision that corresponds to `time`.
pub fn clock(time: SystemTime) -> i64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_micros() / 100).unwrap_or(i64::MAX)
}

/// A revision that no client has seen, if the last known one is `newest` and the [`clock`] shows `clock`.
///
/// Stored log entries are applied with this function, so its results must not change.
pub fn safe_revision(newest: i64, clock: i64) -> i64 {
    let is_plausible = (MIN_CLOCK..=MAX_CLOCK).contains(&clock);
    if is_plausible && clock > newest { clock } else { newest.saturating_add(MARGIN) }
}

/// The log entry that bumps the store when the [`clock`] shows `clock`. **etcd cannot replay it**, so it is only
/// for the log in an external database, which etcd never reads.
pub fn entry(clock: i64) -> Bytes {
    [ENTRY_PREFIX, &clock.to_be_bytes()].concat().into()
}

/// The clock of an [`entry`]; `None` for any other entry.
pub(crate) fn clock_of_entry(data: &[u8]) -> Option<i64> {
    Some(i64::from_be_bytes(data.strip_prefix(ENTRY_PREFIX)?.try_into().ok()?))
}
