//! Runs a book over a store beside the model.

use super::{
    model::Model,
    op::{Op, wide_ops},
};
use crate::{LeaseBook, LeaseConfig, LeaseStore};
use oxetcd_api::{
    LeaseId,
    testing::{Failure, Mismatch, check_steps, holds, proptest::prelude::ProptestConfig, same},
};

const CONFIG: LeaseConfig =
    LeaseConfig { min_ttl_s: 2, revokes_per_s: 1_000, retry_ms: 3_000, checkpoint_ms: 5_000 };

type Check = Result<(), Mismatch>;

/// A store under test.
pub trait Subject: LeaseStore {
    /// Simulates a restart: makes the changes so far durable, drops all state in memory, and loads a book
    /// from the store.
    fn reopen(&mut self, config: LeaseConfig) -> LeaseBook;
}

/// The test of [`store_suite!`](crate::store_suite).
///
/// # Errors
/// When the book differs from the model.
pub fn check_store<S: Subject>(new: impl Fn() -> S) -> Result<(), Failure> {
    check_store_with(ProptestConfig::default(), new)
}

/// As [`check_store`], with your own number of cases, seed or regression file.
///
/// # Errors
/// As [`check_store`].
pub fn check_store_with<S: Subject>(config: ProptestConfig, new: impl Fn() -> S) -> Result<(), Failure> {
    check_steps(config, wide_ops(), |ops| {
        let mut store = new();
        let mut test = Test { book: store.reopen(CONFIG), store, model: Model::new(CONFIG), now_ms: 7 };
        // End with a crash and a promotion, so that the last comparison checks what was stored.
        let ending = [Op::Restart { clean: false }, Op::Promote { extend_ms: 0 }];
        ops.iter().chain(&ending).try_for_each(|op| test.run(*op).and_then(|()| test.compare()))
    })
}

struct Test<S> {
    store: S,
    book: LeaseBook,
    model: Model,
    now_ms: u64,
}

impl<S: Subject> Test<S> {
    fn run(&mut self, op: Op) -> Check {
        let now = self.now_ms;
        let Test { store, book, model, .. } = &mut *self;
        match op {
            Op::Grant { id, ttl_s } => {
                same("the grant", book.grant_in(store, now, id, ttl_s), model.grant(now, id, ttl_s))?
            }
            Op::Revoke { id } => same("the revocation", book.revoke_in(store, id), model.revoke(id))?,
            Op::Renew { id } => self.renew(id)?,
            Op::Attach { id, key } => {
                same("the attachment", book.attach(id, &[key]), model.attach(id, &[key]))?
            }
            Op::Detach { key } => same("the key's lease", book.detach(&[key]), model.detach(&[key]))?,
            Op::Advance { ms } => self.now_ms += ms,
            Op::Expired { limit } => {
                same("the expired leases", book.expired(now, limit), model.expired(now, limit))?
            }
            Op::Checkpoint => self.checkpoint()?,
            Op::Promote { extend_ms } => {
                book.promote(now, extend_ms);
                model.promote(now, extend_ms);
            }
            Op::Demote => {
                book.demote();
                model.demote();
            }
            Op::Restart { clean } => self.restart(clean)?,
        }
        Ok(())
    }

    fn renew(&mut self, id: LeaseId) -> Check {
        let has_checkpoint = self.model.leases.get(&id).is_some_and(|lease| lease.remaining_s != 0);
        let found = self.book.renew(self.now_ms, id).map(|renewal| (renewal.ttl_s, renewal.clear_checkpoint));
        same("the renewal", found, self.model.renew(self.now_ms, id).map(|ttl_s| (ttl_s, has_checkpoint)))?;
        if found.is_ok() && has_checkpoint {
            self.book.apply_checkpoint_in(&mut self.store, id, 0);
            self.book.checkpoint_cleared(self.now_ms, id);
        }
        Ok(())
    }

    /// Exactly the leases that have aged by an interval are due, apart from the second by which a checkpoint
    /// is rounded up.
    fn checkpoint(&mut self) -> Check {
        let now = self.now_ms;
        let interval = CONFIG.checkpoint_ms;
        for due in self.book.checkpoint_due(now, usize::MAX) {
            let lease = self.model.leases.get(&due.id).ok_or(Mismatch::new("an unknown lease is due"))?;
            let left = lease.deadline_ms.unwrap_or(0).saturating_sub(now);
            holds("a lease is due after an interval", left + interval <= lease.stored_ms())?;
            same("the checkpoint", due.remaining_ttl.unsigned_abs(), left.div_ceil(1000))?;
            self.model.apply_checkpoint(due.id, due.remaining_ttl);
            self.book.apply_checkpoint_in(&mut self.store, due.id, due.remaining_ttl);
        }
        self.model.leases.values().try_for_each(|lease| {
            let left = lease.deadline_ms.unwrap_or(0).saturating_sub(now);
            holds("every aged lease is due", left == 0 || left + interval + 1000 > lease.stored_ms())
        })
    }

    fn restart(&mut self, clean: bool) -> Check {
        if clean {
            for last in self.book.checkpoint_all(self.now_ms) {
                self.book.apply_checkpoint_in(&mut self.store, last.id, last.remaining_ttl);
            }
            for lease in self.model.leases.values_mut() {
                let left_s = lease.deadline_ms.map(|at| at.saturating_sub(self.now_ms).div_ceil(1000).max(1));
                if let Some(left_s) = left_s.filter(|left_s| left_s * 1000 < lease.stored_ms()) {
                    lease.remaining_s = -left_s.cast_signed();
                }
            }
        }
        self.book = self.store.reopen(CONFIG);
        self.model.demote();
        // Another process has another clock.
        self.now_ms = 1;
        same("the leases after a restart", self.book.list(), self.model.list())?;
        for (id, lease) in &self.model.leases {
            lease.keys.iter().try_for_each(|key| self.book.attach(*id, key))?;
        }
        Ok(())
    }

    fn compare(&self) -> Check {
        let Test { book, model, now_ms, .. } = self;
        let keys = model.leases.values().map(|lease| lease.keys.len()).sum();
        same(
            "the numbers of leases and keys",
            (book.len(), book.attached_len()),
            (model.leases.len(), keys),
        )?;
        for (id, lease) in &model.leases {
            same(
                "the time to live",
                book.time_to_live(*now_ms, *id, true),
                model.time_to_live(*now_ms, *id),
            )?;
            lease.keys.iter().try_for_each(|key| same("a key's lease", book.lease_of(key), Some(*id)))?;
            let is_in_time = book.next_deadline().is_some_and(|next| next <= lease.report_ms);
            holds("the next deadline is never late", is_in_time || !model.primary)?;
        }
        same("the list of leases", book.list(), model.list())
    }
}
