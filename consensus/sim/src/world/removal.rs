//! What happens to a removed member. It stops when it learns of its removal from its own log or from a peer,
//! or when an operator switches it off, after any one member has applied the removal.

use super::{Event, World};
use crate::machine::Check;
use crate::plan::{RemovedPeerFilter, TICK_MS};

/// How long the server runs on once it knows of its removal.
const LINGER_MS: u64 = 10 * TICK_MS;

/// What happens to one removed member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It exits [`LINGER_MS`] after it has learned of its removal.
    Exits,
    /// The operator switches it off at once.
    SwitchedOff,
    /// It is switched off, and starts again much later.
    Returns,
    /// It never stops.
    RunsOn,
}

const FATES: [Fate; 5] = [Fate::Exits, Fate::SwitchedOff, Fate::Returns, Fate::RunsOn, Fate::RunsOn];

impl World {
    /// Draws the fates of newly removed members, and carries out those that are due.
    pub(super) fn handle_removed_members(&mut self) -> Check {
        for id in self.oracle.removed_at(self.oracle.last_applied()) {
            let fate = match self.fates.get(&id) {
                Some(fate) => *fate,
                None => self.draw_fate(id)?,
            };
            let removed_since = self.process(id).and_then(|process| process.host.removed_since);
            if self.healed && self.oracle.is_needed_by_survivor(id) {
                self.bring_back(id);
            } else if fate == Fate::Exits && removed_since.is_some_and(|since| self.now >= since + LINGER_MS)
            {
                self.switch_off(id)?;
            }
        }
        Ok(())
    }

    fn draw_fate(&mut self, id: u64) -> Check<Fate> {
        let fate = self.random.pick(&FATES).unwrap_or(Fate::Exits);
        self.fates.insert(id, fate);
        if matches!(fate, Fate::SwitchedOff | Fate::Returns) {
            self.switch_off(id)?;
        }
        if fate == Fate::Returns {
            let delay = self.random.between(10 * TICK_MS, 150 * TICK_MS);
            self.after(delay, Event::Return { id });
        }
        Ok(fate)
    }

    fn switch_off(&mut self, id: u64) -> Check {
        self.stop(id)?;
        self.switched_off.extend(self.members.remove_entry(&id));
        Ok(())
    }

    /// Starts a removed member again, for good.
    pub(super) fn bring_back(&mut self, id: u64) {
        self.fates.insert(id, Fate::RunsOn);
        self.members.extend(self.switched_off.remove_entry(&id));
        self.after(1, Event::Start { id });
    }

    /// Whether the hosts' [`RemovedPeerFilter`] keeps a message of `from` away from the replica of `to`. A
    /// removed sender is told why.
    pub(super) fn is_shut_out(&mut self, from: u64, to: u64) -> bool {
        let has_removed = |member: u64, other: u64| {
            self.process(member).is_some_and(|process| self.oracle.is_removed_at(other, process.host.applied))
        };
        let is_leader = || self.process(to).is_some_and(|it| it.replica.node().status().leader == from);
        let is_refused = match self.plan.removed_peer_filter {
            RemovedPeerFilter::Server if has_removed(from, to) => return true,
            RemovedPeerFilter::Server => has_removed(to, from),
            RemovedPeerFilter::Library => has_removed(to, from) && !is_leader(),
            RemovedPeerFilter::Open => false,
        };
        let now = self.now;
        if is_refused && let Some(sender) = self.process_mut(from) {
            sender.host.removed_since.get_or_insert(now);
        }
        is_refused
    }
}
