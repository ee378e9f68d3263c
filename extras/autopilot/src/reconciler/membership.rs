//! The leader's rules for membership changes. In order of precedence:
//!
//! 1. **Relocate** a member that runs at other peer URLs than it is listed at.
//! 2. **Promote** a learner that keeps up, or first remove the silent voter that it replaces.
//! 3. **Retire** a silent voter that the cluster no longer needs.
//! 4. **Admit** a joiner as a learner, or first remove a member that it replaces.
//!
//! An *joiner* is a process without usable data that asks to join. A member is *healthy* if it answers at
//! its listed URL and keeps up with the log, *absent* if it does not answer there, and *silent* if it gives
//! no sign of life at all. [`health`](super::health) measures these.
//!
//! Invariant: only a silent member is removed, and a member is added, promoted or removed only if a majority
//! of the resulting voters is healthy. Otherwise a change could leave the cluster without the quorum that it
//! needs to undo that change.

use super::{Action, Limits, Round, health::Health};
use crate::{Answer, Hold, Listed, Report};
use oxetcd_hooks::Timer;
use oxetcd_leadership::is_standby;
use std::time::Duration;

/// How long a member must be healthy to be promoted, or to count towards the cluster's size.
const STABLE: Duration = Duration::from_secs(3);
/// How long a member must be absent from its listed URLs before other URLs are accepted for it.
const ABSENT_BEFORE_MOVE: Duration = Duration::from_secs(2);
/// How long a member must fail to answer before it is presumed gone, rather than starting or restarting.
const PRESUMED_GONE: Duration = Duration::from_secs(10);
/// The fewest voters that tolerate a failure.
const MIN_VOTERS: usize = 3;

/// The result of one rule: a change, nothing to do, or the reason why a due change cannot be made.
type RuleResult = Result<Option<Action>, Hold>;

/// A joiner's request to join the leader's cluster.
struct Application<'a> {
    report: &'a Report,
    former_id: Option<u64>,
}

impl Application<'_> {
    fn is_former_member(&self, member: &Listed) -> bool {
        self.former_id == Some(member.id)
    }

    /// Whether `member` has the joiner's former id, address or name, and so must leave before the
    /// joiner joins.
    fn conflicts_with(&self, member: &Listed) -> bool {
        self.is_former_member(member)
            || member.is_at(&self.report.peer_urls)
            || member.name == self.report.name
    }

    /// Whether the joiner is evidently `member` after a loss of data: it answers at that member's address,
    /// and has its name or its id too.
    fn is_restart_of(&self, member: &Listed) -> bool {
        member.is_at(&self.report.peer_urls)
            && (member.name == self.report.name || self.is_former_member(member))
    }

    /// Whether an operator has added `member` for this joiner, which will then start under that member's
    /// id.
    fn has_reservation(&self, member: &Listed) -> bool {
        member.name.is_empty() && member.peer_urls == self.report.peer_urls
    }

    fn to_learner(&self) -> Listed {
        let Report { id, name, peer_urls, .. } = self.report;
        Listed {
            id: *id,
            name: name.clone(),
            peer_urls: peer_urls.clone(),
            is_learner: true,
            has_served: false,
        }
    }
}

/// Applies the rules to one round. It changes no state.
pub(super) struct Planner<'a> {
    pub(super) round: Round<'a>,
    pub(super) health: &'a Health,
    pub(super) limits: Limits,
}

impl<'a> Planner<'a> {
    /// Each change that is due, or why it is held, in order of precedence. All are judged against the current
    /// member list, so only one of them may be carried out.
    pub(super) fn due_changes(&self) -> Vec<Result<Action, Hold>> {
        let mut results = Vec::new();
        results.extend(self.round.own.members.iter().map(|member| self.relocate(member)));
        results.extend(self.round.learners().map(|learner| self.promote(learner)));
        results.push(Ok(self.retire()));
        results.extend(self.round.answers.iter().map(|answer| self.admit(answer)));
        results.into_iter().filter_map(Result::transpose).collect()
    }

    /// Lists `member` at the URLs where it answers, once it has stopped answering at the listed ones.
    fn relocate(&self, member: &Listed) -> RuleResult {
        if !self.health.of(member).absent.has_held_for(ABSENT_BEFORE_MOVE, self.round.now) {
            return Ok(None);
        }
        let Some(answer) =
            self.round.answers_of(member).find(|answer| advertises_usable_urls(member, answer))
        else {
            return Ok(None);
        };
        let urls = &answer.report.peer_urls;
        match self.round.own.members.iter().find(|other| other.id != member.id && other.is_at(urls)) {
            Some(other) => Err(Hold::Taken(other.id)),
            None => Ok(Some(Action::Move(member.id, urls.clone()))),
        }
    }

    /// Promotes a learner that serves and keeps up.
    fn promote(&self, learner: &Listed) -> RuleResult {
        let is_ready = self.is_stable(learner) && learner.has_served && self.is_promotable(learner);
        if !is_ready {
            return Ok(None);
        }
        // With an odd number of voters, one more would tolerate no further failure, so the learner can wait
        // for a silent voter's removal. After the removal the number is even, so one learner replaces only
        // one voter.
        if let Some(remove_after) = self.limits.remove_after
            && let Some((silence, silent_id)) = self.longest_silent_voter()
            && self.round.voters().count() % 2 == 1
        {
            if silence < remove_after {
                return Err(Hold::Silent(silent_id));
            }
            self.check_quorum_without(silent_id)?;
            return Ok(Some(Action::RemoveSilent(silent_id)));
        }
        self.check_quorum(|member| !member.is_learner || member.id == learner.id)?;
        Ok(Some(Action::Promote(learner.id)))
    }

    /// Removes a silent voter whose successor votes already. This rule never shrinks the cluster below its
    /// wanted size, so voters that are only cut off remain members.
    fn retire(&self) -> Option<Action> {
        let remove_after = self.limits.remove_after?;
        let wanted_voters = self.wanted_voters()?;
        let (silence, silent_id) = self.longest_silent_voter()?;
        let stable_voters = self.round.voters().filter(|voter| self.is_stable(voter)).count();
        let keeps_quorum = self.check_quorum_without(silent_id).is_ok();
        let may_remove = silence >= remove_after && stable_voters >= wanted_voters && keeps_quorum;
        may_remove.then_some(Action::RemoveSilent(silent_id))
    }

    /// Takes the next step towards adding the process that gave `answer`, if it applies.
    fn admit(&self, answer: &'a Answer) -> RuleResult {
        let Some(application) = self.application(answer) else { return Ok(None) };
        let conflicts: Vec<&Listed> =
            self.round.own.members.iter().filter(|member| application.conflicts_with(member)).collect();
        if !conflicts.is_empty() {
            return self.replace(&application, &conflicts);
        }
        self.check_learner_place(self.round.learners())?;
        self.check_quorum(|member| !member.is_learner)?;
        Ok(Some(Action::Add(application.to_learner())))
    }

    /// Reads `answer` as an application. It must be for this cluster, under an id that the cluster has never
    /// had, and from a process that the leader reaches at its advertised URL.
    fn application(&self, answer: &'a Answer) -> Option<Application<'a>> {
        let leader = self.round.own;
        let report = &answer.report;
        let waiting = report.waiting.as_ref()?;
        let has_new_id = report.has_autopilot()
            && leader.member(report.id).is_none()
            && !leader.removed.contains(&report.id);
        let is_valid = waiting.applies_to == leader.cluster_id && has_new_id && answer.is_direct();
        is_valid.then_some(Application { report, former_id: waiting.former_member() })
    }

    /// Removes one of the members that conflict with a joiner, the joiner's former id first.
    ///
    /// A removal cannot be undone, so none is made unless the joiner can be added afterwards: all
    /// conflicting members must be gone, and a learner's place must be free.
    fn replace(&self, application: &Application<'_>, conflicts: &[&Listed]) -> RuleResult {
        let former = conflicts.iter().copied().find(|member| application.is_former_member(member));
        if former.is_none() && conflicts.iter().any(|member| application.has_reservation(member)) {
            return Ok(None);
        }
        for member in conflicts {
            let silent = self.health.of(member).silent;
            if application.is_restart_of(member) {
                // The old process's connection may take a moment to close. That needs no operator.
                if !silent.holds() {
                    return Ok(None);
                }
            } else if !silent.has_held_for(PRESUMED_GONE, self.round.now) {
                // A partial match may be a mistake in the joiner's flags, and the member may be alive.
                return Err(Hold::Taken(member.id));
            }
        }
        // A learner on its way to promotion does not count: its promotion may be waiting for this very
        // removal.
        let keeps_its_place =
            |learner: &&Listed| !application.conflicts_with(learner) && !self.expects_promotion(learner);
        self.check_learner_place(self.round.learners().filter(keeps_its_place))?;

        let replaced = former.unwrap_or(conflicts[0]);
        self.check_quorum_without(replaced.id)?;
        Ok(Some(Action::Replace(replaced.id)))
    }

    /// The number of voters that the operator wants; unknown without a list of founders.
    fn wanted_voters(&self) -> Option<usize> {
        (self.limits.founders > 0).then_some(self.limits.founders.max(MIN_VOTERS))
    }

    /// The longest current silence of a voter, and that voter's id.
    fn longest_silent_voter(&self) -> Option<(Duration, u64)> {
        let silence = |voter: &Listed| self.health.of(voter).silent.elapsed(self.round.now);
        self.round.voters().filter_map(|voter| Some((silence(voter)?, voter.id))).max()
    }

    fn is_stable(&self, member: &Listed) -> bool {
        self.health.of(member).healthy.has_held_for(Timer::AutopilotStable.cap(STABLE), self.round.now)
    }

    /// Whether autopilot may promote `learner`. A standby, a replica, and a learner without autopilot are left
    /// to the operator.
    fn is_promotable(&self, learner: &Listed) -> bool {
        !self.is_permanent(learner) && self.round.answers_with_autopilot(learner)
    }

    /// Whether `learner` is meant to stay a learner. A promotion needs an answer of the same round, so a new
    /// leader cannot promote a replica before it has heard that it is one.
    fn is_permanent(&self, learner: &Listed) -> bool {
        is_standby(&learner.name) || self.round.answers_as_replica(learner)
    }

    fn expects_promotion(&self, learner: &Listed) -> bool {
        self.health.of(learner).healthy.holds() && self.is_promotable(learner)
    }

    /// Whether `learner` is known to be one that autopilot never promotes.
    fn is_left_to_operator(&self, learner: &Listed) -> bool {
        self.is_permanent(learner) || self.round.answers_without_autopilot(learner)
    }

    /// Whether `learner` occupies its place indefinitely, because autopilot never promotes it, or it is gone.
    pub(super) fn is_standing_learner(&self, learner: &Listed) -> bool {
        // A learner that has just been added does not answer yet.
        let is_gone = self.round.report_at_listed_url(learner).is_none()
            && self.health.of(learner).absent.has_held_for(PRESUMED_GONE, self.round.now);
        is_gone || self.is_left_to_operator(learner)
    }

    /// Checks that a majority is healthy among the members that will vote after a change.
    fn check_quorum(&self, will_vote: impl Fn(&Listed) -> bool) -> Result<(), Hold> {
        let voters: Vec<&Listed> = self.round.own.members.iter().filter(|member| will_vote(member)).collect();
        let healthy = voters.iter().filter(|voter| self.health.of(voter).healthy.holds()).count();
        if healthy > voters.len() / 2 { Ok(()) } else { Err(Hold::TooFewVoters) }
    }

    fn check_quorum_without(&self, removed_id: u64) -> Result<(), Hold> {
        self.check_quorum(|member| !member.is_learner && member.id != removed_id)
    }

    /// Checks that `--max-learners` allows one more learner beside `learners`.
    fn check_learner_place(&self, learners: impl Iterator<Item = &'a Listed>) -> Result<(), Hold> {
        let learners: Vec<&Listed> = learners.collect();
        if learners.len() < self.limits.max_learners {
            return Ok(());
        }
        // A learner that autopilot never promotes is named first, because only an operator can free its place.
        if let Some(standing) = learners.iter().find(|learner| self.is_left_to_operator(learner)) {
            return Err(Hold::StandingLearner(standing.id));
        }
        match learners.first() {
            Some(learner) => Err(Hold::Learner(learner.id)),
            None => Err(Hold::NoLearners),
        }
    }
}

/// Whether `member` may be listed at the URLs that it advertises in `answer`. It must have answered there,
/// and is never moved from a real address to loopback: etcd ignores `--initial-advertise-peer-urls` after the
/// first start, so an older member may run with that flag's default.
fn advertises_usable_urls(member: &Listed, answer: &Answer) -> bool {
    let moves_to_loopback = is_loopback(&answer.report.peer_urls) && !is_loopback(&member.peer_urls);
    answer.is_direct() && !moves_to_loopback
}

fn is_loopback(urls: &[String]) -> bool {
    urls.iter().any(|url| ["://localhost:", "://127.", "://[::1]:"].iter().any(|host| url.contains(host)))
}
