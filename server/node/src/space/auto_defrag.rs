//! `--auto-defrag-free-percent`: a member defragments by itself when enough of its database is unused.
//!
//! All members compact at the same revision, so they reach the thresholds at about the same time. To keep them from
//! all copying at once, each waits for one turn per member with a lower id. That needs no messages and no common
//! clock. Turns may still overlap on slow disks, which costs only latency, because defragmentation is online.

use crate::{cluster_view::ClusterView, database::Database, overload::background};
use oxetcd_config::AutoDefragConfig;
use oxetcd_storage::Size;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// How often a member compares its size with the thresholds.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A turn lasts this long, plus the time that copying the data in use takes at [`COPY_BYTES_PER_SECOND`].
const TURN_MIN: Duration = Duration::from_secs(5);
const COPY_BYTES_PER_SECOND: u64 = 20 << 20;
/// The pause after a success, so that a load that refills the freed space does not cause constant copying.
const PAUSE_AFTER_SUCCESS: Duration = Duration::from_secs(600);
/// The pause after a failure starts at the first value, and doubles up to the second.
const BACKOFF_MIN: Duration = Duration::from_secs(60);
const BACKOFF_MAX: Duration = Duration::from_secs(3600);

/// Decides when a defragmentation is due, and how long to pause after one.
struct Policy {
    config: AutoDefragConfig,
    /// The size just after the last automatic defragmentation.
    defragmented: Size,
    /// The pause after the next failure.
    backoff: Duration,
}

impl Policy {
    fn new(config: AutoDefragConfig) -> Self {
        Policy { config, defragmented: Size::default(), backoff: BACKOFF_MIN }
    }

    /// Estimates the bytes that a defragmentation would free. What the last one left unused is the engine's
    /// overhead, such as sled's journal, and is taken to shrink with the data.
    fn reclaimable_bytes(&self, size: Size) -> u64 {
        let remaining_share =
            (size.in_use_bytes as f64 / self.defragmented.in_use_bytes.max(1) as f64).min(1.0);
        let overhead_bytes = (unused_bytes(self.defragmented) as f64 * remaining_share) as u64;
        unused_bytes(size).saturating_sub(overhead_bytes)
    }

    fn is_due(&self, size: Size) -> bool {
        let bytes = self.reclaimable_bytes(size);
        bytes >= self.config.free_bytes.max(1) && bytes * 100 >= size.total_bytes * self.config.free_percent
    }

    /// Records a success that has left the database at `size`, and returns the pause.
    fn succeeded(&mut self, size: Size) -> Duration {
        self.defragmented = size;
        self.backoff = BACKOFF_MIN;
        PAUSE_AFTER_SUCCESS
    }

    /// Records a failure, and returns the pause.
    fn failed(&mut self) -> Duration {
        let pause = self.backoff;
        self.backoff = (pause * 2).min(BACKOFF_MAX);
        pause
    }
}

fn unused_bytes(size: Size) -> u64 {
    size.total_bytes.saturating_sub(size.in_use_bytes)
}

/// Defragments whenever that is due. Returns only when the member stops.
pub(crate) async fn monitor(database: &Arc<Database>, cluster: &ClusterView, config: AutoDefragConfig) {
    let mut policy = Policy::new(config);
    loop {
        sleep(CHECK_INTERVAL).await;
        if !policy.is_due(database.size()) {
            continue;
        }
        // A compaction that is still running frees more.
        let revision = database.machine().store().compacted();
        if database.compaction_finished(revision).await.is_err() {
            return;
        }
        sleep(time_until_turn(database, cluster)).await;
        // Writes may have reused the space meanwhile, or an operator may have begun a defragmentation.
        if !policy.is_due(database.size()) || database.is_defragmenting() {
            continue;
        }
        let owned = database.clone();
        let has_succeeded = background::run(move || defragment(&owned)).await == Some(true);
        let pause = if has_succeeded { policy.succeeded(database.size()) } else { policy.failed() };
        if !has_succeeded {
            tracing::warn!("retry-after" = ?pause, "postponed the automatic defragmentation");
        }
        sleep(pause).await;
    }
}

fn time_until_turn(database: &Database, cluster: &ClusterView) -> Duration {
    let members = cluster.members();
    let earlier_members = members.iter().filter(|member| member.id < cluster.member_id()).count();
    let turn = TURN_MIN + Duration::from_secs(database.size().in_use_bytes / COPY_BYTES_PER_SECOND);
    turn * earlier_members as u32
}

/// Defragments if the disk has room, and returns whether that has succeeded. The cause of a failure is logged.
fn defragment(database: &Database) -> bool {
    let Size { total_bytes, in_use_bytes } = database.size();
    let engine = database.machine().buffer().engine().name();
    let needed_bytes = oxetcd_datadir::record_footprint(engine, in_use_bytes)
        + oxetcd_datadir::reserve_bytes(engine, total_bytes)
        + super::SPARE_BYTES;
    if let Some(free_bytes) = database.free_disk_bytes().filter(|free| *free < needed_bytes) {
        tracing::warn!(free_bytes, needed_bytes, "the disk is too full for an automatic defragmentation");
        return false;
    }
    tracing::info!(
        total_bytes,
        in_use_bytes,
        "enough of the database is unused for an automatic defragmentation"
    );
    database.defragment().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Defragments at 40% and 100 MiB.
    fn policy() -> Policy {
        let config =
            oxetcd_config::Config::parse_flags(["--auto-defrag-free-percent=40"]).expect("valid flags");
        Policy::new(config.extensions().auto_defrag().expect("enabled"))
    }

    fn size(total_bytes: u64, in_use_bytes: u64) -> Size {
        Size { total_bytes, in_use_bytes }
    }

    #[test]
    fn both_thresholds_must_be_reached() {
        let policy = policy();
        assert!(policy.is_due(size(1000 * MIB, 600 * MIB)));
        assert!(!policy.is_due(size(1000 * MIB, 600 * MIB + 1)));
        assert!(policy.is_due(size(101 * MIB, MIB)));
        assert!(!policy.is_due(size(101 * MIB, MIB + 1)));
    }

    #[test]
    fn the_overhead_of_an_engine_is_not_reclaimable() {
        let mut policy = policy();
        let fresh = size(900 * MIB, 300 * MIB);
        assert!(policy.is_due(fresh));
        policy.succeeded(fresh);
        assert!(!policy.is_due(fresh));
        assert!(policy.is_due(size(900 * MIB, 100 * MIB)));
    }

    #[test]
    fn the_pause_doubles_with_each_failure_until_a_success() {
        let mut policy = policy();
        let minutes = [(); 8].map(|()| policy.failed().as_secs() / 60);
        assert_eq!(minutes, [1, 2, 4, 8, 16, 32, 60, 60]);
        policy.succeeded(Size::default());
        assert_eq!(policy.failed(), BACKOFF_MIN);
    }
}
