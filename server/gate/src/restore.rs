//! Lets the members of a restored cluster agree on the revision at which they continue, before raft runs.
//!
//! That revision comes from a clock, so that it also lies above those that followed an earlier restore. But members
//! are restored separately and at different times, so `etcdutl` can only give them a *provisional* revision, which
//! follows from the backup alone. A log entry cannot raise it later, because etcd could not replay that entry.
//!
//! So at their first startup, the members choose one [`Decision`] by single-decree Paxos. Each member proposes, and
//! each keeps a [`Vote`] on disk. A member stays out of raft until it knows the decision.
//!
//! * After [`Decision::Bump`], a member replaces the provisional revision, and begins its log with a snapshot one
//!   entry beyond the restored one. A member that has not done so lacks that entry. It is therefore never elected,
//!   and gets the leader's database, whichever program it runs and whichever tool has restored it.
//! * After [`Decision::Keep`], the members start as they were restored.
//!
//! An *outsider* is a member that cannot take part: it runs etcd, or was restored in another way. It has joined raft
//! as it was restored, and so counts as having accepted `Keep`. It promises nothing, so **a bump needs a majority
//! without outsiders in both phases**. Such a majority shares a member with every other quorum, as Paxos requires.
//! It also leaves the outsiders too few to elect a leader among themselves.

use serde::{Deserialize, Serialize};

/// How the restored members continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// They keep the provisional revision.
    Keep,
    /// They continue at this revision.
    Bump(i64),
}

/// Identifies and orders the attempts to reach a decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    /// A member never uses a round twice, not even after a restart.
    pub round: u64,
    /// The id of the member that proposes.
    pub member: u64,
}

/// What a proposer sends to all members, itself included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Asks for the promise to accept no earlier ballot.
    Prepare(Ballot),
    /// Asks to accept a decision.
    Accept(Ballot, Decision),
    /// Announces that a quorum has accepted this decision.
    Chosen(Decision),
}

/// A member's part in the agreement. The host must store it durably before it answers with it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The latest ballot that the member has seen.
    pub promised: Ballot,
    /// The last decision that it has accepted.
    pub accepted: Option<(Ballot, Decision)>,
    /// The final decision, once the member knows it.
    pub chosen: Option<Decision>,
}

impl Vote {
    /// The vote after `request`. It is also the answer to that request.
    #[must_use]
    pub fn after(self, request: Request) -> Vote {
        if self.chosen.is_some() {
            return self;
        }
        match request {
            Request::Prepare(ballot) => Vote { promised: self.promised.max(ballot), ..self },
            Request::Accept(ballot, _) if ballot < self.promised => self,
            Request::Accept(ballot, decision) => {
                Vote { promised: ballot, accepted: Some((ballot, decision)), ..self }
            }
            Request::Chosen(decision) => Vote { chosen: Some(decision), ..self },
        }
    }
}

/// The answers to one [`Request`].
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// The votes of the members that have answered, the proposer included.
    pub votes: Vec<Vote>,
    /// The number of members that have turned out to be outsiders.
    pub outsiders: usize,
}

/// A member's wishes as a proposer.
#[derive(Clone, Copy, Debug)]
pub struct Proposer {
    /// The number of restored members.
    pub members: usize,
    /// The revision to propose, unless an earlier ballot may have chosen something else.
    pub revision: i64,
    /// Whether to do without a bump if the quorum needs an outsider. The host first gives silent members some time.
    pub may_keep: bool,
}

impl Proposer {
    /// The request that follows `sent`; `None` if the `answers` do not suffice. The proposer then waits for more
    /// answers, or begins again with a later ballot.
    pub fn next(&self, sent: Request, answers: &Answers) -> Option<Request> {
        if let Some(chosen) = answers.votes.iter().find_map(|vote| vote.chosen) {
            return Some(Request::Chosen(chosen));
        }
        let is_quorum = |decision: Decision, votes: usize| match decision {
            Decision::Bump(_) => votes > self.members / 2,
            Decision::Keep => votes + answers.outsiders > self.members / 2,
        };
        match sent {
            Request::Prepare(ballot) => {
                let promises = || answers.votes.iter().filter(|vote| vote.promised == ballot);
                let latest = promises().filter_map(|vote| vote.accepted).max_by_key(|(ballot, _)| *ballot);
                let bump = Decision::Bump(self.revision);
                let decision = match latest {
                    // That decision may have been chosen, so no other may be proposed.
                    Some((_, decision)) => decision,
                    None if self.may_keep && !is_quorum(bump, promises().count()) => Decision::Keep,
                    None => bump,
                };
                is_quorum(decision, promises().count()).then_some(Request::Accept(ballot, decision))
            }
            Request::Accept(ballot, decision) => {
                let accepting = answers.votes.iter().filter(|vote| vote.accepted == Some((ballot, decision)));
                is_quorum(decision, accepting.count()).then_some(Request::Chosen(decision))
            }
            Request::Chosen(_) => None,
        }
    }
}
