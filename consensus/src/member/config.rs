//! A member's settings.

use std::collections::BTreeSet;
use std::time::Duration;

use super::MemberError;
use crate::node::NodeConfig;
use crate::wal::WalOptions;

/// Settings of a [`Member`](super::Member). All but `id` and `members` may change between starts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberConfig {
    /// This member.
    pub id: u64,
    /// The initial members, with which the cluster was bootstrapped. The set stays the same when members join
    /// or leave. No id is 0. Members that differ in this setting ignore each other.
    pub members: BTreeSet<u64>,
    /// The heartbeat interval; 100 ms by default. An election begins after 10 to 20 intervals without a
    /// leader.
    pub heartbeat: Duration,
    /// How long a request waits for its result; 5 s by default. A leader also waits this long before it first
    /// asks whether a snapshot has arrived.
    pub timeout: Duration,
    /// A snapshot is taken after this many entries; 10,000 by default.
    pub snapshot_entries: u64,
    /// A snapshot is also taken after entries of this total size; 64 MiB by default.
    pub snapshot_bytes: usize,
    /// While a member catches up from a snapshot, the leader's log may take this much memory, plus the
    /// snapshot's size; 256 MiB by default. The limit should cover twice `snapshot_bytes`, and all commands
    /// that arrive during a transfer. If the log exceeds it, the member needs another snapshot.
    pub catch_up_bytes: usize,
    /// Settings of the log's files.
    pub wal: WalOptions,
    /// Makes elections repeatable in tests. Each member needs its own seed.
    pub election_seed: Option<u64>,
}

impl MemberConfig {
    /// The default settings for member `id` of the cluster whose initial members are `members`.
    pub fn new(id: u64, members: impl IntoIterator<Item = u64>) -> MemberConfig {
        MemberConfig {
            id,
            members: members.into_iter().collect(),
            heartbeat: Duration::from_millis(100),
            timeout: Duration::from_secs(5),
            snapshot_entries: 10_000,
            snapshot_bytes: 64 << 20,
            catch_up_bytes: 256 << 20,
            wal: WalOptions::default(),
            election_seed: None,
        }
    }

    pub(super) fn is_initial_member(&self) -> bool {
        self.members.contains(&self.id)
    }

    pub(super) fn election_timeout(&self) -> Duration {
        self.heartbeat * NodeConfig::new(self.id).election_ticks as u32
    }

    pub(super) fn validate(&self) -> Result<(), MemberError> {
        let heartbeats = Duration::from_millis(1)..=Duration::from_secs(3600);
        let rules = [
            (!self.members.is_empty(), "members must name the initial members"),
            (self.id != 0 && !self.members.contains(&0), "no member may have the id 0"),
            (heartbeats.contains(&self.heartbeat), "heartbeat must be between 1 ms and 1 hour"),
            (!self.timeout.is_zero(), "timeout must not be 0"),
            (self.snapshot_entries > 0, "snapshot_entries must not be 0"),
            (self.snapshot_bytes > 0, "snapshot_bytes must not be 0"),
            (self.wal.segment_bytes > 0, "wal.segment_bytes must not be 0"),
        ];
        rules
            .into_iter()
            .try_for_each(|(holds, rule)| holds.then_some(()).ok_or(MemberError::InvalidConfig(rule)))
    }
}
