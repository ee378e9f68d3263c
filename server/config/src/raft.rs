//! Raft timing and log settings.

use crate::{settings::Settings, table::all};
use oxetcd_gotext::duration::GoDuration;
use std::time::Duration;

/// Raft settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RaftConfig {
    /// Heartbeat interval, which is one tick, in milliseconds.
    pub heartbeat_ms: u64,
    /// Election timeout, in milliseconds.
    pub election_ms: u64,
    /// Whether the wait for the first election is shortened.
    pub initial_election_tick_advance: bool,
    /// Whether Raft's pre-vote phase is enabled.
    pub pre_vote: bool,
    /// Number of entries between snapshots.
    pub snapshot_count: u64,
    /// Entries retained after a snapshot, for slow followers.
    pub snapshot_catchup_entries: u64,
    /// WAL files to keep; 0 keeps all.
    pub max_wals: u64,
    /// Snapshot files to keep; 0 keeps all.
    pub max_snapshots: u64,
    /// Read timeout on peer connections.
    pub read_timeout: Duration,
    /// Write timeout on peer connections.
    pub write_timeout: Duration,
}

/// Peers send a link heartbeat every third of this, so a shorter timeout would disconnect healthy ones.
pub(super) const MIN_PEER_TIMEOUT: Duration = Duration::from_secs(5);

impl RaftConfig {
    pub(super) fn of(settings: &Settings) -> Self {
        let timeout = |setting| settings.get::<GoDuration>(setting).wait().max(MIN_PEER_TIMEOUT);
        RaftConfig {
            heartbeat_ms: settings.get(&all::HEARTBEAT_INTERVAL),
            election_ms: settings.get(&all::ELECTION_TIMEOUT),
            initial_election_tick_advance: settings.get(&all::INITIAL_ELECTION_TICK_ADVANCE),
            pre_vote: settings.get(&all::PRE_VOTE),
            snapshot_count: settings.get(&all::SNAPSHOT_COUNT),
            snapshot_catchup_entries: settings.get(&all::SNAPSHOT_CATCHUP_ENTRIES),
            max_wals: settings.get(&all::MAX_WALS),
            max_snapshots: settings.get(&all::MAX_SNAPSHOTS),
            read_timeout: timeout(&all::RAFT_READ_TIMEOUT),
            write_timeout: timeout(&all::RAFT_WRITE_TIMEOUT),
        }
    }

    /// The election timeout in ticks.
    pub fn election_ticks(&self) -> usize {
        (self.election_ms / self.heartbeat_ms.max(1)) as usize
    }

    /// The election timeout, rounded down to whole ticks.
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.election_ticks() as u64 * self.heartbeat_ms)
    }

    /// The request timeout: five seconds plus two election timeouts.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout()
    }
}
