//! Restored members agree on one revision, although their messages are lost, delayed and interleaved.

use oxetcd_gate::restore::{Answers, Ballot, Decision, Proposer, Request, Vote};
use oxetcd_sim::Random;

/// A request that a proposer has sent, with the answers so far.
struct Attempt {
    request: Request,
    answers: Answers,
    unasked: Vec<usize>,
}

/// The members with a vote come first, and the rest are outsiders.
struct World {
    members: usize,
    votes: Vec<Vote>,
    attempts: Vec<Attempt>,
    /// Requests whose proposers no longer wait for the answer, with their recipients.
    delayed: Vec<(usize, Request)>,
    decisions: Vec<Decision>,
    rounds: u64,
    random: Random,
}

impl World {
    fn new(seed: u64, members: usize, outsiders: usize) -> World {
        let mut world = World {
            members,
            votes: vec![Vote::default(); members - outsiders],
            attempts: Vec::new(),
            delayed: Vec::new(),
            decisions: Vec::new(),
            rounds: 0,
            random: Random::new(seed),
        };
        world.attempts = (0..members - outsiders).map(|member| world.new_ballot(member)).collect();
        world
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn attempt(&self, request: Request) -> Attempt {
        Attempt { request, answers: Answers::default(), unasked: (0..self.members).collect() }
    }

    fn new_ballot(&mut self, member: usize) -> Attempt {
        self.rounds += 1;
        self.attempt(Request::Prepare(Ballot { round: self.rounds, member: member as u64 }))
    }

    fn replace_attempt(&mut self, member: usize, next: Attempt) {
        let old = std::mem::replace(&mut self.attempts[member], next);
        self.delayed.extend(old.unasked.into_iter().map(|to| (to, old.request)));
    }

    /// Lets `member` get one more answer, and act on it.
    fn step(&mut self, member: usize, may_keep: bool) {
        let unasked = self.attempts[member].unasked.len();
        if unasked == 0 {
            self.attempts[member] = self.new_ballot(member);
            return;
        }
        let at = self.below(unasked);
        let attempt = &mut self.attempts[member];
        match self.votes.get_mut(attempt.unasked.swap_remove(at)) {
            Some(vote) => {
                *vote = vote.after(attempt.request);
                attempt.answers.votes.push(*vote);
            }
            None => attempt.answers.outsiders += 1,
        }
        // Every clock reading differs.
        let proposer = Proposer { members: self.members, revision: self.random.number() as i64, may_keep };
        if let Some(next) = proposer.next(attempt.request, &attempt.answers) {
            if let Request::Chosen(decision) = next {
                self.decisions.push(decision);
                self.votes[member] = self.votes[member].after(next);
            }
            self.replace_attempt(member, self.attempt(next));
        }
    }

    fn random_event(&mut self, may_keep: bool) {
        let member = self.below(self.votes.len());
        if self.random.chance(100) {
            let next = self.new_ballot(member);
            self.replace_attempt(member, next);
        } else if !self.delayed.is_empty() && self.random.chance(100) {
            let at = self.below(self.delayed.len());
            let (to, request) = self.delayed.swap_remove(at);
            if let Some(vote) = self.votes.get_mut(to) {
                *vote = vote.after(request);
            }
        } else {
            self.step(member, may_keep);
        }
    }
}

#[test]
fn restored_members_reach_one_decision() {
    for seed in 0..3000 {
        let members = [2, 3, 3, 4, 5][seed as usize % 5];
        let outsiders = seed as usize / 5 % members;
        let can_bump = members - outsiders > members / 2;
        let is_patient = can_bump && seed % 7 < 3;
        let mut world = World::new(seed, members, outsiders);
        for _ in 0..150 {
            world.random_event(!is_patient);
        }
        // Without faults, each member learns the decision.
        for member in 0..members - outsiders {
            for _ in 0..members * 6 {
                world.step(member, !is_patient);
            }
            assert_eq!(world.votes[member].chosen, Some(world.decisions[0]), "seed {seed}");
        }
        let decision = world.decisions[0];
        assert!(world.decisions.iter().all(|other| *other == decision), "seed {seed}: {:?}", world.decisions);
        match decision {
            Decision::Bump(_) => assert!(can_bump, "seed {seed}: the outsiders could elect a leader"),
            Decision::Keep => assert!(outsiders > 0 && !is_patient, "seed {seed}: a bump was possible"),
        }
    }
}
