//! Confirms this member's leadership for lease requests. It bypasses the raft loops, whose responses wait
//! behind the syncs of slow disks.
//!
//! The leader asks the voters for their terms. A member publishes a new term before it votes or acknowledges
//! anything in it. So if a majority still has the leader's term, no successor had been elected when the poll
//! began. That is all that a round of raft's heartbeats proves, but unlike heartbeats a poll does not reset
//! the followers' election timers, so a hung leader is still replaced.

use super::Health;
use futures::{StreamExt, stream::FuturesUnordered};
use oxetcd_machine::MemberId;
use std::{future::ready, time::Instant};
use tokio::sync::Mutex;

/// The latest poll. The lock is held during a poll, so that all callers that wait for it share the next poll.
#[derive(Default)]
pub(super) struct TermPoll(Mutex<Option<Outcome>>);

#[derive(Clone, Copy)]
struct Outcome {
    began: Instant,
    /// The term in which a majority followed this member.
    confirmed_in: Option<u64>,
}

impl Health {
    /// Whether a majority followed this member in `term`, in a poll that began after `since`.
    pub(crate) async fn is_confirmed_by_poll(&self, term: u64, since: Instant) -> bool {
        let mut latest = self.term_poll.0.lock().await;
        if latest.is_none_or(|poll| poll.began <= since) {
            let began = Instant::now();
            *latest = Some(Outcome { began, confirmed_in: self.poll_voters(term).await.then_some(term) });
        }
        latest.is_some_and(|poll| poll.confirmed_in == Some(term))
    }

    async fn poll_voters(&self, term: u64) -> bool {
        // A majority of an outdated list need not overlap with a successor's.
        if !self.log.rules().has_quorum || self.log.has_unapplied_change() {
            return false;
        }
        let voters = self.cluster.voters();
        let majority = voters.len() / 2 + 1;
        let answers: FuturesUnordered<_> =
            voters.into_iter().map(|id| self.is_followed_by(id, term)).collect();
        answers.filter(|follows| ready(*follows)).take(majority).count().await == majority
    }

    async fn is_followed_by(&self, id: MemberId, term: u64) -> bool {
        let report =
            if id == self.cluster.member_id() { Some(self.own_report()) } else { self.report_of(id).await };
        report.is_some_and(|report| report.term == term && report.leader == Some(self.cluster.member_id()))
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        log::{Event, Sink},
        startup::tests::{Outcome, with_member},
    };
    use std::time::{Duration, Instant};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_poll_confirms_only_questions_that_were_asked_before_it() -> Outcome {
        with_member(async |node, _| {
            let health = &node.0.health;
            let term = node.progress().term;
            // Strictly before the poll, even with a coarse clock.
            let asked =
                Instant::now().checked_sub(Duration::from_nanos(1)).ok_or("the clock has just started")?;
            assert!(health.is_confirmed_by_poll(term, asked).await);

            node.0.sink.report(Event::Term(term + 1));
            node.0.sink.report(Event::Leader { leader: None, term: term + 1 });
            assert!(health.is_confirmed_by_poll(term, asked).await, "earlier questions share the poll");
            assert!(!health.is_confirmed_by_poll(term + 1, asked).await, "it proves no other term");
            assert!(
                !health.is_confirmed_by_poll(term, Instant::now()).await,
                "a later question needs a new poll"
            );
            Ok(())
        })
        .await
    }
}
