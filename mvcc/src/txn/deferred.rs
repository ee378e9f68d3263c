//! Takes the reads out of a transaction that writes, so that they do not delay the writes behind it.
//!
//! Before the transaction is proposed, its ranges are made `count_only`. That changes neither the permissions
//! that they need nor their errors. After the transaction is applied, its response shows how many changes
//! preceded each range. The proposer then reads the records as they were at that point inside the
//! transaction's revision. A pin keeps compactions from removing those records in the meantime.
//!
//! A deletion with many previous values is likewise proposed without `prev_kv`. That option requires read
//! permission, so a `count_only` read of the same range is appended to the branch to keep the permission
//! check.

use crate::{
    Budget, Error, Pin, RangeReader, Result, Store,
    index::{Walk, history::At, span::Target},
    range::reader,
    txn,
    work::Work,
};
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest, TxnResponse,
    request_op::Request, response_op::Response,
};
use oxetcd_hooks::{CodePath, Limit};
use std::{ops::ControlFlow, sync::Arc};

/// Single-key reads are deferred if a transaction has more of them than this.
const SINGLE_READS: usize = 4;
/// Single-key reads are also deferred if their records total more bytes than this.
const SINGLE_BYTES: usize = 64 << 10;
/// The previous values of deleted ranges are deferred if they have more bytes than this.
const PREVIOUS_BYTES: usize = 128 << 10;
/// The budget for measuring previous values. If the budget runs out, they are deferred.
const MEASURING: Budget = Budget::of_records(500);

/// The reads of a transaction, to be completed after it has been applied. Holds back compactions until it is
/// dropped.
pub struct DeferredRanges {
    store: Store,
    pin: Arc<Pin>,
    /// The transaction as the client sent it, without its comparisons and writes.
    reads: Reads,
}

impl std::fmt::Debug for DeferredRanges {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DeferredRanges").finish_non_exhaustive()
    }
}

/// The deferred read, if any, of each operation in a transaction's two branches.
struct Reads {
    success: Vec<Read>,
    failure: Vec<Read>,
}

enum Read {
    None,
    Range(RangeRequest),
    /// The previous values of a deleted range.
    Previous(RangeRequest),
    Nested(Reads),
}

impl Store {
    /// Makes the ranges of `request` that may be large `count_only`, and takes `prev_kv` from large
    /// deletions; `None` if there is neither. Call it before the transaction is applied, and
    /// [`DeferredRanges::complete`] afterwards.
    pub fn defer_ranges(&self, request: &mut TxnRequest) -> Option<DeferredRanges> {
        let mut singles = 0;
        let mut bytes = 0;
        let mut is_large = false;
        let mut oldest = i64::MAX;
        for_each_read(request, &mut |range| {
            if !is_large {
                let revision = if range.revision > 0 { range.revision } else { self.revision() };
                (singles, bytes) = (singles + 1, bytes + self.record_len_at(&range.key, revision));
                is_large = !range.range_end.is_empty()
                    || singles > SINGLE_READS
                    || CodePath::ResultDeferred.taken_if(bytes > Limit::DeferredBytes.cap(SINGLE_BYTES));
            }
            oldest = if range.revision > 0 { oldest.min(range.revision) } else { oldest };
        });
        let measured = MEASURING.attempt(|work| Ok(self.returns_many_previous(request, &mut 0, work)));
        let takes_previous = !matches!(measured, Ok(Some(false)));
        if !is_large && !takes_previous {
            return None;
        }
        let pin = loop {
            // A range below the compacted revision fails when the transaction is applied.
            let revision = oldest.min(self.revision()).max(self.compacted());
            if let Some(pin) = self.shared.pins.pin(revision) {
                break Arc::new(pin);
            }
        };
        Some(DeferredRanges { store: self.clone(), pin, reads: Reads::take(request, takes_previous) })
    }

    /// Whether the range deletions of both branches would return over [`PREVIOUS_BYTES`] of previous values,
    /// or measuring them spends the budget. `bytes` is the running total across nested transactions.
    fn returns_many_previous(&self, request: &TxnRequest, bytes: &mut usize, work: &Work<'_>) -> bool {
        request.success.iter().chain(&request.failure).any(|operation| match &operation.request {
            Some(Request::RequestDeleteRange(delete)) if returns_range(delete) => {
                if let Target::Span(span) = Target::new(&delete.key, &delete.range_end) {
                    // The newest versions need no pin.
                    Walk::new(&self.shared.index, span, i64::MAX).run(work, |_, version| {
                        *bytes += version.len as usize;
                        if *bytes > Limit::DeferredBytes.cap(PREVIOUS_BYTES) {
                            ControlFlow::Break(())
                        } else {
                            ControlFlow::Continue(())
                        }
                    });
                }
                *bytes > Limit::DeferredBytes.cap(PREVIOUS_BYTES) || work.is_spent()
            }
            Some(Request::RequestTxn(nested)) => self.returns_many_previous(nested, bytes, work),
            _ => false,
        })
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

fn returns_range(delete: &DeleteRangeRequest) -> bool {
    delete.prev_kv && !delete.range_end.is_empty()
}

impl Reads {
    fn take(request: &mut TxnRequest, takes_previous: bool) -> Self {
        let [success, failure] = [&mut request.success, &mut request.failure].map(|operations| {
            let mut counts: Vec<RequestOp> = Vec::new();
            let reads = operations.iter_mut().map(|operation| match &mut operation.request {
                Some(Request::RequestRange(range)) if !range.count_only => {
                    let read = Read::Range(range.clone());
                    range.count_only = true;
                    read
                }
                Some(Request::RequestDeleteRange(delete)) if takes_previous && returns_range(delete) => {
                    delete.prev_kv = false;
                    let key = delete.key.clone();
                    let range_end = delete.range_end.clone();
                    let range = RangeRequest { key, range_end, ..RangeRequest::default() };
                    counts.push(RangeRequest { count_only: true, ..range.clone() }.into());
                    Read::Previous(range)
                }
                Some(Request::RequestTxn(nested)) => Read::Nested(Reads::take(nested, takes_previous)),
                _ => Read::None,
            });
            let reads = reads.collect();
            operations.extend(counts);
            reads
        });
        Reads { success, failure }
    }
}

impl DeferredRanges {
    /// Redirects the reads to `store`, which has replaced the original store and has applied the transaction.
    #[doc(hidden)]
    pub fn move_to(&mut self, store: &Store) {
        (self.store, self.pin) = (store.clone(), Arc::new(store.shared.pins.pin_oldest()));
    }

    /// Adds the records to the transaction's `response`. `pause` is called between batches, with no lock
    /// held.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]. After [`move_to`](Self::move_to) also [`Error::Compacted`],
    /// and [`Error::FutureRevision`] if the store has not applied the transaction.
    pub fn complete(&self, response: &mut TxnResponse, pause: &dyn Fn()) -> Result<()> {
        self.complete_with(response, &Work::paced(pause))
    }

    /// Returns readers for the deferred records, instead of adding the records to `response`. The result has
    /// an element for each operation of `response`, depth first, a nested transaction before its own
    /// operations.
    ///
    /// # Errors
    /// As [`complete`](Self::complete).
    pub fn open(&self, response: &mut TxnResponse, pause: &dyn Fn()) -> Result<Vec<Option<RangeReader>>> {
        let mut readers = Vec::new();
        let work = Work::paced(pause);
        self.visit(&self.reads, response, &mut 0, &mut |_, read| {
            let open = |DueRead { request, at, revision }| {
                RangeReader::new(&self.store, self.pin.clone(), request, at, revision, &work)?.measured(&work)
            };
            readers.push(read.map(open).transpose()?);
            Ok(())
        })?;
        Ok(readers)
    }

    /// As [`complete`](Self::complete), counted as `work`.
    ///
    /// # Errors
    /// As [`complete`](Self::complete).
    pub fn complete_with(&self, response: &mut TxnResponse, work: &Work<'_>) -> Result<()> {
        self.visit(&self.reads, response, &mut 0, &mut |response, read| {
            let Some(read) = read.filter(|_| !work.is_spent()) else { return Ok(()) };
            let result = reader::whole(&self.store.shared, read.request, read.at, work)?;
            match response {
                Some(Response::ResponseRange(range)) => {
                    (range.kvs, range.more) = (result.kvs.decode()?, result.more)
                }
                Some(Response::ResponseDeleteRange(delete)) => delete.prev_kvs = result.kvs.decode()?,
                _ => {}
            }
            Ok(())
        })
    }

    /// Passes each operation's response to `visitor`, with its deferred read if it has one. `changes` counts
    /// the keys that the transaction has changed so far.
    fn visit(
        &self,
        reads: &Reads,
        response: &mut TxnResponse,
        changes: &mut u32,
        visitor: &mut impl FnMut(&mut Option<Response>, Option<DueRead<'_>>) -> Result<()>,
    ) -> Result<()> {
        let reads = if response.succeeded { &reads.success } else { &reads.failure };
        // Drops the counts that were added for deletions.
        response.responses.truncate(reads.len());
        for (read, operation) in reads.iter().zip(&mut response.responses) {
            let due = match (read, &operation.response) {
                (Read::Previous(request), Some(Response::ResponseDeleteRange(delete)))
                    if delete.deleted > 0 =>
                {
                    Some(self.due(request, delete.header, Some(*changes))?)
                }
                (Read::Range(request), Some(Response::ResponseRange(range))) if range.count > 0 => {
                    Some(self.due(request, range.header, (*changes > 0).then_some(*changes))?)
                }
                _ => None,
            };
            visitor(&mut operation.response, due)?;
            match (read, &mut operation.response) {
                (_, Some(Response::ResponsePut(_))) => *changes += 1,
                (_, Some(Response::ResponseDeleteRange(delete))) => *changes += delete.deleted as u32,
                (Read::Nested(reads), Some(Response::ResponseTxn(nested))) => {
                    self.visit(reads, nested, changes, visitor)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Determines the state that a deferred read sees. That is the request's revision, if it names one.
    /// Otherwise it is the revision of `header`, after its first `changes` changes, or after all of them for
    /// `None`.
    fn due<'a>(
        &self,
        request: &'a RangeRequest,
        header: Option<ResponseHeader>,
        changes: Option<u32>,
    ) -> Result<DueRead<'a>> {
        let revision = header.map_or(0, |header| header.revision);
        let at = match request.revision {
            1.. => At::from(request.revision),
            _ => At { main: revision, changes },
        };
        if at.main > self.store.revision() {
            return Err(Error::FutureRevision);
        }
        if at.complete() < self.pin.revision() {
            return Err(Error::Compacted);
        }
        Ok(DueRead { request, at, revision })
    }
}

/// A deferred read, and the state of the store that it sees.
struct DueRead<'a> {
    request: &'a RangeRequest,
    at: At,
    /// The revision in the header of the read's response.
    revision: i64,
}
