//! Takes the reads out of a transaction that writes, so that they do not delay the writes behind it.
//!
//! Before the transaction is proposed, its ranges are made `count_only`. That changes neither their permissions nor their
//! errors. Its response then tells how many changes preceded each range, and the proposer reads the records as of that
//! point, inside the transaction's revision. A pin keeps them until then.

use crate::{Budget, Error, Pin, Result, Store, history::At, range, txn, work::Work};
use oxetcd_api::etcdserverpb::{
    RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op::Request, response_op::Response,
};

/// A transaction with more reads of single keys than this defers those too.
const SINGLE_READS: usize = 4;
/// So does one whose single keys have more bytes than this.
const SINGLE_BYTES: usize = 64 << 10;

/// The reads of a transaction, to be completed after it has been applied. Holds back compactions until it is dropped.
pub struct DeferredRanges {
    store: Store,
    pin: Pin,
    /// The transaction as the client sent it, without its comparisons and writes.
    reads: Reads,
}

/// Of each operation in the two branches, what is deferred.
struct Reads {
    success: Vec<Read>,
    failure: Vec<Read>,
}

enum Read {
    None,
    Range(RangeRequest),
    Nested(Reads),
}

impl Store {
    /// Makes the ranges of `request` that may be large `count_only`; `None` if there is none. Call it before the
    /// transaction is applied, and [`DeferredRanges::complete`] afterwards.
    pub fn defer_ranges(&self, request: &mut TxnRequest) -> Option<DeferredRanges> {
        let (mut singles, mut bytes, mut is_large, mut oldest) = (0, 0, false, i64::MAX);
        for_each_read(request, &mut |range| {
            if !is_large {
                let revision = if range.revision > 0 { range.revision } else { self.revision() };
                (singles, bytes) = (singles + 1, bytes + self.record_len_at(&range.key, revision));
                is_large = !range.range_end.is_empty() || singles > SINGLE_READS || bytes > SINGLE_BYTES;
            }
            oldest = if range.revision > 0 { oldest.min(range.revision) } else { oldest };
        });
        if !is_large {
            return None;
        }
        let pin = loop {
            // A range below the compacted revision fails when the transaction is applied.
            let revision = oldest.min(self.revision()).max(self.compacted());
            if let Some(pin) = self.shared.pins.pin(revision) {
                break pin;
            }
        };
        Some(DeferredRanges { store: self.clone(), pin, reads: Reads::take(request) })
    }
}

fn for_each_read(request: &TxnRequest, visit: &mut impl FnMut(&RangeRequest)) {
    for operation in txn::branch(request, true).iter().chain(txn::branch(request, false)) {
        match &operation.request {
            Some(Request::RequestRange(range)) if !range.count_only => visit(range),
            Some(Request::RequestTxn(nested)) => for_each_read(nested, visit),
            _ => {}
        }
    }
}

impl Reads {
    fn take(request: &mut TxnRequest) -> Self {
        let [success, failure] = [&mut request.success, &mut request.failure].map(|operations| {
            let reads = operations.iter_mut().map(|operation| match &mut operation.request {
                Some(Request::RequestRange(range)) if !range.count_only => {
                    let read = Read::Range(range.clone());
                    range.count_only = true;
                    read
                }
                Some(Request::RequestTxn(nested)) => Read::Nested(Reads::take(nested)),
                _ => Read::None,
            });
            reads.collect()
        });
        Reads { success, failure }
    }

    /// Removes the deferred records from `response`.
    fn clear(&self, response: &mut TxnResponse) {
        let reads = if response.succeeded { &self.success } else { &self.failure };
        for (read, operation) in reads.iter().zip(&mut response.responses) {
            match (read, &mut operation.response) {
                (Read::Nested(reads), Some(Response::ResponseTxn(nested))) => reads.clear(nested),
                (Read::Range(_), Some(Response::ResponseRange(range))) => {
                    (range.kvs, range.more) = (Vec::new(), false)
                }
                _ => {}
            }
        }
    }
}

impl DeferredRanges {
    /// Reads from `store` instead, because it replaced the first one and applied the transaction.
    pub fn move_to(&mut self, store: &Store) {
        (self.store, self.pin) = (store.clone(), store.shared.pins.pin_oldest());
    }

    /// Adds the records to the transaction's `response`. `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]. After [`move_to`](Self::move_to) also [`Error::Compacted`], and
    /// [`Error::FutureRevision`] if the store has not applied the transaction.
    pub fn complete(&self, response: &mut TxnResponse, pause: &dyn Fn()) -> Result<()> {
        self.fill(&self.reads, response, &mut 0, &Work::paced(pause))
    }

    /// As [`complete`](Self::complete), but gives up with `false` once it has spent `budget`. It then keeps no records, and can be
    /// repeated.
    ///
    /// # Errors
    /// As [`complete`](Self::complete).
    pub fn try_complete(&self, response: &mut TxnResponse, budget: Budget) -> Result<bool> {
        let is_done = Work::attempt(budget, |work| self.fill(&self.reads, response, &mut 0, work))?.is_some();
        if !is_done {
            self.reads.clear(response);
        }
        Ok(is_done)
    }

    /// `changes` counts what the transaction has changed so far.
    fn fill(
        &self,
        reads: &Reads,
        response: &mut TxnResponse,
        changes: &mut u32,
        work: &Work<'_>,
    ) -> Result<()> {
        let reads = if response.succeeded { &reads.success } else { &reads.failure };
        for (read, operation) in reads.iter().zip(&mut response.responses) {
            match (read, &mut operation.response) {
                (_, Some(Response::ResponsePut(_))) => *changes += 1,
                (_, Some(Response::ResponseDeleteRange(delete))) => *changes += delete.deleted as u32,
                (Read::Nested(reads), Some(Response::ResponseTxn(nested))) => {
                    self.fill(reads, nested, changes, work)?;
                }
                (Read::Range(request), Some(Response::ResponseRange(response))) if response.count > 0 => {
                    self.read(request, response, *changes, work)?;
                }
                _ => {}
            }
            if work.is_spent() {
                break;
            }
        }
        Ok(())
    }

    fn read(
        &self,
        request: &RangeRequest,
        response: &mut RangeResponse,
        changes: u32,
        work: &Work<'_>,
    ) -> Result<()> {
        let at = match request.revision {
            1.. => At::from(request.revision),
            _ => {
                let main = response.header.as_ref().map_or(0, |header| header.revision);
                At { main, changes: (changes > 0).then_some(changes) }
            }
        };
        if at.main > self.store.revision() {
            return Err(Error::FutureRevision);
        }
        if at.complete() < self.pin.revision() {
            return Err(Error::Compacted);
        }
        let result = range::whole(&self.store.shared, request, at, work)?;
        (response.kvs, response.more) = (result.kvs.decode()?, result.more);
        Ok(())
    }
}
