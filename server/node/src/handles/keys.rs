//! The handle for keys.

use super::{
    ReadPath, WritePath,
    deferred::Deferred,
    range::{self, EncodedRange},
    range_stream::{self, RangePages},
    read::{Query, for_each_executed_range, read},
    txn::{self, Encoded, EncodedTxn, Form},
    write::{entry, response, write},
};
use crate::{
    Error,
    authz::{Authorizer, Context},
    database::Database,
    observe::spans::{self, Traced},
    overload::Client,
    space::quota,
};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op::Request, response_op::Response,
};
use oxetcd_auth::Caller;
use oxetcd_mvcc::{Store, check};
use std::sync::Arc;

/// Reads, writes and compacts keys. Reads are linearizable unless the request says `serializable`.
///
/// Every method fails if the request is malformed, or the caller lacks a permission on its keys.
#[derive(Clone, Copy)]
pub struct Keys<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) database: &'a Database,
    pub(crate) reads: &'a Arc<ReadPath>,
    pub(crate) writes: &'a WritePath,
}

impl Keys<'_> {
    /// Reads a range.
    pub async fn range(self, context: &Context, request: &RangeRequest) -> Result<RangeResponse, Error> {
        self.range_encoded(context, request).await?.decode(self.reads).await
    }

    /// Reads a range without decoding its records.
    pub async fn range_encoded(
        self,
        context: &Context,
        request: &RangeRequest,
    ) -> Result<EncodedRange, Error> {
        check::range(request)?;
        let _span = spans::range(context.span.as_ref(), request);
        let execute = |caller| range::execute(self.reads, request, client_of(caller, context));
        Ok(read(self.reads, context, Query::Range(request), execute).await?.0)
    }

    /// Reads a range in pages of one revision.
    pub async fn range_stream(self, context: &Context, request: &RangeRequest) -> Result<RangePages, Error> {
        check::range_stream(request)?;
        let span = spans::range_stream(context.span.as_ref(), request);
        let open = |_| async {
            self.database
                .machine()
                .store()
                .range_stream(request.clone())
                .map_err(|error| self.database.read_failed(error))
        };
        let (stream, caller) = read(self.reads, context, Query::Stream(request), open).await?;
        let client = Client::new(caller.as_ref(), context.client);
        Ok(range_stream::pages(self.reads.clone(), client, caller, stream, span))
    }

    /// Writes a key.
    pub async fn put(self, context: &Context, request: PutRequest) -> Result<PutResponse, Error> {
        check::put(&request)?;
        let bytes = quota::of_put(&request);
        let mut span = spans::put(context.span.as_ref(), &request);
        self.reads.admission().wait_for_watchers(context.client).await;
        response!(
            self.writes,
            Put,
            write(self.writes, context, bytes, &mut span, entry!(put: request)).await?
        )
    }

    /// Deletes a range.
    pub async fn delete_range(
        self,
        context: &Context,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, Error> {
        Ok(self.delete_as(context, request, Form::Message).await?.head)
    }

    /// As [`Keys::delete_range`], but many previous values stay encoded.
    pub async fn delete_range_encoded(
        self,
        context: &Context,
        request: DeleteRangeRequest,
    ) -> Result<Encoded<DeleteRangeResponse>, Error> {
        self.delete_as(context, request, Form::PreviousValues).await
    }

    async fn delete_as(
        self,
        context: &Context,
        request: DeleteRangeRequest,
        form: Form,
    ) -> Result<Encoded<DeleteRangeResponse>, Error> {
        check::delete_range(&request)?;
        let mut span = spans::delete_range(context.span.as_ref(), &request);
        if request.prev_kv && !request.range_end.is_empty() {
            // Runs the deletion as a transaction: only that form can defer reading the previous values and
            // still have the read permission checked.
            let mut txn = TxnRequest::default().and_then(request.clone());
            if let deferred @ Some(_) = Deferred::take(self.reads, &mut txn) {
                // Boxed to keep the future of every deletion small.
                return only_deletion(
                    Box::pin(self.write_txn(context, txn, deferred, form, &mut span)).await?,
                );
            }
        }
        self.reads.admission().wait_for_watchers(context.client).await;
        let applied = write(self.writes, context, 0, &mut span, entry!(delete_range: request)).await?;
        response!(self.writes, DeleteRange, applied).map(Encoded::whole)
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
        check::txn(&request, self.reads.limits().max_txn_ops)?;
        let read_only = check::is_read_only(&request);
        let mut span = spans::txn(context.span.as_ref(), &request, read_only);
        if read_only {
            let execute = |caller| txn::read(self.reads, &request, client_of(caller, context), form);
            // Boxed to keep the future of every transaction small.
            let (mut response, _) =
                Box::pin(read(self.reads, context, Query::Txn(&request), execute)).await?;
            response.head.header = self.writes.complete_header(response.head.header);
            return Ok(response);
        }
        let deferred = Deferred::take(self.reads, &mut request);
        self.write_txn(context, request, deferred, form, &mut span).await
    }

    async fn write_txn(
        self,
        context: &Context,
        request: TxnRequest,
        deferred: Option<Box<Deferred>>,
        form: Form,
        span: &mut Traced,
    ) -> Result<EncodedTxn, Error> {
        self.reads.admission().wait_for_watchers(context.client).await;
        let counted = self.reads.metrics().prefixes.get().map(|prefixes| (prefixes, request.clone()));
        let applied =
            write(self.writes, context, quota::of_txn(&request), span, entry!(txn: request)).await?;
        let response = response!(self.writes, Txn, applied)?;
        if let Some((prefixes, request)) = counted {
            for_each_executed_range(&request, &response, &mut |range| prefixes.read(&range.key));
        }
        match deferred {
            Some(deferred) => {
                // The write has happened, so a token that has expired since must not fail it.
                let caller = Box::pin(context.caller(self.authorizer)).await.ok().flatten();
                let client = Client::new(caller.as_ref(), context.client);
                Box::pin(deferred.complete(self.reads, response, client, form)).await
            }
            None => Ok(EncodedTxn::whole(response)),
        }
    }

    /// The size of the previous value that a put would return or write again now, in bytes.
    pub fn previous_len_of_put(self, request: &PutRequest) -> usize {
        put_previous_len(self.database.machine().store(), request)
    }

    /// The size of the previous value that the deletion of a single key would return now, in bytes.
    pub fn previous_len_of_delete(self, request: &DeleteRangeRequest) -> usize {
        delete_previous_len(self.database.machine().store(), request)
    }

    /// The size of the previous values that a transaction's single-key writes would return or write again
    /// now, in bytes.
    pub fn previous_len_of_txn(self, request: &TxnRequest) -> usize {
        txn_previous_len(self.database.machine().store(), request)
    }

    /// Discards the history before a revision. Needs the root role.
    pub async fn compact(
        self,
        context: &Context,
        request: CompactionRequest,
    ) -> Result<CompactionResponse, Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        let mut span = spans::compact(context.span.as_ref(), &request);
        write(self.writes, context, 0, &mut span, entry!(compaction: request)).await?;
        if request.physical {
            self.database.compaction_finished(request.revision).await?;
        }
        Ok(CompactionResponse { header: self.writes.complete_header(None) })
    }
}

/// Builds the fair-queue identity lazily; only long or uncached reads queue.
fn client_of(caller: Option<Caller>, context: &Context) -> impl Fn() -> Client {
    move || Client::new(caller.as_ref(), context.client)
}

/// The response to a deletion that ran as a transaction.
fn only_deletion(
    Encoded { head, rest, remainder, reread }: EncodedTxn,
) -> Result<Encoded<DeleteRangeResponse>, Error> {
    match head.responses.into_iter().next().and_then(|operation| operation.response) {
        Some(Response::ResponseDeleteRange(deleted)) => Ok(Encoded {
            head: DeleteRangeResponse { header: head.header, ..deleted },
            rest,
            remainder,
            reread,
        }),
        _ => Err(Error::UnexpectedResponse),
    }
}

// Measures the previous values that single-key writes will return or write again. These values can be far
// larger than the request, and reading them cannot be deferred.

fn put_previous_len(store: &Store, put: &PutRequest) -> usize {
    let copies = usize::from(put.prev_kv) + usize::from(put.ignore_value);
    if copies > 0 { copies * store.record_len(&put.key) } else { 0 }
}

fn delete_previous_len(store: &Store, delete: &DeleteRangeRequest) -> usize {
    if delete.prev_kv && delete.range_end.is_empty() { store.record_len(&delete.key) } else { 0 }
}

/// The total size of the previous values in the larger branch of `txn`, in bytes.
fn txn_previous_len(store: &Store, txn: &TxnRequest) -> usize {
    let branches = [&txn.success, &txn.failure].map(|branch| {
        let lengths = branch.iter().map(|operation| match &operation.request {
            Some(Request::RequestPut(put)) => put_previous_len(store, put),
            Some(Request::RequestDeleteRange(delete)) => delete_previous_len(store, delete),
            Some(Request::RequestTxn(nested)) => txn_previous_len(store, nested),
            _ => 0,
        });
        lengths.sum::<usize>()
    });
    branches[0].max(branches[1])
}
