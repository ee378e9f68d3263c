//! The keys below a prefix at one revision, and every change after it: what Go has as `clientv3/mirror`.
//!
//! It holds one page at a time. For a copy in memory that also survives compactions, use
//! [`PrefixCache`](crate::concurrency::PrefixCache).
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
use oxetcd_api::{etcdserverpb::RangeRequest, mvccpb::KeyValue};
use oxetcd_concurrency::internal::Listing;

const PAGE_KEYS: i64 = 1000;
/// A range can only be limited in keys. A longer response is refused before it is received, and fewer keys
/// are requested.
const PAGE_BYTES: usize = 16 << 20;

/// Reads a prefix in pages, then watches it without a gap or an overlap.
#[derive(Debug)]
pub struct Syncer {
    keys: Namespace,
    listing: Listing,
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
        if revision <= 0 {
            // A key within the prefix: the user may lack permission for others.
            let probe = RangeRequest {
                count_only: true,
                ..RangeRequest::key(RangeRequest::prefix(prefix.clone()).key)
            };
            revision = keys.range(probe).await?.header.unwrap_or_default().revision;
        }
        Ok(Syncer { keys, listing: Listing::new(prefix, revision, PAGE_KEYS) })
    }

    /// The revision at which all pages are read.
    pub fn revision(&self) -> i64 {
        self.listing.revision()
    }

    /// The next keys in order: up to a thousand, and up to 16 MiB unless it is one. `None` after the last.
    /// Cancel-safe.
    ///
    /// # Errors
    /// Any error of the call; the next call retries the same page. After
    /// [`Compacted`](crate::ErrorKind::Compacted), start over with a new `Syncer`.
    pub async fn next_page(&mut self) -> Result<Option<Vec<KeyValue>>, Error> {
        while let Some(request) = self.listing.request() {
            let mut client = self.keys.client().clone();
            client.options.max_receive_bytes = (request.limit > 1).then_some(PAGE_BYTES);
            match self.keys.with_client(client.clone()).range(request).await {
                Err(error) if client.wants_less(&error) => self.listing.shrink(),
                page => return Ok(Some(self.listing.accept(page?)).filter(|kvs| !kvs.is_empty())),
            }
        }
        Ok(None)
    }

    /// Every change after [`revision`](Syncer::revision). Like a [`Client::watch`](crate::Client::watch), it
    /// ends at the client's time limit.
    pub fn updates(&self) -> Watch {
        self.keys.watch(self.listing.watch())
    }
}
