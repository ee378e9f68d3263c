//! Writes to the destination, guarded so that a late copy of a write changes nothing.
//!
//! The mirror repeats a write whose response was lost. A proxy or a frozen member may still deliver the first
//! copy after later writes. So each write is a transaction whose comparisons stop holding once any copy of it
//! has been applied:
//!
//! * If it updates or deletes a key, that key must exist, and must not have changed after the last revision
//!   that the mirror has seen at the destination. This never holds again.
//! * If it only creates keys, none of them must have changed after that revision. This holds again if all are
//!   deleted, because a deleted key leaves nothing to compare.

use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    Compare, RangeRequest, RequestOp, ResponseHeader, TxnRequest, compare::CompareResult,
    request_op::Request, response_op::Response,
};
use oxetcd_client::{Client, Code, Error, ErrorKind};
use std::cell::Cell;

/// After this many failed comparisons a write goes without them, so that another writer of its keys cannot
/// stall the mirror.
const GUARDED_ATTEMPTS: usize = 3;

/// The cluster that a mirror writes to.
pub(super) struct Destination {
    client: Client,
    /// The revision of the latest response.
    revision: Cell<i64>,
    /// Whether the user may write but not read, and therefore not compare.
    is_write_only: Cell<bool>,
}

impl Destination {
    pub(super) fn new(client: Client) -> Self {
        Destination { client, revision: Cell::new(0), is_write_only: Cell::new(false) }
    }

    /// Applies `operations` atomically. `existing_key` is one of their keys that existed at the source before
    /// them. The caller may repeat this after any error.
    pub(super) async fn write(
        &self,
        operations: &[RequestOp],
        existing_key: Option<&Bytes>,
    ) -> Result<(), Error> {
        if self.is_write_only.get() {
            return self.write_unguarded(operations).await;
        }
        match self.write_guarded(operations, existing_key).await {
            Ok(true) => Ok(()),
            Ok(false) => self.write_unguarded(operations).await,
            Err(error) if is_too_large(&error) => self.write_unguarded(operations).await,
            Err(error) if error.kind() == Some(ErrorKind::PermissionDenied) => {
                self.write_unguarded(operations).await?;
                if !self.is_write_only.replace(true) {
                    errln!(
                        "Warning: the destination's user may not read the mirrored keys, \
                         so a write that a network delays can overwrite a later one"
                    );
                }
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns whether the operations were applied. A comparison fails if another client has changed a key,
    /// or if an earlier copy of this write was applied. The source's value wins, so the write is repeated
    /// with new comparisons.
    async fn write_guarded(
        &self,
        operations: &[RequestOp],
        mut existing_key: Option<&Bytes>,
    ) -> Result<bool, Error> {
        for _ in 0..GUARDED_ATTEMPTS {
            let guard = match existing_key {
                Some(key) => TxnRequest::when([Compare::exists(key.clone()), self.unchanged(key)])
                    .or_else(RangeRequest { count_only: true, ..RangeRequest::key(key.clone()) }),
                None => TxnRequest::when(operations.iter().filter_map(key_of).map(|key| self.unchanged(key))),
            };
            let response = self.client.txn(TxnRequest { success: operations.to_vec(), ..guard }).await?;
            self.record_revision(response.header);
            if response.succeeded {
                return Ok(true);
            }
            let read = response.responses.first().and_then(|operation| operation.response.as_ref());
            if !matches!(read, Some(Response::ResponseRange(found)) if found.count > 0) {
                existing_key = None;
            }
        }
        Ok(false)
    }

    async fn write_unguarded(&self, operations: &[RequestOp]) -> Result<(), Error> {
        let header = match operations {
            // A transaction around the largest possible put would be too large.
            [RequestOp { request: Some(Request::RequestPut(put)) }] => {
                self.client.put(put.clone()).await?.header
            }
            _ => {
                self.client
                    .txn(TxnRequest { success: operations.to_vec(), ..TxnRequest::default() })
                    .await?
                    .header
            }
        };
        self.record_revision(header);
        Ok(())
    }

    /// Holds if `key` is absent, or has not changed after the revision of the latest response.
    fn unchanged(&self, key: &Bytes) -> Compare {
        let next_revision = self.revision.get().saturating_add(1);
        Compare { result: CompareResult::Less.into(), ..Compare::mod_revision_eq(key.clone(), next_revision) }
    }

    /// Takes a lower revision too, since the destination may have been restored from a snapshot.
    fn record_revision(&self, header: Option<ResponseHeader>) {
        self.revision.set(header.unwrap_or_default().revision);
    }
}

fn key_of(operation: &RequestOp) -> Option<&Bytes> {
    match operation.request.as_ref()? {
        Request::RequestPut(put) => Some(&put.key),
        Request::RequestDeleteRange(delete) => Some(&delete.key),
        Request::RequestRange(_) | Request::RequestTxn(_) => None,
    }
}

/// Whether a request has exceeded a limit that it may meet without its comparisons.
fn is_too_large(error: &Error) -> bool {
    match error.kind() {
        Some(kind) => matches!(kind, ErrorKind::RequestTooLarge | ErrorKind::TooManyOperations),
        // gRPC's own limit on the size of a message.
        None => error.code() == Code::ResourceExhausted,
    }
}
