//! The reads of a write, which are [deferred](oxetcd_mvcc::DeferredRanges) until it has been applied, so that
//! the apply loop only counts their keys. They are sent as they are read, like any large range.

use super::{
    ReadPath, read,
    response::{self, Encoded},
};
use crate::{Error, overload::Client};
use oxetcd_api::etcdserverpb::{DeleteRangeResponse, TxnRequest, TxnResponse, response_op::Response};
use oxetcd_machine::Machine;
use oxetcd_mvcc::{DeferredRanges, Store, Work};
use prost::Message;
use std::sync::Arc;

/// The reads that were taken out of a transaction that writes.
pub(super) struct Deferred {
    machine: Arc<Machine>,
    ranges: DeferredRanges,
    /// Whether the client has sent only a deletion, and so expects the response of one.
    is_deletion: bool,
}

impl Deferred {
    /// Takes the reads that may be large out of `request`.
    pub(super) fn take(reads: &ReadPath, request: &mut TxnRequest) -> Option<Box<Self>> {
        let machine = reads.machine();
        let ranges = machine.store().defer_ranges(request)?;
        Some(Box::new(Deferred { machine: machine.clone(), ranges, is_deletion: false }))
    }

    /// Marks a transaction that stands for a deletion, which is its only operation.
    pub(super) fn of_deletion(mut self: Box<Self>) -> Box<Self> {
        self.is_deletion = true;
        self
    }

    /// Runs the deferred reads, and adds their results to the transaction's response.
    pub(super) async fn complete(
        mut self: Box<Self>,
        reads: &Arc<ReadPath>,
        response: TxnResponse,
        client: Client,
    ) -> Result<Encoded, Error> {
        if self.machine.store().revision() < response.header.as_ref().map_or(0, |header| header.revision) {
            // A snapshot replaced the machine before the transaction was applied.
            self.machine = reads.machine().clone();
            self.ranges.move_to(self.machine.store());
        }
        let applied = Arc::new(Applied { reads: reads.clone(), deferred: self, response, client });
        if !reads.admission().connections.is_overdrawn() {
            let client = || applied.client.clone();
            let short = read::unless_long(reads, client, &applied, read::short_budget(), read_whole);
            if let Some(encoded) = short.await.map_err(failed)? {
                return Ok(encoded);
            }
        }
        let encoded = read_in_parts(applied.clone()).await?;
        Ok(Encoded {
            again: Some((applied.response.encoded_len(), Box::pin(read_in_parts(applied)))),
            ..encoded
        })
    }
}

/// A transaction that has been applied. Its reads can be repeated.
struct Applied {
    reads: Arc<ReadPath>,
    deferred: Box<Deferred>,
    /// The response without the deferred records.
    response: TxnResponse,
    client: Client,
}

fn read_whole(_: &Store, applied: &Arc<Applied>, work: &Work<'_>) -> oxetcd_mvcc::Result<Encoded> {
    let mut response = applied.response.clone();
    applied.deferred.ranges.complete_with(&mut response, work)?;
    Ok(if applied.deferred.is_deletion {
        Encoded::of(&only_deletion(response))
    } else {
        Encoded::of(&response)
    })
}

async fn read_in_parts(applied: Arc<Applied>) -> Result<Encoded, Error> {
    let own = applied.clone();
    let begun = read::in_background(&applied.reads, &applied.client, move |reads, pause| {
        let mut head = own.response.clone();
        let mut readers = own.deferred.ranges.open(&mut head, pause)?.into_iter();
        let machine = own.deferred.machine.clone();
        if own.deferred.is_deletion {
            let segments = readers.flatten().map(response::of_previous).collect();
            return Encoded::begin(reads, own.client.clone(), machine, &only_deletion(head), segments, pause);
        }
        let segments = response::of_operations(std::mem::take(&mut head.responses), &mut readers);
        Encoded::begin(reads, own.client.clone(), machine, &head, segments, pause)
    });
    begun.await.map_err(failed)
}

/// The response to a deletion that ran as a transaction.
fn only_deletion(txn: TxnResponse) -> DeleteRangeResponse {
    match txn.responses.into_iter().next().and_then(|operation| operation.response) {
        Some(Response::ResponseDeleteRange(deleted)) => DeleteRangeResponse { header: txn.header, ..deleted },
        _ => unreachable!("a transaction without comparisons runs its first operation"),
    }
}

/// Converts the error of a deferred read. The transaction has been applied, so an error that would look like
/// a rejection becomes a timeout, which leaves the outcome open.
fn failed(error: Error) -> Error {
    if matches!(error, Error::Compacted | Error::FutureRevision) { Error::Timeout } else { error }
}
