//! The handle for keys.

use super::{
    previous,
    range::{self, EncodedRange},
    range_stream::{self, RangePages},
    read::{Query, for_each_executed_range, read},
    txn::{self, EncodedTxn, Form},
    write::{Cost, entry, response, write},
};
use crate::{Error, authz::Context, observe::spans, overload::Client, shared::Shared, space::quota};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use oxetcd_mvcc::check;
use std::sync::Arc;

/// Reads, writes and compacts keys. Reads are linearizable unless the request says `serializable`.
///
/// Every method fails if the request is malformed, or the caller lacks a permission on its keys.
#[derive(Clone, Copy)]
pub struct Keys<'a>(pub(super) &'a Arc<Shared>);

impl Keys<'_> {
    /// Reads a range.
    pub async fn range(self, context: &Context, request: &RangeRequest) -> Result<RangeResponse, Error> {
        self.range_encoded(context, request).await?.decode(self.0).await
    }

    /// Reads a range without decoding its records.
    pub async fn range_encoded(
        self,
        context: &Context,
        request: &RangeRequest,
    ) -> Result<EncodedRange, Error> {
        check::range(request)?;
        let _span = spans::range(context.span.as_ref(), request);
        let execute = |client| range::execute(self.0, request, client);
        Ok(read(self.0, context, Query::Range(request), execute).await?.0)
    }

    /// Reads a range in pages of one revision.
    pub async fn range_stream(self, context: &Context, request: &RangeRequest) -> Result<RangePages, Error> {
        check::range_stream(request)?;
        let span = spans::range_stream(context.span.as_ref(), request);
        let open = |_| async {
            self.0.machine().store().range_stream(request.clone()).map_err(|error| self.0.read_failed(error))
        };
        let (stream, caller) = read(self.0, context, Query::Stream(request), open).await?;
        let client = Client::new(caller.as_ref(), context.client).id();
        Ok(range_stream::pages(self.0.clone(), client, caller, stream, span))
    }

    /// Writes a key.
    pub async fn put(self, context: &Context, request: PutRequest) -> Result<PutResponse, Error> {
        check::put(&request)?;
        let (previous, mut span) =
            (previous::of_put(self.0, &request), spans::put(context.span.as_ref(), &request));
        let cost = Cost { quota_bytes: quota::of_put(&request), read_bytes: previous.read_bytes };
        let _turn = previous::turn(self.0, previous).await?;
        response!(self.0, Put, write(self.0, context, cost, &mut span, entry!(put: request)).await?)
    }

    /// Deletes a range.
    pub async fn delete_range(
        self,
        context: &Context,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, Error> {
        check::delete_range(&request)?;
        let mut span = spans::delete_range(context.span.as_ref(), &request);
        let previous = previous::of_delete(self.0, &request);
        let cost = Cost { quota_bytes: 0, read_bytes: previous.read_bytes };
        let _turn = previous::turn(self.0, previous).await?;
        response!(
            self.0,
            DeleteRange,
            write(self.0, context, cost, &mut span, entry!(delete_range: request)).await?
        )
    }

    /// Runs a transaction. One that only reads does not enter the log.
    pub async fn txn(self, context: &Context, request: TxnRequest) -> Result<TxnResponse, Error> {
        Ok(self.txn_as(context, request, Form::Message).await?.head)
    }

    /// As [`Keys::txn`], but large results stay encoded.
    pub async fn txn_encoded(self, context: &Context, request: TxnRequest) -> Result<EncodedTxn, Error> {
        self.txn_as(context, request, Form::Encoded).await
    }

    async fn txn_as(
        self,
        context: &Context,
        mut request: TxnRequest,
        form: Form,
    ) -> Result<EncodedTxn, Error> {
        check::txn(&request, self.0.limits().max_txn_ops)?;
        let read_only = check::is_read_only(&request);
        let mut span = spans::txn(context.span.as_ref(), &request, read_only);
        if read_only {
            let execute = |client| txn::read(self.0, &request, client, form);
            // Boxed to keep the future of every transaction small.
            let (mut response, _) = Box::pin(read(self.0, context, Query::Txn(&request), execute)).await?;
            response.head.header = self.0.complete_header(response.head.header);
            return Ok(response);
        }
        let counted = self.0.metrics().prefixes.get().map(|prefixes| (prefixes, request.clone()));
        let previous = previous::of_txn(self.0, &request);
        let cost = Cost { quota_bytes: quota::of_txn(&request), read_bytes: previous.read_bytes };
        let turn = previous::turn(self.0, previous).await?;
        let deferred = txn::Deferred::take(self.0, &mut request);
        let applied = write(self.0, context, cost, &mut span, entry!(txn: request)).await?;
        // Deferred reads wait for memory by themselves.
        drop(turn);
        let response = response!(self.0, Txn, applied)?;
        if let Some((prefixes, request)) = counted {
            for_each_executed_range(&request, &response, &mut |range| prefixes.read(&range.key));
        }
        match deferred {
            Some(deferred) => {
                // The write has happened, so a token that has expired since must not fail it.
                let caller = Box::pin(context.caller(self.0)).await.ok().flatten();
                let client = Client::new(caller.as_ref(), context.client).id();
                Box::pin(deferred.complete(self.0, response, client, form)).await
            }
            None => Ok(EncodedTxn::whole(response)),
        }
    }

    /// Discards the history before a revision. Needs the root role.
    pub async fn compact(
        self,
        context: &Context,
        request: CompactionRequest,
    ) -> Result<CompactionResponse, Error> {
        context.require_admin(self.0).await?;
        let mut span = spans::compact(context.span.as_ref(), &request);
        write(self.0, context, Cost::default(), &mut span, entry!(compaction: request)).await?;
        if request.physical {
            self.0.compaction_finished(request.revision).await?;
        }
        Ok(CompactionResponse { header: self.0.complete_header(None) })
    }
}
