//! The reads of a write, which are [deferred](oxetcd_mvcc::DeferredRanges) until it has been applied, so that
//! the apply loop only counts their keys. They are sent as they are read, like any large range.

use super::{
    ReadPath,
    large_range::{self, RangeRemainder},
    read, segments,
    txn::{Encoded, EncodedTxn, Form},
};
use crate::{Error, overload::Client};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{TxnRequest, TxnResponse};
use oxetcd_machine::Machine;
use oxetcd_mvcc::{DeferredRanges, Error as StoreError};
use prost::Message;
use std::sync::Arc;

/// The reads that were taken out of a transaction that writes.
pub(super) struct Deferred {
    machine: Arc<Machine>,
    ranges: DeferredRanges,
}

impl Deferred {
    /// Takes the reads that may be large out of `request`.
    pub(super) fn take(reads: &ReadPath, request: &mut TxnRequest) -> Option<Box<Self>> {
        let machine = reads.machine();
        let ranges = machine.store().defer_ranges(request)?;
        Some(Box::new(Deferred { machine: machine.clone(), ranges }))
    }

    /// Runs the deferred reads, and adds their results to the transaction's response.
    pub(super) async fn complete(
        mut self: Box<Self>,
        reads: &Arc<ReadPath>,
        mut response: TxnResponse,
        client: Client,
        form: Form,
    ) -> Result<EncodedTxn, Error> {
        if self.machine.store().revision() < response.header.as_ref().map_or(0, |header| header.revision) {
            // A snapshot replaced the machine before the transaction was applied.
            self.machine = reads.machine().clone();
            self.ranges.move_to(self.machine.store());
        }
        if !reads.admission().connections.is_overdrawn() {
            let mut is_done = self.ranges.try_complete(&mut response, read::inline_budget());
            if matches!(is_done, Ok(false)) {
                let small = move |_: &ReadPath| {
                    Ok((self.ranges.try_complete(&mut response, read::small_budget()), self, response))
                };
                (is_done, self, response) = read::as_small_read(reads, &client, small).await?;
            }
            if is_done.map_err(|error| failed(reads, error))? {
                return Ok(Encoded::whole(response));
            }
        }
        if form == Form::Message {
            let whole = read::in_background(reads, &client, move |reads, pause| {
                let completed = self.ranges.complete(&mut response, pause);
                Ok(completed.map(|()| Encoded::whole(response)).map_err(|error| failed(reads, error)))
            });
            return whole.await?;
        }
        let mut head = response.clone();
        if form == Form::Encoded {
            head.responses.clear();
        }
        let reread =
            Reread(Arc::new(Applied { reads: reads.clone(), deferred: *self, response, client, form }));
        let (rest, remainder) = reread.run().await?;
        Ok(Encoded { head, rest, remainder, reread: Some(reread) })
    }
}

/// A handle that can read the records of a write's response again. A response that waits for memory can
/// therefore drop its records. Compactions wait while this handle exists.
pub struct Reread(Arc<Applied>);

struct Applied {
    reads: Arc<ReadPath>,
    deferred: Deferred,
    response: TxnResponse,
    client: Client,
    form: Form,
}

impl Reread {
    /// The memory that it holds, in bytes.
    pub fn held_bytes(&self) -> usize {
        self.0.response.encoded_len()
    }

    /// Returns [`Encoded::rest`] and [`Encoded::remainder`].
    ///
    /// # Errors
    /// When the engine fails, or the member stops.
    pub async fn run(&self) -> Result<(Vec<Bytes>, Option<RangeRemainder>), Error> {
        let applied = self.0.clone();
        let begun = read::in_background(&self.0.reads, &self.0.client, move |reads, pause| {
            let Deferred { machine, ranges } = &applied.deferred;
            let mut response = applied.response.clone();
            let begun = ranges.open(&mut response, pause).and_then(|readers| {
                let segments = match applied.form {
                    Form::PreviousValues => {
                        readers.into_iter().flatten().map(segments::of_previous).collect()
                    }
                    _ => segments::of_operations(response.responses, &mut readers.into_iter()),
                };
                large_range::begin(reads, applied.client.clone(), machine.clone(), segments, pause)
            });
            Ok(begun.map_err(|error| failed(reads, error)))
        });
        let (rest, remainder) = begun.await??;
        Ok((rest, remainder.map(RangeRemainder::of_write)))
    }
}

/// Converts the error of a deferred read. The transaction has been applied, so an error that would look like
/// a rejection becomes a timeout, which leaves the outcome open.
fn failed(reads: &ReadPath, error: StoreError) -> Error {
    if error.is_deterministic() { Error::Timeout } else { reads.read_failed(error) }
}
