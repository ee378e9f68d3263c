//! Chooses the voter to which a leader with a slow disk transfers the leadership. This rule also runs without
//! `--autopilot`.

use crate::handover::{Handover, SLOW_MS, is_clearly_faster};
use std::{cmp::Reverse, collections::BTreeMap};

/// For how many consecutive rounds a voter must be clearly faster than the leader. When all disks slow down
/// together, their estimates rise up to two rounds apart, and that must not cause a transfer.
const MIN_FASTER_ROUNDS: u32 = 3;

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
