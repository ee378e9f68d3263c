//! Reads a range in pages of a few megabytes, all at one revision.

use super::{bad_args, failed};
use crate::args::{Failure, Flag, Matches};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{RangeRequest, RangeResponse},
    mvccpb::KeyValue,
};
use oxetcd_client::{Client, Error, ErrorKind};
use prost::Message as _;

/// The limit of the first page. A request can limit only the number of keys, so pages start small and grow.
const FIRST_KEYS: i64 = 8;
/// For each page, etcd counts the whole rest of the range; fewer pages are faster.
const MAX_KEYS: i64 = 4096;
const PAGE_BYTES: usize = 4 << 20;

/// The value of a `--rev` flag.
pub(super) fn revision(matches: &Matches, flag: &Flag) -> Result<i64, Failure> {
    Some(matches.int(flag))
        .filter(|revision| *revision >= 0)
        .ok_or_else(|| bad_args("--rev cannot be negative"))
}

/// Whether a request or its response was above a limit of the client or the server.
pub(super) fn is_too_large(error: &Error) -> bool {
    matches!(error.kind(), Some(ErrorKind::RequestTooLarge | ErrorKind::TooManyOperations))
        || error.exceeds_receive_limit()
        || error.exceeds_send_limit()
}

/// The cluster's current revision. It reads `key`, which the caller must be allowed to read.
pub(super) async fn current_revision(client: &Client, key: Bytes) -> Result<i64, Failure> {
    let request = RangeRequest { count_only: true, ..RangeRequest::key(key) };
    Ok(client.range(request).await.map_err(failed)?.header.unwrap_or_default().revision)
}

/// The keys of a range, one at a time.
pub(crate) struct Keys<'a> {
    pages: Pages<'a>,
    page: std::vec::IntoIter<KeyValue>,
    has_more: bool,
}

impl<'a> Keys<'a> {
    pub(super) fn new(client: &'a Client, request: RangeRequest) -> Self {
        Keys { pages: Pages::new(client, request), page: Vec::new().into_iter(), has_more: true }
    }

    /// The revision that is read, once [`Keys::next`] has returned.
    pub(super) fn revision(&self) -> i64 {
        self.pages.revision()
    }

    pub(super) async fn next(&mut self) -> Result<Option<KeyValue>, Failure> {
        while self.page.len() == 0 && self.has_more {
            let page = self.pages.next().await?;
            self.has_more = page.more;
            self.page = page.kvs.into_iter();
        }
        Ok(self.page.next())
    }
}

/// A cursor in a range.
pub(super) struct Pages<'a> {
    client: &'a Client,
    request: RangeRequest,
}

impl<'a> Pages<'a> {
    pub(super) fn new(client: &'a Client, request: RangeRequest) -> Self {
        Pages { client, request: RangeRequest { limit: FIRST_KEYS, ..request } }
    }

    /// The revision that is read, once there has been a page.
    pub(super) fn revision(&self) -> i64 {
        self.request.revision
    }

    /// The next page. Its `more` says whether another follows.
    pub(super) async fn next(&mut self) -> Result<RangeResponse, Failure> {
        let page = loop {
            match self.client.range(self.request.clone()).await {
                Err(error) if is_too_large(&error) && self.request.limit > 1 => {
                    self.request.limit = (self.request.limit / 16).clamp(1, FIRST_KEYS);
                }
                page => break page.map_err(|error| self.explain(&error))?,
            }
        };
        if self.request.revision == 0 {
            self.request.revision = page.header.unwrap_or_default().revision;
        }
        if let Some(last) = page.kvs.last() {
            let fitting = i64::try_from(PAGE_BYTES * page.kvs.len() / page.encoded_len()).unwrap_or(MAX_KEYS);
            self.request.limit = fitting.min(self.request.limit * 2).clamp(1, MAX_KEYS);
            self.request.key = [&last.key[..], &[0]].concat().into();
        }
        Ok(page)
    }

    /// Moves past the keys that remain below `prefix`, and returns their number. The last page must end
    /// within `prefix`. Also returns whether the range may have more keys.
    pub(super) async fn skip(&mut self, prefix: Bytes) -> Result<(i64, bool), Failure> {
        let end = RangeRequest::prefix(prefix).range_end;
        let rest =
            RangeRequest { range_end: end.clone(), count_only: true, limit: 0, ..self.request.clone() };
        let count = self.client.range(rest).await.map_err(|error| self.explain(&error))?.count;
        if count > self.request.limit {
            self.request.limit = FIRST_KEYS;
        }
        let has_more = end != self.request.range_end;
        self.request.key = end;
        Ok((count, has_more))
    }

    fn explain(&self, error: &Error) -> Failure {
        let revision = self.request.revision;
        match error.kind() {
            Some(ErrorKind::Compacted) => failed(format!(
                "{error}; revision {revision} is left only in snapshots and in the archive; `etcdutl export` reads a snapshot"
            )),
            _ if is_too_large(error) => failed(format!("{error}; raise --max-recv-bytes")),
            _ => failed(error.clone()),
        }
    }
}
