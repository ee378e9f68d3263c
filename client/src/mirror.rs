//! The keys below a prefix at one revision, and every change after it: what Go has as `clientv3/mirror`.
//!
//! ```no_run
//! # async fn example(client: oxetcd_client::Client) -> Result<(), oxetcd_client::Error> {
//! let mut syncer = oxetcd_client::mirror::Syncer::new(client, "jobs/", 0).await?;
//! while let Some(page) = syncer.next_page().await? {
//!     println!("{} keys", page.len());
//! }
//! let mut updates = syncer.updates();
//! while let Some(update) = updates.next().await {
//!     println!("{:?}", update.response.events);
//! }
//! # Ok(())
//! # }
//! ```

use crate::{Error, Namespace, Watch};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{RangeRequest, WatchCreateRequest},
    mvccpb::KeyValue,
};
use prost::Message as _;

const PAGE_KEYS: i64 = 1000;
/// A range can only be limited in keys. A longer response is refused before it is received, and fewer keys
/// are requested.
const PAGE_BYTES: usize = 16 << 20;
/// The factor by which the number of keys then shrinks. It doubles again after each page that is shorter by
/// this factor.
const SHRINK: u8 = 8;

/// Reads a prefix in pages, then watches it without a gap or an overlap.
#[derive(Debug)]
pub struct Syncer {
    keys: Namespace,
    prefix: Bytes,
    revision: i64,
    next_page: Option<RangeRequest>,
}

impl Syncer {
    /// The keys of a [`Client`](crate::Client) or a [`Namespace`] that start with `prefix`, as of `revision`;
    /// 0 is the current one. Cancel-safe.
    ///
    /// # Errors
    /// When the current revision cannot be read.
    pub async fn new(
        keys: impl Into<Namespace>,
        prefix: impl Into<Bytes>,
        mut revision: i64,
    ) -> Result<Self, Error> {
        let keys = keys.into();
        let prefix = prefix.into();
        let all = RangeRequest::prefix(prefix.clone());
        if revision <= 0 {
            // A key within the prefix: the user may lack permission for others.
            let probe = RangeRequest { count_only: true, ..RangeRequest::key(all.key.clone()) };
            revision = keys.range(probe).await?.header.unwrap_or_default().revision;
        }
        Ok(Syncer {
            keys,
            prefix,
            revision,
            next_page: Some(RangeRequest { limit: PAGE_KEYS, revision, ..all }),
        })
    }

    /// The revision at which all pages are read.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The next keys in order: up to a thousand, and up to 16 MiB unless it is one. `None` after the last.
    /// Cancel-safe.
    ///
    /// # Errors
    /// Any error of the call; the next call retries the same page. After
    /// [`Compacted`](crate::ErrorKind::Compacted), start over with a new `Syncer`.
    pub async fn next_page(&mut self) -> Result<Option<Vec<KeyValue>>, Error> {
        let Some(request) = &mut self.next_page else { return Ok(None) };
        let page = loop {
            let mut client = self.keys.client().clone();
            client.options.max_receive_bytes = (request.limit > 1).then_some(PAGE_BYTES);
            match self.keys.with_client(client.clone()).range(request.clone()).await {
                Err(error) if client.wants_less(&error) => {
                    request.limit = (request.limit / i64::from(SHRINK)).max(1)
                }
                page => break page?,
            }
        };
        if page.encoded_len() <= PAGE_BYTES / usize::from(SHRINK) {
            request.limit = (request.limit * 2).min(PAGE_KEYS);
        }
        match page.kvs.last() {
            Some(last) if page.more => request.key = [&last.key[..], &[0]].concat().into(),
            _ => self.next_page = None,
        }
        Ok(Some(page.kvs).filter(|kvs| !kvs.is_empty()))
    }

    /// Every change after [`revision`](Syncer::revision). Like a [`Client::watch`](crate::Client::watch), it
    /// ends at the client's time limit.
    pub fn updates(&self) -> Watch {
        let start_revision = self.revision.saturating_add(1);
        self.keys
            .watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix(self.prefix.clone()) })
    }
}
