//! The invariants that are checked at every step, and at the end.

use crate::{
    routine::STANDING_LEARNER,
    world::{Check, Process, World},
};
use oxetcd_autopilot::{Action, Listed, Running};
use oxetcd_consensus::raftpb::Entry;
use oxetcd_leadership::Handover;
use std::collections::{BTreeMap, BTreeSet};

/// A leader's knowledge of its members is at most this old, unless it has stalled.
const STALENESS_MS: u64 = 20_000;

#[derive(Default)]
pub(crate) struct Oracle {
    /// By cluster and index. A member acknowledges a write when it applies it.
    pub(crate) applied: BTreeMap<(u64, u64), Entry>,
    pub(crate) removed: BTreeSet<u64>,
    /// When each id last ran.
    pub(crate) ran_at_ms: BTreeMap<u64, u64>,
    pub(crate) silenced: BTreeSet<u64>,
    /// Whether a leader has warned that it could replace no member.
    pub(crate) has_warned: bool,
    pub(crate) actions: u64,
    pub(crate) counts: BTreeMap<&'static str, u64>,
}

impl Oracle {
    pub(crate) fn applies(&mut self, cluster_id: u64, entry: &Entry) -> Check {
        let first = self.applied.entry((cluster_id, entry.index())).or_insert_with(|| entry.clone());
        match (first.term(), first.data()) == (entry.term(), entry.data()) {
            true => Ok(()),
            false => Err(format!("the acknowledged entry {} is lost", entry.index())),
        }
    }

    pub(crate) fn sets_aside(&mut self, id: u64) -> Check {
        *self.counts.entry("set_aside").or_default() += 1;
        if self.removed.contains(&id) {
            Ok(())
        } else {
            Err(format!("{id:x} is set aside before its removal"))
        }
    }
}

impl World {
    /// Host `at` has taken a seat.
    pub(crate) fn check_bootstrap(&self, at: usize) -> Check {
        let taken = self.hosts[at].disk.record.cluster_id;
        for host in &self.hosts[..self.founders] {
            let seat = host.disk.record.seat.as_ref().map(|seat| seat.cluster_id);
            if host.disk.log.iter().map(|log| log.cluster_id).chain(seat).any(|kept| kept != taken) {
                return Err(format!("m{at} starts in a second cluster, beside the data of {}", host.name));
            }
        }
        Ok(())
    }

    pub(crate) fn check_action(&mut self, own: &Running, action: &Action) -> Check {
        let (kind, added, removed) = match *action {
            Action::Add(_) => ("add", 0, 0),
            Action::Promote(id) => ("promote", id, 0),
            Action::Replace(id) => ("replace", 0, id),
            Action::RemoveSilent(id) => ("remove_silent", 0, id),
            Action::Move(..) => ("move", 0, 0),
            Action::Transfer(_, Handover::SlowDisk { .. }) => ("slow_disk", 0, 0),
            Action::Transfer(_, Handover::Priority { .. }) => ("priority", 0, 0),
        };
        self.oracle.actions += 1;
        *self.oracle.counts.entry(kind).or_default() += 1;
        self.oracle.silenced.extend((kind == "remove_silent").then_some(removed));
        let voters =
            || own.members.iter().filter(|its| (!its.is_learner || its.id == added) && its.id != removed);
        let has_run = |voter: &&Listed| {
            self.oracle.ran_at_ms.get(&voter.id).is_some_and(|at_ms| at_ms + STALENESS_MS > self.now_ms)
        };
        if added + removed != 0 && voters().filter(has_run).count() <= voters().count() / 2 {
            return Err(format!("{action:?} leaves too few healthy voters"));
        }
        if kind == "remove_silent" && own.members.len() <= self.founders.max(3) {
            return Err(format!("{action:?} shrinks the cluster"));
        }
        let standing = own.members.iter().filter(|member| member.name == STANDING_LEARNER);
        if kind == "replace" && standing.count() >= self.limits.max_learners {
            return Err(format!("{action:?} removes an id whose successor cannot be added"));
        }
        Ok(())
    }

    /// Every host is a voter at its URL and has all entries, unless it was removed for its silence. The right
    /// one leads.
    pub(crate) fn check_whole(&self) -> Check {
        let mut states = Vec::new();
        for (at, host) in self.hosts.iter().enumerate() {
            match self.report(at).and_then(|report| report.running) {
                None if matches!(host.process, Process::Removed)
                    && self.oracle.silenced.contains(&host.ran) => {}
                None => return Err(format!("{} does not run", host.name)),
                Some(state) => states.push((host, state)),
            }
        }
        let (_, leader) = states.iter().find(|(_, state)| state.is_leader).ok_or("there is no leader")?;
        let last = self.oracle.applied.keys().map(|(_, index)| *index).max().unwrap_or(0);
        for (host, state) in &states {
            let is_voter =
                |own: &Listed| !own.is_learner && own.has_served && own.peer_urls.contains(&host.url);
            if !leader.member(host.ran).is_some_and(is_voter) || state.applied + 20 < last {
                return Err(format!("{} is not a voter that has caught up: {state:?}", host.name));
            }
            let is_fast = !state.is_demoted && host.sync_ms < 100;
            if is_fast && (leader.sync_ms > Some(100) || state.priority > leader.priority) {
                return Err(format!("{} should lead", host.name));
            }
        }
        if leader.members.len() == states.len() {
            Ok(())
        } else {
            Err(format!("too many members: {leader:?}"))
        }
    }
}
