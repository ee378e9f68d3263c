//! A range in pages, all of one revision, so that neither side holds all of it.
//!
//! The first page is small, for a quick first response; later ones grow towards the request limit, at which
//! any page ends. The header, `more` and `count` come with the last page.
//!
//! A stream lasts as long as its reader takes, so permissions are checked again for each page: after any
//! change to users or roles, the stream fails and must be requested again.

use super::{ReadPath, read};
use crate::{
    Error,
    authz::{self, Context},
    observe::spans::Traced,
    overload::Client,
};
use oxetcd_api::etcdserverpb::{RangeRequest, RangeResponse, RangeStreamResponse};
use oxetcd_auth::Caller;
use oxetcd_mvcc::{PageEnd, RangePage, RangeReader, Store, Work, internal::needs_sort};
use std::{sync::Arc, time::Instant};

const FIRST_PAGE_KEYS: usize = 10;

/// The unread pages of one range. They hold no pin, so a slow client delays no compaction.
pub struct RangePages {
    reads: Arc<ReadPath>,
    client: Client,
    caller: Option<Caller>,
    position: Position,
    _span: Traced,
}

/// Where the next page begins, and its size.
#[derive(Clone)]
struct Position {
    reader: RangeReader,
    keys: usize,
    max_bytes: usize,
}

impl RangePages {
    /// The size at which a page of a sorted range ends. Its call reserves that memory in advance.
    pub const SORTED_PAGE_BYTES: usize = 1 << 20;

    /// Selects the records of `request`, which `caller` is authorized to read.
    pub(super) async fn open(
        reads: &Arc<ReadPath>,
        context: &Context,
        caller: Option<Caller>,
        request: &RangeRequest,
        span: Traced,
    ) -> Result<Self, Error> {
        let client = Client::new(caller.as_ref(), context.client);
        let reader = short_or_long(reads, &client, request, Store::range_stream_with).await?;
        let max_bytes =
            if needs_sort(request) { Self::SORTED_PAGE_BYTES } else { reads.limits().max_request_bytes };
        let position = Position { reader, keys: FIRST_PAGE_KEYS, max_bytes };
        Ok(RangePages { reads: reads.clone(), client, caller, position, _span: span })
    }

    /// Reads the next page. Returns it, and the pages after it unless it is the last.
    pub async fn next(self) -> Result<(RangeStreamResponse, Option<Self>), Error> {
        #[cfg(feature = "failpoints")]
        crate::overload::background::failpoint("beforeRangeStreamChunk").await;
        let began = Instant::now();
        let page = short_or_long(&self.reads, &self.client, &self.position, read_page).await;
        self.reads.metrics().server.ranged(page.is_ok(), began.elapsed());
        let (mut response, end, position) = page?;
        authz::check_unchanged(&self.reads.machine(), self.caller.as_ref())?;
        if self.caller.is_none() && self.reads.machine().auth().is_enabled() {
            return Err(oxetcd_auth::AuthError::UserEmpty.into());
        }
        if let Some(PageEnd { revision, count, more }) = end {
            response = RangeResponse { header: self.reads.header_at(revision), count, more, ..response };
        }
        let rest = end.is_none().then(|| RangePages { position, ..self });
        Ok((RangeStreamResponse { range_response: Some(response) }, rest))
    }
}

/// The records of the page at `position`, the totals if it is the last, and the position after it.
fn read_page(
    _: &Store,
    position: &Position,
    work: &Work<'_>,
) -> oxetcd_mvcc::Result<(RangeResponse, Option<PageEnd>, Position)> {
    let Position { mut reader, keys, max_bytes } = position.clone();
    let page = reader.next_page_with(keys, max_bytes, work)?;
    let RangePage { kvs, end } = page.expect("the last page leaves no position");
    let keys = if kvs.encoded_len() < max_bytes / 2 { keys.saturating_mul(2) } else { keys };
    let response = RangeResponse { kvs: kvs.decode()?, ..Default::default() };
    Ok((response, end, Position { reader, keys, max_bytes }))
}

/// Tries `read` as a short read, and otherwise repeats it in the background.
async fn short_or_long<R: Clone + Send + 'static, T: Send + 'static>(
    reads: &Arc<ReadPath>,
    client: &Client,
    request: &R,
    read: fn(&Store, &R, &Work<'_>) -> oxetcd_mvcc::Result<T>,
) -> Result<T, Error> {
    if let Some(done) =
        read::unless_long(reads, || client.clone(), request, read::short_budget(), read).await?
    {
        return Ok(done);
    }
    let request = request.clone();
    let long = read::in_background(reads, client, move |reads, pause| {
        read(reads.machine().clone().store(), &request, &Work::paced(pause))
    });
    long.await
}
