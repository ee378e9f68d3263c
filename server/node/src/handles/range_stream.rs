//! A range in pages, all of one revision, so that neither side holds all of it.
//!
//! The first page is small, for a quick first response; later ones grow towards the request limit, at which
//! any page ends. The header, `more` and `count` come with the last page.
//!
//! A stream lasts as long as its reader takes, so permissions are checked again for each page: after any
//! change to users or roles, the stream fails and must be requested again.

use super::{
    ReadPath,
    read::{self, Outcome},
};
use crate::{Error, authz, observe::spans::Traced, overload::Client};
use futures::{StreamExt, stream::BoxStream};
use oxetcd_api::etcdserverpb::{RangeResponse, RangeStreamResponse, ResponseHeader};
use oxetcd_auth::Caller;
use oxetcd_mvcc::{RangePage, RangeStream};
use std::{sync::Arc, time::Instant};

const FIRST_PAGE_KEYS: usize = 10;

/// The pages of one range. The stream ends after an error.
pub type RangePages = BoxStream<'static, Result<RangeStreamResponse, Error>>;

impl Outcome for RangeStream {}

struct Pager {
    reads: Arc<ReadPath>,
    client: Client,
    caller: Option<Caller>,
    stream: RangeStream,
    /// The number of keys in the next page.
    keys: usize,
    _span: Traced,
}

/// Pages through `stream`, which `caller` is authorized to read.
pub(super) fn pages(
    reads: Arc<ReadPath>,
    client: Client,
    caller: Option<Caller>,
    stream: RangeStream,
    span: Traced,
) -> RangePages {
    let stream = stream.with_page_bytes(reads.limits().max_request_bytes);
    let pager = Pager { reads, client, caller, stream, keys: FIRST_PAGE_KEYS, _span: span };
    futures::stream::try_unfold(pager, Pager::step).boxed()
}

impl Pager {
    async fn step(mut self) -> Result<Option<(RangeStreamResponse, Self)>, Error> {
        #[cfg(feature = "failpoints")]
        crate::overload::background::failpoint("beforeRangeStreamChunk").await;
        let began = Instant::now();
        if let Some(page) = self.stream.try_next_page(self.keys, read::inline_budget()).transpose() {
            return self.answer(page, began);
        }
        let reads = self.reads.clone();
        let client = self.client.clone();
        let small =
            move |_: &ReadPath| Ok((self.stream.try_next_page(self.keys, read::small_budget()), self));
        let (page, mut pager) = read::as_small_read(&reads, &client, small).await?;
        if let Some(page) = page.transpose() {
            return pager.answer(page, began);
        }
        read::in_background(&reads, &client, move |_, pause| {
            let page = pager.stream.next_page_with_pauses(pager.keys, pause);
            Ok(pager.answer(page, began))
        })
        .await?
    }

    fn answer(
        mut self,
        page: oxetcd_mvcc::Result<Option<RangePage>>,
        began: Instant,
    ) -> Result<Option<(RangeStreamResponse, Self)>, Error> {
        let page = page.map_err(|error| self.reads.read_failed(error));
        if !matches!(page, Ok(None)) {
            self.reads.metrics().server.ranged(page.is_ok(), began.elapsed());
        }
        let page = page?;
        authz::check_unchanged(&self.reads.machine(), self.caller.as_ref())?;
        if self.caller.is_none() && self.reads.machine().auth().is_enabled() {
            return Err(oxetcd_auth::AuthError::UserEmpty.into());
        }
        page.map(|page| Ok((self.response(page)?, self))).transpose()
    }

    fn response(&mut self, page: RangePage) -> Result<RangeStreamResponse, Error> {
        let target = self.reads.limits().max_request_bytes;
        let size = page.kvs.encoded_len();
        if size < target / 2 {
            self.keys = self.keys.saturating_mul(2);
        }
        let kvs = page.kvs.decode().map_err(|error| self.reads.read_failed(error))?;
        let mut response = RangeResponse { kvs, ..Default::default() };
        if let Some(end) = page.end {
            response.header = Some(ResponseHeader { revision: end.revision, ..self.reads.header() });
            (response.more, response.count) = (end.more, end.count);
        }
        Ok(RangeStreamResponse { range_response: Some(response) })
    }
}
