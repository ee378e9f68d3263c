//! Leases: the leader's side, in the steps of the server's lease loop and renewals, and what holders count on.

use crate::clients::{Clients, Flaw, by};
use oxetcd_api::etcdserverpb::{
    InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest,
};
use oxetcd_lease::LeaseBook;
use oxetcd_machine::Machine;
use oxetcd_sim::{Check, Context, Random};
use std::collections::{BTreeMap, BTreeSet};

/// The lease lifetimes that were promised to holders, in true time.
#[derive(Default)]
pub(crate) struct Promises {
    until_ms: BTreeMap<i64, u64>,
    ended_ms: BTreeMap<i64, u64>,
    /// By term.
    loyal: BTreeMap<u64, i64>,
    /// Leases whose holders have asked for their end.
    released: BTreeSet<i64>,
    pub(crate) lock_holders: BTreeSet<i64>,
    /// When each term's leader became the primary.
    promoted_ms: BTreeMap<u64, u64>,
    /// The term of a primary that answered a renewal which no successor's extension covers.
    late_renewal_in: Option<u64>,
    /// A lease that got less time from a new primary than its holder was promised.
    shortened: Option<i64>,
}

impl Promises {
    /// Mostly a lease that still lives.
    pub(crate) fn pick(&self, random: &mut Random) -> Option<i64> {
        let any = random.chance(300);
        random.pick(
            &self
                .until_ms
                .keys()
                .copied()
                .filter(|id| any || !self.ended_ms.contains_key(id))
                .collect::<Vec<_>>(),
        )
    }

    /// A holder counts its TTL from its request, less what clocks may be wrong. A confirmation is good for half an election
    /// timeout of the slowest clock, and a successor adds a whole one of the fastest.
    pub(crate) fn promise(&mut self, lease: i64, ttl_s: i64, began_ms: u64, context: &Context<'_>) {
        let (fast, slow) = (100 - context.drift_percent, 100 + context.drift_percent);
        let uncovered = (context.election_ms / 2 * slow).saturating_sub(context.election_ms * fast);
        // Clocks count whole milliseconds.
        let lasts_ms = ((ttl_s as u64 * 1000 * fast).saturating_sub(uncovered) / 100).saturating_sub(2);
        if !self.released.contains(&lease) && lasts_ms > 0 {
            let until_ms = self.until_ms.entry(lease).or_default();
            *until_ms = (began_ms + lasts_ms).max(*until_ms);
        }
    }

    /// A majority's confirmation is older than any successor, and good for half an election timeout of the slowest clock.
    /// Checking this finds a late renewal even in a run in which the lease never gets to expire.
    fn note_renewal(&mut self, term: u64, began_ms: u64, context: &Context<'_>) {
        let window_ms = context.election_ms / 2 * (100 + context.drift_percent) / 100 + 2;
        if self.promoted_ms.range(term + 1..).any(|(_, promoted_ms)| began_ms > promoted_ms + window_ms) {
            self.late_renewal_in = Some(term);
        }
    }

    /// Checks the deadlines of a new primary, which finds a shortened lease even if it never gets to expire.
    fn note_promotion(&mut self, term: u64, book: &LeaseBook, context: &Context<'_>) {
        self.promoted_ms.insert(term, context.true_ms);
        for (lease, until_ms) in &self.until_ms {
            let Ok(left) = book.time_to_live(context.clock_ms, *lease, false) else { continue };
            let at_most_ms = (left.remaining_s as u64 + 1) * 1000 * (100 + context.drift_percent) / 100;
            // The primary of a later term may have renewed it already.
            if context.true_ms + at_most_ms < *until_ms && self.promoted_ms.range(term + 1..).next().is_none()
            {
                self.shortened = Some(*lease);
            }
        }
    }

    pub(crate) fn release(&mut self, lease: i64) {
        self.released.insert(lease);
        self.until_ms.remove(&lease);
    }

    /// Returns whether the lease has expired rather than been released.
    pub(crate) fn end(&mut self, lease: i64, now_ms: u64) -> bool {
        self.ended_ms.insert(lease, now_ms);
        !self.released.contains(&lease)
    }

    pub(crate) fn check(&self, now_ms: u64) -> Check {
        let lives = |lease, at_ms| self.until_ms.get(lease).is_some_and(|until_ms| *until_ms > at_ms);
        if let Some((lease, at_ms)) = self.ended_ms.iter().find(|(lease, at_ms)| lives(*lease, **at_ms)) {
            return Err(format!("lease {lease} ended early: at {at_ms}, not {}", self.until_ms[lease]).into());
        }
        if let Some(term) = self.late_renewal_in {
            return Err(format!("the deposed leader of term {term} renewed a lease").into());
        }
        if let Some(lease) = self.shortened {
            return Err(format!("a new primary has shortened lease {lease}").into());
        }
        if self.lock_holders.iter().filter(|lease| lives(*lease, now_ms)).count() > 1 {
            return Err("the lock has two holders".into());
        }
        Ok(())
    }
}

/// The leaders of these terms act as etcd's: they ignore checkpoints, and neither log nor clear any.
fn is_official(term: u64) -> bool {
    term.is_multiple_of(3)
}

/// A pending step of the leader.
enum Step {
    Promote { term: u64 },
    Confirm { term: u64, asked_ms: u64, lease: i64, began_ms: u64 },
    ClearCheckpoint { lease: i64, ttl_s: i64, renewed_ms: u64, began_ms: u64 },
}

#[derive(Default)]
pub(crate) struct Lessor {
    primary_in: Option<u64>,
    /// The term of the last confirmation, and when it was asked for.
    confirmed: Option<(u64, u64)>,
    waiting: BTreeMap<u64, Step>,
}

impl Lessor {
    pub(crate) fn tick(&mut self, book: &mut LeaseBook, flaw: Option<Flaw>, context: &mut Context<'_>) {
        if self.primary_in.take_if(|term| Some(*term) != context.leads_in).is_some() {
            book.demote();
        }
        let Some(term) = context.leads_in else { return };
        if self.primary_in.is_none() {
            self.waiting.insert(context.read(), Step::Promote { term });
            return;
        }
        let haste_ms = if flaw == Some(Flaw::ExpireEarly) { 500 } else { 0 };
        for id in book.expired(context.clock_ms + haste_ms, 10) {
            let revoke =
                InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id }), ..Default::default() };
            context.propose_in_term(by("root", revoke), term);
        }
        let due = book.checkpoint_due(context.clock_ms, 10);
        if !due.is_empty() && !is_official(term) {
            context.propose_in_term(checkpoint(due), term);
        }
    }

    pub(crate) fn keep_alive(
        &mut self,
        book: &mut LeaseBook,
        clients: &mut Clients,
        context: &mut Context<'_>,
    ) {
        let Some(term) = context.leads_in else { return };
        let promises = &mut clients.promises;
        // Each leader has one holder that renews often, and never finds its way to another leader.
        let loyal = promises.loyal.get(&term).copied().filter(|lease| book.contains(*lease));
        let other =
            promises.pick(context.random).filter(|lease| promises.loyal.values().all(|loyal| loyal != lease));
        let Some(lease) = loyal.filter(|_| context.random.chance(800)).or(other) else { return };
        if loyal.is_none() {
            promises.loyal.insert(term, lease);
        }
        let is_fresh = |(of, asked_ms)| of == term && context.clock_ms < asked_ms + context.election_ms / 2;
        if self.confirmed.is_some_and(is_fresh) || clients.flaw == Some(Flaw::RenewWithoutQuorum) {
            return self.renew((lease, context.true_ms), book, clients, context);
        }
        let step = Step::Confirm { term, asked_ms: context.clock_ms, lease, began_ms: context.true_ms };
        self.waiting.insert(context.read(), step);
    }

    /// The read or proposal of this id is done.
    pub(crate) fn resume(
        &mut self,
        id: u64,
        machine: &Machine,
        clients: &mut Clients,
        context: &mut Context<'_>,
    ) {
        let book = &mut machine.leases().lock();
        match self.waiting.remove(&id) {
            Some(Step::Promote { term }) if context.leads_in == Some(term) && self.primary_in.is_none() => {
                let are_valid =
                    machine.checkpoints_count_in(term) || clients.flaw == Some(Flaw::TrustAllCheckpoints);
                let repeated = book.promote_and_checkpoint(
                    context.clock_ms,
                    context.election_ms,
                    are_valid && !is_official(term),
                );
                if !repeated.is_empty() && !is_official(term) {
                    context.propose_in_term(checkpoint(repeated), term);
                }
                self.primary_in = Some(term);
                clients.promises.note_promotion(term, book, context);
            }
            Some(Step::Confirm { term, asked_ms, lease, began_ms }) if context.leads_in == Some(term) => {
                self.confirmed = self.confirmed.max(Some((term, asked_ms)));
                self.renew((lease, began_ms), book, clients, context);
            }
            Some(Step::ClearCheckpoint { lease, ttl_s, renewed_ms, began_ms }) => {
                book.checkpoint_cleared(renewed_ms, lease);
                clients.promises.promise(lease, ttl_s, began_ms, context);
            }
            _ => {}
        }
    }

    fn renew(
        &mut self,
        (lease, began_ms): (i64, u64),
        book: &mut LeaseBook,
        clients: &mut Clients,
        context: &mut Context<'_>,
    ) {
        let (Some(term), Ok(renewal)) = (context.leads_in, book.renew(context.clock_ms, lease)) else {
            return;
        };
        clients.see("renewals");
        clients.promises.note_renewal(term, began_ms, context);
        if !renewal.clear_checkpoint || is_official(term) {
            return clients.promises.promise(lease, renewal.ttl_s, began_ms, context);
        }
        let step =
            Step::ClearCheckpoint { lease, ttl_s: renewal.ttl_s, renewed_ms: context.clock_ms, began_ms };
        let cleared = checkpoint(vec![LeaseCheckpoint { id: lease, remaining_ttl: 0 }]);
        self.waiting.insert(context.propose_in_term(cleared, term), step);
    }
}

fn checkpoint(checkpoints: Vec<LeaseCheckpoint>) -> Vec<u8> {
    by(
        "root",
        InternalRaftRequest {
            lease_checkpoint: Some(LeaseCheckpointRequest { checkpoints }),
            ..Default::default()
        },
    )
}
