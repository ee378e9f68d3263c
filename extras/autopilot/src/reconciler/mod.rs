//! The leader's decisions: at most one membership change or leadership transfer a round.
//!
//! A round has three stages. [`health`] updates each member's timers from the answers. [`membership`] then
//! lists the changes that are due, and the reconciler takes the first that is allowed. Only if there is none
//! does it consider a [`handover`].
//!
//! The reconciler remembers nothing but timers. A replacement takes three changes (remove, add, promote), but
//! each follows from the member list and the round's answers, so a new leader continues where the last one
//! stopped.

mod health;
mod membership;

use crate::{
    Answer, Hold, Listed, NoPlace, Report, Running,
    handover::{self, Candidate},
};
use health::Health;
use membership::Planner;
use oxetcd_leadership::Handover;
use std::{collections::BTreeMap, time::Duration};

/// The pause before a failed leadership transfer is tried again. Each attempt makes writes wait.
const TRANSFER_PAUSE: Duration = Duration::from_secs(60);

/// The leader's settings.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `--max-learners`.
    pub max_learners: usize,
    /// `--autopilot-remove-after`.
    pub remove_after: Option<Duration>,
    /// The number of initial members, which stands for the cluster size that the operator wants. If it is 0,
    /// that size is unknown, and a silent voter is removed only when a learner is ready to replace it.
    pub founders: usize,
}

/// The leader's view of one member's replication.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// The highest index known to be in the member's log.
    pub matched: u64,
    /// Whether the transport is connected to the member.
    pub is_connected: bool,
}

/// The input of a round.
#[derive(Clone, Copy, Debug)]
pub struct Round<'a> {
    /// A monotonic time.
    pub now: Duration,
    /// The leader's id.
    pub id: u64,
    /// The leader's state, taken before the answers were requested, so that no answer is older than the
    /// member list.
    pub own: &'a Running,
    /// The replication progress, by member id.
    pub progress: &'a BTreeMap<u64, Progress>,
    /// The answers from the URLs of all members, and of the processes that have recently called.
    pub answers: &'a [Answer],
}

/// What the leader does. The host first confirms that it still leads in the same term, with the same member
/// list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Adds a joiner as a learner.
    Add(Listed),
    /// Promotes a learner that has kept up.
    Promote(u64),
    /// Removes a member whose process has lost its data.
    Replace(u64),
    /// Removes a silent voter, for a learner that has caught up or because enough healthy voters remain.
    RemoveSilent(u64),
    /// Lists a member at the peer URLs where it runs now.
    Move(u64, Vec<String>),
    /// Transfers the leadership.
    Transfer(u64, Handover),
}

impl Action {
    /// The `etcdctl` command for this action. Admissions have none here, because the joiner logs their
    /// commands itself.
    fn command(&self) -> Option<String> {
        match self {
            Action::Promote(id) => Some(format!("etcdctl member promote {id:x}")),
            Action::RemoveSilent(id) => Some(format!("etcdctl member remove {id:x}")),
            Action::Move(id, urls) => {
                Some(format!("etcdctl member update {id:x} --peer-urls={}", urls.join(",")))
            }
            Action::Add(_) | Action::Replace(_) | Action::Transfer(..) => None,
        }
    }
}

/// Makes the leader's decisions during one term of leadership.
#[derive(Debug)]
pub struct Reconciler {
    limits: Limits,
    health: Health,
    /// When a transfer was last attempted. A successful one ends the term, and with it this reconciler.
    transferred_at: Option<Duration>,
}

impl Reconciler {
    /// Creates the reconciler of a member that has just become the leader.
    pub fn new(limits: Limits) -> Reconciler {
        Reconciler { limits, health: Health::default(), transferred_at: None }
    }

    /// The next action, if one is due.
    ///
    /// # Errors
    /// If a change is due but cannot be made.
    pub fn decide(&mut self, round: &Round<'_>) -> Result<Option<Action>, Hold> {
        self.health.observe(round);
        // A change that is held does not block the later ones, which may be what it waits for.
        let mut first_hold = None;
        for change in self.planner(round).due_changes() {
            let hold = match change {
                Ok(action) if round.own.may_change => {
                    self.check_action(round, &action);
                    return Ok(Some(action));
                }
                Ok(action) => action.command().map(Hold::Unprotected),
                Err(hold) => Some(hold),
            };
            first_hold = first_hold.or(hold);
        }
        if let Some(transfer) = self.transfer(round) {
            self.check_action(round, &transfer);
            return Ok(Some(transfer));
        }
        match first_hold {
            Some(hold) => Err(hold),
            None => Ok(None),
        }
    }

    /// Warns if a member that lost its data now would find no place as a learner. Call it after
    /// [`Reconciler::decide`].
    pub fn warning(&self, round: &Round<'_>) -> Option<NoPlace> {
        let planner = self.planner(round);
        let standing = round.learners().filter(|learner| planner.is_standing_learner(learner)).count();
        (standing >= self.limits.max_learners).then_some(NoPlace(standing))
    }

    /// Checks, in debug builds, that `action` is safe for the member that it names.
    fn check_action(&self, round: &Round<'_>, action: &Action) {
        let timers = |id: u64| round.own.member(id).map(|member| self.health.of(member)).unwrap_or_default();
        match action {
            Action::Add(member) => {
                debug_assert!(member.is_learner, "a joiner is added as a learner");
                debug_assert!(
                    round.own.member(member.id).is_none() && !round.own.removed.contains(&member.id),
                    "no member id is used twice"
                );
            }
            Action::Promote(id) => {
                debug_assert!(timers(*id).healthy.holds(), "only a healthy member is promoted");
            }
            Action::Replace(id) | Action::RemoveSilent(id) => {
                debug_assert!(
                    *id != round.id && timers(*id).silent.holds(),
                    "only a silent follower is removed"
                );
            }
            Action::Move(id, _) => {
                debug_assert!(
                    timers(*id).absent.holds(),
                    "a member that answers at its listed URLs is not moved"
                );
            }
            Action::Transfer(id, _) => {
                debug_assert!(
                    *id != round.id && timers(*id).healthy.holds(),
                    "leadership goes only to a healthy follower"
                );
            }
        }
    }

    fn planner<'a>(&'a self, round: &Round<'a>) -> Planner<'a> {
        Planner { round: *round, health: &self.health, limits: self.limits }
    }

    /// Transfers the leadership if another voter is better suited.
    fn transfer(&mut self, round: &Round<'_>) -> Option<Action> {
        let is_paused = self.transferred_at.is_some_and(|at| round.now < at + TRANSFER_PAUSE);
        if is_paused {
            return None;
        }
        let candidates: Vec<_> = round.voters().filter_map(|voter| self.candidate(round, voter)).collect();
        let (successor, cause) = handover::choose(round.own, &candidates)?;
        self.transferred_at = Some(round.now);
        Some(Action::Transfer(successor, cause))
    }

    /// Returns `voter` as a possible successor if it is a healthy follower with autopilot. It must also be
    /// connected to all members that the leader is, so that no member loses its leader by the transfer.
    fn candidate<'a>(&self, round: &Round<'a>, voter: &Listed) -> Option<Candidate<'a>> {
        if voter.id == round.id {
            return None;
        }
        let state = round.answers_of(voter).next()?.report.running.as_ref()?;
        let healthy_for = self.health.of(voter).healthy.elapsed(round.now)?;
        let reaches_all =
            round.own.connected.iter().all(|id| *id == voter.id || state.connected.contains(id));
        reaches_all.then_some(Candidate { id: voter.id, state, healthy_for })
    }
}

impl<'a> Round<'a> {
    fn voters(&self) -> impl Iterator<Item = &'a Listed> + use<'a> {
        self.own.members.iter().filter(|member| !member.is_learner)
    }

    fn learners(&self) -> impl Iterator<Item = &'a Listed> + use<'a> {
        self.own.members.iter().filter(|member| member.is_learner)
    }

    /// The answers of the processes that run raft in the leader's cluster.
    fn cluster_answers(&self) -> impl Iterator<Item = &'a Answer> + use<'a> {
        let cluster_id = self.own.cluster_id;
        self.answers.iter().filter(move |answer| answer.report.cluster() == Some(cluster_id))
    }

    /// The answers of `member`'s autopilot, from any URL.
    fn answers_of(&self, member: &Listed) -> impl Iterator<Item = &'a Answer> + use<'a> {
        let id = member.id;
        self.cluster_answers().filter(move |answer| answer.report.id == id)
    }

    fn answers_with_autopilot(&self, member: &Listed) -> bool {
        self.answers_of(member).next().is_some()
    }

    fn answers_as_replica(&self, member: &Listed) -> bool {
        self.answers_of(member)
            .filter_map(|answer| answer.report.running.as_ref())
            .any(|state| state.is_replica)
    }

    fn answers_without_autopilot(&self, member: &Listed) -> bool {
        self.report_at_listed_url(member).is_some_and(|report| !report.has_autopilot())
    }

    /// `member`'s report from one of its listed URLs. A report without autopilot has no id, so the URL must
    /// identify it.
    fn report_at_listed_url(&self, member: &Listed) -> Option<&'a Report> {
        let listed = self.cluster_answers().filter(|answer| member.peer_urls.contains(&answer.url));
        listed.map(|answer| &answer.report).find(|report| report.id == member.id || !report.has_autopilot())
    }
}
