//! Chooses the voter to which a leader with a slow disk hands over. This rule also runs without `--autopilot`.

use crate::handover::{Handover, SLOW_MS, is_clearly_faster};
use std::{cmp::Reverse, collections::BTreeMap};

/// In how many rounds in a row it must be so. When all disks slow down together, their estimates rise up to two rounds apart.
const ROUNDS: u32 = 3;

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

/// The state of the rule.
#[derive(Debug, Default)]
pub struct SlowLeader {
    /// For how many rounds in a row each voter has been clearly faster.
    rounds: BTreeMap<u64, u32>,
}

impl SlowLeader {
    /// Whether it is worth asking for successors.
    pub fn is_slow(sync_ms: u64) -> bool {
        sync_ms >= SLOW_MS
    }

    /// Takes a round in which the leader has synced. Chooses by priority, and then by speed.
    pub fn decide(&mut self, own_ms: u64, voters: &[Successor]) -> Option<(u64, Handover)> {
        let earlier = std::mem::take(&mut self.rounds);
        for voter in
            voters.iter().filter(|voter| is_clearly_faster(voter.sync_ms, voter.round_trip_ms, own_ms))
        {
            self.rounds.insert(voter.id, earlier.get(&voter.id).map_or(1, |rounds| rounds + 1));
        }
        let proven = voters.iter().filter(|voter| self.rounds.get(&voter.id) >= Some(&ROUNDS));
        let next =
            proven.max_by_key(|voter| (voter.priority, Reverse(voter.sync_ms + voter.round_trip_ms)))?;
        self.rounds.clear();
        Some((next.id, Handover::SlowDisk { own_ms, other_ms: next.sync_ms }))
    }
}
