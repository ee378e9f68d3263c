//! `--auto-defrag-free-percent`: a member defragments by itself when enough of its database is unused.
//!
//! All members compact at the same revision, so they reach the thresholds at about the same time. To keep
//! them from all copying at once, each waits for one time slot per member with a lower id. That needs no
//! messages and no common clock. Defragmentations may still overlap on slow disks, which costs only latency,
//! because they are online.

use crate::{cluster_view::ClusterView, database::Database, overload::background};
use oxetcd_config::AutoDefragConfig;
use oxetcd_machine::MemberId;
use oxetcd_storage::Size;
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// How often a member compares its size with the thresholds.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A slot lasts this long, plus the time that copying the data in use takes at [`COPY_BYTES_PER_SECOND`].
const SLOT_MIN: Duration = Duration::from_secs(5);
const COPY_BYTES_PER_SECOND: u64 = 20 << 20;
/// The pause after a success, so that a load that refills the freed space does not cause constant copying.
const PAUSE_AFTER_SUCCESS: Duration = Duration::from_secs(600);
/// The pause after a failure starts at the first value, and doubles up to the second.
const BACKOFF_MIN: Duration = Duration::from_secs(60);
const BACKOFF_MAX: Duration = Duration::from_secs(3600);

/// Decides when a defragmentation is due, and how long to pause after one.
struct Policy {
    engine: &'static str,
    /// The size just after the last automatic defragmentation of this process.
    defragmented: Option<Size>,
    /// The pause after the next failure.
    backoff: Duration,
}

impl Policy {
    fn new(engine: &'static str) -> Self {
        Policy { engine, defragmented: None, backoff: BACKOFF_MIN }
    }

    /// Estimates the bytes that a defragmentation would free. What the last one left unused is the engine's
    /// overhead, such as sled's journal, and is taken to shrink with the data.
    ///
    /// That measurement is not stored, so the engine's estimate stands in for it after a restart. Otherwise
    /// every restart on sled would defragment files that are already as small as they can be.
    fn reclaimable_bytes(&self, size: Size) -> u64 {
        let Some(defragmented) = self.defragmented else {
            let copy_bytes = super::copy_bytes(self.engine, size.in_use_bytes);
            return size.total_bytes.saturating_sub(copy_bytes.max(size.in_use_bytes));
        };
        let remaining_share = (size.in_use_bytes as f64 / defragmented.in_use_bytes.max(1) as f64).min(1.0);
        let overhead_bytes = (unused_bytes(defragmented) as f64 * remaining_share) as u64;
        unused_bytes(size).saturating_sub(overhead_bytes)
    }

    fn is_due(&self, thresholds: Option<AutoDefragConfig>, size: Size) -> bool {
        let Some(AutoDefragConfig { free_bytes, free_percent, .. }) = thresholds else { return false };
        let bytes = self.reclaimable_bytes(size);
        bytes >= free_bytes.max(1) && bytes * 100 >= size.total_bytes * free_percent
    }

    /// Records a success, and returns the pause. `size` is that of the result, unless a compaction has freed
    /// space during the copy. That space would pass for the engine's overhead, and never be reclaimed.
    fn succeeded(&mut self, size: Option<Size>) -> Duration {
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
pub(crate) async fn monitor(database: &Arc<Database>, cluster: &ClusterView) {
    let mut policy = Policy::new(database.machine().buffer().engine().name());
    loop {
        sleep(CHECK_INTERVAL).await;
        if !policy.is_due(database.policy().auto_defrag, database.size()) {
            continue;
        }
        // A compaction that is still running frees more.
        let revision = database.machine().store().compacted();
        if database.compaction_finished(revision).await.is_err() {
            return;
        }
        let member_ids: Vec<MemberId> = cluster.members().iter().map(|member| member.id).collect();
        sleep(stagger_delay(cluster.member_id(), &member_ids, database.size().in_use_bytes)).await;
        // Writes may have reused the space meanwhile, or an operator may have begun a defragmentation.
        if !policy.is_due(database.policy().auto_defrag, database.size()) || database.is_defragmenting() {
            continue;
        }
        let owned = database.clone();
        let has_succeeded = background::run(move || defragment(&owned)).await == Some(true);
        let size = (database.machine().store().compacted() == revision).then(|| database.size());
        let pause = if has_succeeded { policy.succeeded(size) } else { policy.failed() };
        if !has_succeeded {
            tracing::warn!("retry-after" = ?pause, "postponed the automatic defragmentation");
        }
        sleep(pause).await;
    }
}

/// How long member `own_id` waits, so that the members with lower ids can finish first.
fn stagger_delay(own_id: MemberId, member_ids: &[MemberId], in_use_bytes: u64) -> Duration {
    let earlier_members = member_ids.iter().filter(|id| **id < own_id).count();
    let slot = SLOT_MIN + Duration::from_secs(in_use_bytes / COPY_BYTES_PER_SECOND);
    slot * earlier_members as u32
}

/// Defragments if the disk has room, and returns whether that has succeeded. The cause of a failure is
/// logged.
fn defragment(database: &Database) -> bool {
    let Size { total_bytes, in_use_bytes } = database.size();
    if let Some((free_bytes, needed_bytes)) = super::disk_shortage(database) {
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
    fn thresholds() -> Option<AutoDefragConfig> {
        oxetcd_config::Config::parse_flags(["--auto-defrag-free-percent=40"])
            .expect("valid flags")
            .auto_defrag
    }

    fn size(total_bytes: u64, in_use_bytes: u64) -> Size {
        Size { total_bytes, in_use_bytes }
    }

    #[test]
    fn both_thresholds_must_be_reached() {
        let policy = Policy::new("bolt");
        assert!(policy.is_due(thresholds(), size(1000 * MIB, 600 * MIB)));
        assert!(!policy.is_due(thresholds(), size(1000 * MIB, 600 * MIB + 1)));
        assert!(policy.is_due(thresholds(), size(101 * MIB, MIB)));
        assert!(!policy.is_due(thresholds(), size(101 * MIB, MIB + 1)));
    }

    #[test]
    fn the_overhead_of_an_engine_is_not_reclaimable() {
        let mut policy = Policy::new("bolt");
        let fresh = size(900 * MIB, 300 * MIB);
        assert!(policy.is_due(thresholds(), fresh));
        policy.succeeded(Some(fresh));
        assert!(!policy.is_due(thresholds(), fresh));
        assert!(policy.is_due(thresholds(), size(900 * MIB, 100 * MIB)));
        policy.succeeded(None);
        assert!(policy.is_due(thresholds(), fresh), "a compaction has run during the copy");
    }

    #[test]
    fn a_restart_does_not_make_the_overhead_of_sled_reclaimable() {
        let restarted = Policy::new("sled");
        assert!(!restarted.is_due(thresholds(), size(900 * MIB, 300 * MIB)));
        assert!(restarted.is_due(thresholds(), size(900 * MIB, 100 * MIB)));
    }

    #[test]
    fn members_get_consecutive_slots_in_the_order_of_their_ids() {
        let ids = [0xc, 0xa, 0xb].map(MemberId::new);
        let seconds = |in_use_bytes| ids.map(|id| stagger_delay(id, &ids, in_use_bytes).as_secs());
        assert_eq!(seconds(0), [10, 0, 5]);
        assert_eq!(seconds(200 * MIB), [30, 0, 15]);
    }

    #[test]
    fn the_pause_doubles_with_each_failure_until_a_success() {
        let mut policy = Policy::new("bolt");
        let minutes = [(); 8].map(|()| policy.failed().as_secs() / 60);
        assert_eq!(minutes, [1, 2, 4, 8, 16, 32, 60, 60]);
        policy.succeeded(None);
        assert_eq!(policy.failed(), BACKOFF_MIN);
    }
}
