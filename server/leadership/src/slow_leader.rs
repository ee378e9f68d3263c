//! Chooses the voter to which a leader with a slow disk transfers the leadership.

use std::{cmp::Reverse, collections::BTreeMap};

/// The sync latency from which a disk counts as slow.
const SLOW_MS: u64 = 100;
/// How many times faster than a slow disk another disk must be to justify a handover.
const FASTER_FACTOR: u64 = 4;
/// For how many consecutive rounds a voter must be clearly faster than the leader. When all disks slow down
/// together, their estimates rise up to two rounds apart, and that must not cause a transfer.
const MIN_FASTER_ROUNDS: u32 = 3;

/// Why the leader transfers the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum Handover {
    #[error("this member's disk takes {own_ms} ms to sync the WAL, and the successor's {other_ms} ms")]
    SlowDisk { own_ms: u64, other_ms: u64 },
    #[error("this member's --leader-priority is {own}, and the successor's {other}")]
    Priority { own: i64, other: i64 },
}

/// A healthy voter that could take over.
#[derive(Clone, Copy, Debug)]
pub struct Successor {
    /// Its member id.
    pub id: u64,
    /// The latency of its WAL's syncs.
    pub sync_ms: u64,
    /// Its distance from the leader, which the leader's clients would pay for each call.
    pub round_trip_ms: u64,
    /// Its `--leader-priority`.
    pub priority: i64,
}

/// Counts for how long each voter has been faster than the leader.
#[derive(Debug, Default)]
pub struct SlowLeader {
    /// For how many rounds in a row each voter has been clearly faster.
    rounds: BTreeMap<u64, u32>,
}

impl SlowLeader {
    /// Whether a disk with this sync latency is slow enough for its leader to look for a successor.
    pub fn is_slow(sync_ms: u64) -> bool {
        sync_ms >= SLOW_MS
    }

    /// Records a round in which the leader's syncs took `own_ms`, and returns the successor if one is due.
    /// Among the voters that have been faster for long enough, it chooses by priority and then by speed.
    pub fn decide(&mut self, own_ms: u64, voters: &[Successor]) -> Option<(u64, Handover)> {
        let earlier = std::mem::take(&mut self.rounds);
        for voter in
            voters.iter().filter(|voter| is_clearly_faster(voter.sync_ms, voter.round_trip_ms, own_ms))
        {
            self.rounds.insert(voter.id, earlier.get(&voter.id).map_or(1, |rounds| rounds + 1));
        }
        let proven = voters.iter().filter(|voter| self.rounds.get(&voter.id) >= Some(&MIN_FASTER_ROUNDS));
        let next =
            proven.max_by_key(|voter| (voter.priority, Reverse(voter.sync_ms + voter.round_trip_ms)))?;
        self.rounds.clear();
        Some((next.id, Handover::SlowDisk { own_ms, other_ms: next.sync_ms }))
    }
}

/// Whether the leader's disk is slow at `leader_ms`, and a voter whose disk takes `sync_ms` would serve much
/// faster. The voter's `round_trip_ms` counts against it, since the leader's clients would pay that for each
/// call.
pub fn is_clearly_faster(sync_ms: u64, round_trip_ms: u64, leader_ms: u64) -> bool {
    sync_ms < SLOW_MS && leader_ms >= SLOW_MS && leader_ms >= (sync_ms + round_trip_ms) * FASTER_FACTOR
}
