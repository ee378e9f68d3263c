//! Writes that wait until their keys have no owner.

use super::{Leasing, REVOKE, malformed, markers, reads};
use crate::{Error, ErrorKind, Namespace};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{
        Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
        RangeResponse, RequestOp, ResponseHeader, TxnRequest, TxnResponse, WatchCreateRequest,
        request_op::Request, response_op::Response, watch_create_request::FilterType,
    },
    mvccpb::KeyValue,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
};

/// Errors after which nothing was written.
const REFUSALS: [ErrorKind; 3] =
    [ErrorKind::TooManyOperations, ErrorKind::RequestTooLarge, ErrorKind::PermissionDenied];

type Written = (Option<ResponseHeader>, Response);

impl Leasing {
    /// As [`Client::put`](crate::Client::put), once the key's owner has released it.
    ///
    /// # Errors
    /// Any error of the calls.
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse, Error> {
        match self.write(request.into()).await? {
            (header, Response::ResponsePut(response)) => Ok(PutResponse { header, ..response }),
            _ => Err(malformed()),
        }
    }

    /// As [`Client::delete_range`](crate::Client::delete_range), once the keys' owners have released them.
    ///
    /// # Errors
    /// Any error of the calls.
    pub async fn delete_range(&self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Error> {
        match self.write(request.into()).await? {
            (header, Response::ResponseDeleteRange(response)) => {
                Ok(DeleteRangeResponse { header, ..response })
            }
            _ => Err(malformed()),
        }
    }

    /// As [`Client::txn`](crate::Client::txn), once no key that either branch writes has an owner. Each such
    /// key counts twice towards the members' limit of operations.
    ///
    /// # Errors
    /// Any error of the calls.
    pub async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        match self.write(request.into()).await? {
            (header, Response::ResponseTxn(response)) => Ok(TxnResponse { header, ..response }),
            _ => Err(malformed()),
        }
    }

    async fn write(&self, operation: RequestOp) -> Result<Written, Error> {
        let keys = self.keys_with_deadline();
        let client = keys.client();
        client.within_deadline(client.options.deadline(), pin!(self.write_with(&keys, operation))).await
    }

    async fn write_with(&self, keys: &Namespace, operation: RequestOp) -> Result<Written, Error> {
        let ranges = written_ranges(&operation);
        if let Some((key, range_end)) = ranges.first()
            && self.is_owner
            && ranges.len() == 1
            && range_end.is_empty()
            && let Some(written) = self.write_owned(keys, key, &operation).await?
        {
            return Ok(written);
        }
        let mut guarded = TxnRequest::default();
        for (key, range_end) in ranges {
            let markers = self.markers.range_request(RangeRequest { range_end, ..RangeRequest::key(key) })?;
            let range_end = markers.range_end.clone();
            guarded.compare.push(Compare { range_end, ..Compare::absent(markers.key.clone()) });
            guarded.failure.push(markers.into());
        }
        self.commit(keys, guarded.and_then(operation)).await
    }

    /// Writes a key that this cache owns, and renews its copy. `None` if nothing was written.
    async fn write_owned(
        &self,
        keys: &Namespace,
        key: &Bytes,
        operation: &RequestOp,
    ) -> Result<Option<Written>, Error> {
        let Some((ticket, marker_revision)) = self.owner.cache.take_for_write(key).await else {
            return Ok(None);
        };
        let txn = TxnRequest::when([Compare::mod_revision_eq(self.markers.key(key), marker_revision)])
            .and_then(operation.clone())
            .and_then(RangeRequest::key(key.clone()));
        let mut done = match keys.txn(txn).await {
            Ok(done) if done.succeeded => done,
            Ok(_) => return Ok(None),
            // The read added above may have caused the refusal, so fall back to the ordinary write.
            Err(error) if REFUSALS.into_iter().any(|kind| error.is_kind(kind)) => return Ok(None),
            Err(error) => return Err(error),
        };
        let read = done.responses.pop();
        let written = done.responses.pop();
        let read = reads(Vec::from_iter(read)).next().ok_or_else(malformed)?;
        ticket.fill(RangeResponse { header: done.header, ..read }, marker_revision);
        Ok(Some((done.header, written.and_then(|op| op.response).ok_or_else(malformed)?)))
    }

    /// Retries the transaction until no marker blocks it.
    async fn commit(&self, keys: &Namespace, guarded: TxnRequest) -> Result<Written, Error> {
        loop {
            let mut done = keys.txn(guarded.clone()).await?;
            if done.succeeded {
                return Ok((
                    done.header,
                    done.responses.pop().and_then(|op| op.response).ok_or_else(malformed)?,
                ));
            }
            // By key, because the written ranges may overlap.
            let found =
                reads(done.responses).flat_map(|read| read.kvs).map(|marker| (marker.key.clone(), marker));
            let found: BTreeMap<_, _> = found.collect();
            let header = done.header.filter(|_| !found.is_empty()).ok_or_else(malformed)?;
            markers::revoke(keys, &Vec::from_iter(found.values().filter(|marker| marker.value != REVOKE)))
                .await?;
            // The writer releases this cache's own keys: the owner's task lacks credentials if auth was
            // enabled meanwhile.
            let cache = &self.owner.cache;
            let (own, others): (Vec<_>, Vec<_>) =
                found.values().partition(|marker| cache.is_own(marker.lease));
            let prefix_len = self.markers.key(&[]).len();
            for marker in &own {
                cache.evict(marker.key.get(prefix_len..).unwrap_or_default());
            }
            markers::delete(keys, &own).await?;
            // The next iteration handles any marker that is still there.
            if let Some(last) = others.last() {
                deleted(keys, last, header.revision).await?;
            }
        }
    }
}

/// Waits until a marker that existed at `revision` is deleted, or the history is compacted.
async fn deleted(keys: &Namespace, marker: &KeyValue, revision: i64) -> Result<(), Error> {
    let mut watch = keys.with_client(keys.client().without_limit()).watch(WatchCreateRequest {
        start_revision: revision + 1,
        filters: vec![FilterType::Noput as i32],
        ..WatchCreateRequest::key(marker.key.clone())
    });
    let update = watch.next().await.filter(|update| update.response.compact_revision == 0);
    update.and_then(|update| update.error).map_or(Ok(()), Err)
}

/// The ranges that an operation may write.
fn written_ranges(operation: &RequestOp) -> BTreeSet<(Bytes, Bytes)> {
    let mut ranges = BTreeSet::new();
    let mut open = vec![operation];
    while let Some(operation) = open.pop() {
        match &operation.request {
            Some(Request::RequestPut(put)) => ranges.extend([(put.key.clone(), Bytes::new())]),
            Some(Request::RequestDeleteRange(delete)) => {
                ranges.extend([(delete.key.clone(), delete.range_end.clone())])
            }
            Some(Request::RequestTxn(txn)) => open.extend(txn.success.iter().chain(&txn.failure)),
            Some(Request::RequestRange(_)) | None => {}
        }
    }
    ranges
}
