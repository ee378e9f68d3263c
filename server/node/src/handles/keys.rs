//! The handle for keys.

use super::{
    ReadPath, WritePath,
    deferred::Deferred,
    range_stream::RangePages,
    read::{self, Query, for_each_executed_range, read},
    response::{self, Encoded},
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
    RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use oxetcd_auth::Caller;
use oxetcd_mvcc::{Budget, Store, TxnReader, check};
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

    /// As [`Keys::range`], for a client: the records are not decoded, and many are read as they are sent.
    pub async fn range_encoded(self, context: &Context, request: &RangeRequest) -> Result<Encoded, Error> {
        check::range(request)?;
        let _span = spans::range(context.span.as_ref(), request);
        let execute = |caller| read_range(self.reads, request, client_of(caller, context));
        read(self.reads, context, Query::Range(request), execute).await
    }

    /// Reads a range in pages of one revision.
    pub async fn range_stream(self, context: &Context, request: &RangeRequest) -> Result<RangePages, Error> {
        check::range_stream(request)?;
        let span = spans::range_stream(context.span.as_ref(), request);
        let open = |caller| RangePages::open(self.reads, context, caller, request, span);
        read(self.reads, context, Query::Stream(request), open).await
    }

    /// Writes a key.
    pub async fn put(self, context: &Context, request: PutRequest) -> Result<PutResponse, Error> {
        check::put(&request)?;
        let bytes = quota::of_put(&request);
        let mut span = spans::put(context.span.as_ref(), &request);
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
        self.delete_range_encoded(context, request).await?.decode(self.reads).await
    }

    /// As [`Keys::delete_range`], for a client: many previous values are read as they are sent.
    pub async fn delete_range_encoded(
        self,
        context: &Context,
        request: DeleteRangeRequest,
    ) -> Result<Encoded, Error> {
        check::delete_range(&request)?;
        let mut span = spans::delete_range(context.span.as_ref(), &request);
        if request.prev_kv && !request.range_end.is_empty() {
            // Runs the deletion as a transaction: only that form can defer reading the previous values and
            // still have the read permission checked.
            let mut txn = TxnRequest::default().and_then(request.clone());
            if let Some(deferred) = Deferred::take(self.reads, &mut txn) {
                // Boxed to keep the future of every deletion small.
                return Box::pin(self.write_txn(context, txn, Some(deferred.of_deletion()), &mut span)).await;
            }
        }
        let applied = write(self.writes, context, 0, &mut span, entry!(delete_range: request)).await?;
        response!(self.writes, DeleteRange, applied).map(|response| Encoded::of(&response))
    }

    /// Runs a transaction. One that only reads does not enter the log.
    pub async fn txn(self, context: &Context, request: TxnRequest) -> Result<TxnResponse, Error> {
        self.txn_encoded(context, request).await?.decode(self.reads).await
    }

    /// As [`Keys::txn`], for a client: large results are read as they are sent.
    pub async fn txn_encoded(self, context: &Context, mut request: TxnRequest) -> Result<Encoded, Error> {
        check::txn(&request, self.reads.limits().max_txn_ops)?;
        let read_only = check::is_read_only(&request);
        let mut span = spans::txn(context.span.as_ref(), &request, read_only);
        if read_only {
            let execute = |caller| read_txn(self.reads, &request, client_of(caller, context));
            // Boxed to keep the future of every transaction small.
            let (response, succeeded) =
                Box::pin(read(self.reads, context, Query::Txn(&request), execute)).await?;
            read::count_branch(self.reads.metrics(), &request, succeeded);
            return Ok(response);
        }
        let deferred = Deferred::take(self.reads, &mut request);
        self.write_txn(context, request, deferred, &mut span).await
    }

    async fn write_txn(
        self,
        context: &Context,
        request: TxnRequest,
        deferred: Option<Box<Deferred>>,
        span: &mut Traced,
    ) -> Result<Encoded, Error> {
        let prefixes = &self.reads.metrics().prefixes;
        let counted = (!prefixes.is_empty()).then(|| request.clone());
        let applied =
            write(self.writes, context, quota::of_txn(&request), span, entry!(txn: request)).await?;
        let response = response!(self.writes, Txn, applied)?;
        if let Some(request) = counted {
            for_each_executed_range(&request, &response, &mut |range| prefixes.read(&range.key));
        }
        match deferred {
            Some(deferred) => {
                // The write has happened, so a token that has expired since must not fail it.
                let caller = Box::pin(context.caller(self.authorizer)).await.ok().flatten();
                let client = Client::new(caller.as_ref(), context.client);
                Box::pin(deferred.complete(self.reads, response, client)).await
            }
            None => Ok(Encoded::of(&response)),
        }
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

/// Reads a range on the async worker if that takes little work, and otherwise on a background thread when it
/// is `client`'s turn.
async fn read_range(
    reads: &Arc<ReadPath>,
    request: &RangeRequest,
    client: impl Fn() -> Client,
) -> Result<Encoded, Error> {
    // One record is no larger than the request that wrote it.
    let budget =
        if request.range_end.is_empty() { Budget::of_records(usize::MAX) } else { read::short_budget() };
    if let Some(result) = read::unless_long(reads, &client, request, budget, Store::range_with).await? {
        return Ok(Encoded::of_range(reads, result));
    }
    let request = request.clone();
    let client = client();
    let own = client.clone();
    let large = read::in_background(reads, &client, move |reads, pause| {
        let machine = reads.machine().clone();
        let reader = machine.store().open_range(&request, pause)?;
        let head = RangeResponse { header: reads.header_at(reader.totals().revision), ..Default::default() };
        Encoded::begin(reads, own, machine, &head, response::of_records(reader), pause)
    });
    // Boxed to keep the future of every read small.
    Box::pin(large).await
}

/// As [`read_range`], for a transaction that only reads. Also returns whether its comparisons held.
async fn read_txn(
    reads: &Arc<ReadPath>,
    request: &TxnRequest,
    client: impl Fn() -> Client,
) -> Result<(Encoded, bool), Error> {
    let short = read::unless_long(reads, &client, request, read::short_budget(), Store::read_txn_with);
    if let Some(mut response) = short.await? {
        response.header = reads.header_at(response.header.map_or(0, |header| header.revision));
        return Ok((Encoded::of(&response), response.succeeded));
    }
    let request = request.clone();
    let client = client();
    let own = client.clone();
    let large = read::in_background(reads, &client, move |reads, pause| {
        let machine = reads.machine().clone();
        let TxnReader { revision, succeeded, ranges, .. } = machine.store().open_read_txn(&request, pause)?;
        let head = TxnResponse { header: reads.header_at(revision), succeeded, responses: Vec::new() };
        let segments = ranges.into_iter().flat_map(response::of_range).collect();
        Ok((Encoded::begin(reads, own, machine, &head, segments, pause)?, succeeded))
    });
    large.await
}
