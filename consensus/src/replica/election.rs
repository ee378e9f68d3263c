//! Ticks raft's clock, and shortens the wait for the first election after startup.
//!
//! Without help, a cluster that starts has no leader for a whole election timeout.
//! [`ReplicaConfig::early_election`] enables two shortcuts. A member drops both as soon as it knows a leader,
//! so that it does not disturb a working cluster.
//!
//! * Every member gives its peers a few ticks to connect, and then skips most of the election timeout.
//! * In a new cluster, the voter with the lowest id campaigns as soon as a quorum is connected. The others do
//!   not, which avoids a split vote.
//!
//! Both shortcuts only start an ordinary election sooner, so they cannot elect a member that lacks committed
//! entries.

use super::{NO_LEADER, ReplicaConfig, Start};
use crate::node::Node;
use std::time::Duration;

/// The ticks that peers get to connect after startup. Until then a member skips no ticks. It also defers its
/// vote, unless it is bootstrapping a new cluster: a leader's heartbeat may still reveal that its disk was
/// wiped.
const SETTLE_TICKS: usize = 3;

pub(super) struct Timer {
    pub(super) next_tick: Duration,
    tick: Duration,
    /// How many of the [`SETTLE_TICKS`] remain.
    settling_ticks: usize,
    /// The ticks of the election timeout that are skipped once the member has settled.
    ticks_to_skip: usize,
    /// Whether this initial member campaigns as soon as a quorum is connected.
    campaigns_first: bool,
}

impl Timer {
    pub(super) fn new(node: &mut Node, config: &ReplicaConfig) -> Self {
        if config.start != Start::Bootstrap {
            node.listen_first(SETTLE_TICKS);
        }
        let is_lowest_initial_member =
            config.start == Start::Bootstrap && node.conf_state().voters.iter().min() == Some(&node.id());
        Timer {
            next_tick: config.tick,
            tick: config.tick,
            settling_ticks: SETTLE_TICKS,
            // Settling and skipping together leave one tick of the timeout.
            ticks_to_skip: config.early_election.map_or(0, |ticks| ticks.saturating_sub(SETTLE_TICKS + 1)),
            campaigns_first: is_lowest_initial_member && config.early_election.is_some(),
        }
    }

    /// Whether a whole tick was missed.
    pub(super) fn is_late(&self, now: Duration) -> bool {
        now >= self.next_tick + self.tick
    }

    /// Ticks `node` if a tick is due. Missed ticks are not made up for, so a stall of this member starts no
    /// election.
    pub(super) fn run(&mut self, node: &mut Node, now: Duration, is_connected: &dyn Fn(u64) -> bool) {
        if now < self.next_tick {
            return;
        }
        self.next_tick = now + self.tick;
        // A sole voter may be the first member of a grown cluster that has lost its disk, and would then lead
        // beside the real leader. So it may first have to listen for peers. It takes no shortcut during that
        // time, and campaigns as soon as the time is over.
        let has_listened = node.listens_before_leading();
        node.tick();
        if node.listens_before_leading() {
            return;
        }
        self.campaigns_first |= has_listened && node.conf_state().voters == [node.id()];
        self.settling_ticks = self.settling_ticks.saturating_sub(1);
        if self.campaigns_first || self.ticks_to_skip > 0 {
            self.hasten_first_election(node, is_connected);
        }
    }

    /// Takes the shortcuts that are due; see the module's header.
    fn hasten_first_election(&mut self, node: &mut Node, is_connected: &dyn Fn(u64) -> bool) {
        if node.status().leader != NO_LEADER {
            self.campaigns_first = false;
            self.ticks_to_skip = 0;
            return;
        }
        if self.settling_ticks == 0 {
            for _ in 0..std::mem::take(&mut self.ticks_to_skip) {
                node.tick();
            }
        }
        if self.campaigns_first && is_quorum_connected(node, is_connected) {
            // A campaign fails until the bootstrap entries are applied, and is then tried again at the next
            // tick.
            self.campaigns_first = node.campaign().is_err();
        }
    }
}

/// Whether this member and its connected peers are a majority of the voters.
fn is_quorum_connected(node: &Node, is_connected: &dyn Fn(u64) -> bool) -> bool {
    let voters = node.conf_state().voters;
    let connected = voters.iter().filter(|id| **id == node.id() || is_connected(**id)).count();
    connected > voters.len() / 2
}
