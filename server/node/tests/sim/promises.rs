//! What the holders of leases count on.

use oxetcd_api::etcdserverpb::LeaseCheckpoint;
use oxetcd_lease::LeaseBook;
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
    /// The committed checkpoint of each lease: its term, and when it was committed.
    checkpoints: BTreeMap<i64, (u64, u64)>,
    /// The terms in which any were committed.
    checkpoint_terms: BTreeSet<u64>,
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

    /// A holder counts its TTL from its request, less what clocks may be wrong. A confirmation is good for
    /// half an election timeout of the slowest clock, and a successor adds a whole one of the fastest.
    pub(crate) fn promise(&mut self, lease: i64, ttl_s: i64, began_ms: u64, context: &Context<'_>) {
        let fast = 100 - context.drift_percent;
        let slow = 100 + context.drift_percent;
        let uncovered = (context.election_ms / 2 * slow).saturating_sub(context.election_ms * fast);
        // Clocks count whole milliseconds.
        let lasts_ms = ((ttl_s as u64 * 1000 * fast).saturating_sub(uncovered) / 100).saturating_sub(2);
        if !self.released.contains(&lease) && lasts_ms > 0 {
            let until_ms = self.until_ms.entry(lease).or_default();
            *until_ms = (began_ms + lasts_ms).max(*until_ms);
        }
    }

    /// A majority's confirmation is older than any successor, and good for half an election timeout of the
    /// slowest clock. Checking this finds a late renewal even in a run in which the lease never gets to
    /// expire.
    pub(crate) fn note_renewal(&mut self, term: u64, began_ms: u64, context: &Context<'_>) {
        let window_ms = context.election_ms / 2 * (100 + context.drift_percent) / 100 + 2;
        if self.promoted_ms.range(term + 1..).any(|(_, promoted_ms)| began_ms > promoted_ms + window_ms) {
            self.late_renewal_in = Some(term);
        }
    }

    /// Checks the deadlines of a new primary, which finds a shortened lease even if it never gets to expire.
    pub(crate) fn note_promotion(&mut self, term: u64, book: &LeaseBook, context: &Context<'_>) {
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

    pub(crate) fn note_checkpoints(&mut self, term: u64, checkpoints: &[LeaseCheckpoint], now_ms: u64) {
        for checkpoint in checkpoints {
            if checkpoint.remaining_ttl == 0 {
                self.checkpoints.remove(&checkpoint.id);
            } else {
                self.checkpoints.insert(checkpoint.id, (term, now_ms));
                self.checkpoint_terms.insert(term);
            }
        }
    }

    /// The primary of `term` may die right after it has answered a renewal. Its successor would go by the
    /// checkpoint that is committed now, so checking that finds the fault without the crash.
    pub(crate) fn check_cleared(&self, lease: i64, term: u64, began_ms: u64) -> Check {
        match self.checkpoints.get(&lease) {
            Some(&(logged_in, at_ms)) if logged_in == term && at_ms < began_ms => {
                Err(format!("lease {lease} was renewed beyond its checkpoint").into())
            }
            _ => Ok(()),
        }
    }

    /// The primary of `term` continues from the checkpoints. One in between could have renewed their leases
    /// unnoticed.
    pub(crate) fn check_trust(&self, term: u64) -> Check {
        let logged_in = self.checkpoint_terms.range(..term).next_back().copied().unwrap_or(0);
        match self.promoted_ms.range(logged_in + 1..term).next() {
            Some((between, _)) => {
                Err(format!("term {term} trusts checkpoints from before term {between}").into())
            }
            None => Ok(()),
        }
    }

    /// The lease that a client renews at the leader of `term`. Each leader has one holder that renews often,
    /// and never finds its way to another leader.
    pub(crate) fn pick_renewal(&mut self, term: u64, book: &LeaseBook, random: &mut Random) -> Option<i64> {
        let loyal = self.loyal.get(&term).copied().filter(|lease| book.contains(*lease));
        let other = self.pick(random).filter(|lease| self.loyal.values().all(|loyal| loyal != lease));
        let lease = loyal.filter(|_| random.chance(800)).or(other)?;
        if loyal.is_none() {
            self.loyal.insert(term, lease);
        }
        Some(lease)
    }

    pub(crate) fn has_ended(&self, lease: i64) -> bool {
        self.ended_ms.contains_key(&lease)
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
