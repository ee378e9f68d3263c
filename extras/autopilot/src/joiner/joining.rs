//! Joins a cluster whose members answer.
//!
//! An *joiner* is a process without usable data. It changes no membership itself. In each round it looks
//! for its [`Seat`] in the members' lists: an entry under which it may start with a new log. If there is
//! none, it applies to the leader, whose [`Reconciler`](crate::Reconciler) adds one. A joiner that was a member
//! before has a *former id*, which the leader removes first.
//!
//! Two steps cannot be undone: an application gets the former id removed, and a start moves the old data
//! aside. The checks here come before those steps.

use super::{Joiner, Step, WAL_BYTES};
use crate::{
    Answer, Listed, Record, Refusal, Report, Running, Seat, Wait,
    reason::{UNLISTED, UNPROTECTED},
};

/// How many copies of its data a member sets aside before it gives up. Repeated damage points to a bad disk.
const MAX_COPIES: usize = 3;

/// A running member that has answered in this round.
#[derive(Clone, Copy)]
pub(super) struct RunningPeer<'a> {
    url: &'a str,
    report: &'a Report,
    pub(super) state: &'a Running,
}

impl<'a> RunningPeer<'a> {
    /// Returns `None` for a process that does not run raft.
    pub(super) fn from_answer(Answer { url, report }: &'a Answer) -> Option<Self> {
        Some(RunningPeer { url, report, state: report.running.as_ref()? })
    }

    /// Whether this peer knows that `id` was removed or has served. No process may start afresh under such an
    /// id.
    pub(super) fn knows_as_used(&self, id: u64) -> bool {
        self.state.removed.contains(&id) || self.state.member(id).is_some_and(|member| member.has_served)
    }

    /// Whether this peer lists `id` as a member that has never served.
    fn lists_as_unused(&self, id: u64) -> bool {
        self.state.member(id).is_some_and(|member| !member.has_served)
    }
}

impl Joiner {
    /// Decides on a round in which at least one running member has answered. See
    /// [`Findings::is_unlisted`](crate::Findings::is_unlisted) for `is_unlisted`.
    pub(super) fn try_joining(&mut self, peers: &[RunningPeer<'_>], is_unlisted: bool) -> Step {
        let peers = match self.choose_cluster(peers) {
            Ok(peers) => peers,
            Err(wait) => return Step::Wait(wait),
        };
        let leader = peers.iter().find(|peer| peer.state.is_leader);
        if is_unlisted {
            return Step::Wait(self.explain_unlisted(leader, &peers));
        }
        let seat = peers.iter().find_map(|peer| self.seat_in(peer.state, &peers));

        // The disk is checked before the former id is removed, and again before the data is set aside.
        let is_replacing_data = self.files.has_data && (leader.is_some() || seat.is_some());
        if is_replacing_data && let Err(refusal) = self.check_disk(&peers) {
            return Step::Stop(refusal);
        }
        match (seat, leader) {
            (Some(seat), _) => self.take_seat(seat),
            (None, Some(leader)) => self.apply_to(leader),
            (None, None) => Step::Wait(self.explain_missing_leader(&peers)),
        }
    }

    /// Returns the peers of the cluster to join: the recorded cluster, or else the only one that answers.
    fn choose_cluster<'a>(&self, peers: &[RunningPeer<'a>]) -> Result<Vec<RunningPeer<'a>>, Wait> {
        assert!(!peers.is_empty(), "a joiner joins only when a running member has answered");
        let is_recorded = |peer: &RunningPeer<'_>| peer.state.cluster_id == self.record.cluster_id;
        if peers.iter().any(is_recorded) {
            return Ok(peers.iter().copied().filter(is_recorded).collect());
        }
        let found = peers[0].state.cluster_id;
        if let Some(recorded) = self.record.cluster()
            && !self.may_switch_cluster()
        {
            return Err(Wait::OtherCluster { recorded, found });
        }
        match peers.iter().find(|peer| peer.state.cluster_id != found) {
            Some(other) => Err(Wait::TwoClusters(found, other.state.cluster_id)),
            None => Ok(peers.to_vec()),
        }
    }

    /// Whether this process may leave its recorded cluster for another. It must have no data to lose, and
    /// only a token shows that the other cluster has succeeded the recorded one, as after a restore.
    fn may_switch_cluster(&self) -> bool {
        !self.files.has_data && self.identity.has_own_token()
    }

    /// Checks that the disk can take a new copy of the cluster's data beside the old data.
    fn check_disk(&self, peers: &[RunningPeer<'_>]) -> Result<(), Refusal> {
        // A replacement that has begun is finished regardless: the former id may be removed already.
        if self.files.copies >= MAX_COPIES && !self.record.has_applied {
            return Err(Refusal::TooManyCopies(self.files.copies));
        }
        let data_bytes = peers.iter().map(|peer| peer.state.data_bytes).max().unwrap_or(0);
        // The data counts twice, because an engine other than bolt imports the snapshot that it receives.
        let needed = data_bytes.saturating_mul(2).saturating_add(WAL_BYTES);
        let free = self.files.free_bytes;
        if free < needed {
            return Err(Refusal::NoSpace { needed, free });
        }
        Ok(())
    }

    /// Finds this process's seat in the member list of `state`, which is from one of the `peers`.
    fn seat_in(&self, state: &Running, peers: &[RunningPeer<'_>]) -> Option<Seat> {
        // The old data stays while its id is a member. Lists are applied state, so a removal seen there is
        // committed.
        if let Some(former_id) = self.former_id()
            && state.member(former_id).is_some()
        {
            return None;
        }
        // A new cluster's list is incomplete until the peer has applied one entry for each founder.
        let is_list_complete = state.applied >= self.identity.founders.len() as u64;
        let entry = match state.member(self.id) {
            Some(own) if is_list_complete => own,
            _ => state.members.iter().find(|entry| self.is_reserved_for_self(entry, peers))?,
        };
        // A founder writes the initial members into its own log, which is right only if the cluster began
        // without data. A restored cluster looks like a new one, except that its id does not derive from
        // member ids that include this process's own. In any other case the log starts empty, and the leader
        // fills it.
        let is_initial_member =
            entry.id == self.id && self.cluster_id_for(&state.members) == state.cluster_id;
        Some(Seat {
            id: entry.id,
            cluster_id: state.cluster_id,
            members: state.members.clone(),
            is_initial_member,
        })
    }

    /// Whether `entry` was made for this process without autopilot: by an operator's `member add`, or by
    /// founders that do not run autopilot. The process then takes the entry's id and starts with an empty
    /// log, as in etcd.
    fn is_reserved_for_self(&self, entry: &Listed, peers: &[RunningPeer<'_>]) -> bool {
        let is_mixed_cluster = peers.iter().any(|peer| !peer.report.has_autopilot());
        let is_added_by_operator = entry.name.is_empty();
        let may_be_static_initial_member = is_mixed_cluster && !entry.is_learner;
        // A stale list could show a used id as unused, so the leader must be among the peers. Members without
        // autopilot do not report who leads, and their lists have to be trusted.
        let has_current_list = is_mixed_cluster || peers.iter().any(|peer| peer.state.is_leader);
        let is_unused =
            peers.iter().all(|peer| peer.state.members.is_empty() || peer.lists_as_unused(entry.id));

        entry.peer_urls == self.identity.peer_urls
            && (is_added_by_operator || may_be_static_initial_member)
            && has_current_list
            && is_unused
    }

    /// Applies to the leader, unless the situation needs an operator.
    fn apply_to(&mut self, leader: &RunningPeer<'_>) -> Step {
        let state = leader.state;
        // An application would tie this member to a cluster that is probably not its own.
        if let Some(wait) = self.name_taken(leader) {
            return Step::Wait(wait);
        }
        if !state.may_change {
            return Step::Wait(self.ask_operator(UNPROTECTED, state));
        }
        if let Some(former_id) = self.former_id()
            && self.files.has_data
            && self.was_removed_by_operator(former_id, state)
        {
            return Step::Stop(Refusal::Removed(former_id));
        }

        let cluster = Record::new(self.former_id().unwrap_or(0), state.cluster_id, &state.members);
        self.record = Record {
            fault: self.record.fault.take(),
            is_lost: self.record.is_lost,
            has_applied: true,
            ..cluster
        };
        let wait = if state.hold.is_empty() { Wait::Applied } else { Wait::Held(state.hold.clone()) };
        Step::Apply { url: leader.url.to_owned(), wait }
    }

    /// Whether `former_id` was removed without this member's application. That counts as an operator's
    /// decision, which autopilot does not undo.
    fn was_removed_by_operator(&self, former_id: u64, leader: &Running) -> bool {
        leader.removed.contains(&former_id) && !self.record.has_applied
    }

    /// The reason to wait if a live member has this process's name at another address.
    fn name_taken(&self, leader: &RunningPeer<'_>) -> Option<Wait> {
        let namesake = leader.state.members.iter().find(|member| {
            let is_alive = member.id == leader.report.id || leader.state.connected.contains(&member.id);
            is_alive && member.name == self.identity.name && !member.is_at(&self.identity.peer_urls)
        })?;
        Some(Wait::NameTaken { cluster_id: leader.state.cluster_id, urls: namesake.peer_urls.join(",") })
    }

    /// The reason to wait for a cluster that does not list this process, and that no token identifies.
    fn explain_unlisted(&self, leader: Option<&RunningPeer<'_>>, peers: &[RunningPeer<'_>]) -> Wait {
        match leader {
            Some(leader) => {
                self.name_taken(leader).unwrap_or_else(|| self.ask_operator(UNLISTED, leader.state))
            }
            None => self.explain_missing_leader(peers),
        }
    }

    /// The reason to wait when no peer reports that it leads. A peer without autopilot may lead without
    /// saying so.
    fn explain_missing_leader(&self, peers: &[RunningPeer<'_>]) -> Wait {
        match peers.iter().find(|peer| !peer.report.has_autopilot()) {
            Some(peer) => self.ask_operator("no leader with --autopilot answers", peer.state),
            None => Wait::NoLeader,
        }
    }

    /// Builds the `etcdctl` commands with which an operator admits this process to the cluster of `state`.
    fn ask_operator(&self, cause: &'static str, state: &Running) -> Wait {
        let name = &self.identity.name;
        let peer_urls = &self.identity.peer_urls;
        let mut commands = Vec::new();
        for member in &state.members {
            if Some(member.id) == self.former_id() || member.is_at(peer_urls) {
                commands.push(format!("etcdctl member remove {:x}", member.id));
            }
        }
        commands.push(format!("etcdctl member add {name} --learner --peer-urls={}", peer_urls.join(",")));
        Wait::Operator { cause, cluster_id: state.cluster_id, commands: commands.join(" && ") }
    }
}
