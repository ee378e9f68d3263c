//! The Watch service: coalesces watchers of the same keys into one upstream watch.
//!
//! Each watcher joins the [`group`] for its key range and token. A group has one upstream watch, and one
//! [`backlog`] of the updates that its slowest watcher has not read. A watcher that needs older events than
//! the backlog has reads them from a dedicated upstream watch, so it delays only itself, and returns to the
//! group when it has caught up.
//!
//! Before a watcher joins, a member checks its permission and reports the current revision: in response to
//! its dedicated watch, or else to a count-only read of its keys. Without a start revision, it gets only
//! events after that revision. The group may be further, for example after a restore from a snapshot, and
//! then the watcher too begins on a dedicated watch.
//!
//! [`progress`] answers progress requests, for all watchers of a stream together.

mod backlog;
mod group;
mod progress;
mod responses;
mod stream;
mod watcher;

use super::{metrics::Metrics, upstream::Upstream};
use group::Groups;
use http::{Request, Response};
use oxetcd_transport::server::streaming;
use responses::Responses;
use std::{collections::HashMap, hash::Hash, sync::Arc};
use tonic::{Status, body::Body, metadata::MetadataMap};

/// The watch id of responses that concern no watcher, or all of them.
const NO_WATCH_ID: i64 = -1;

/// Removes dead entries when the map is about to grow, which costs amortized constant time per insertion.
fn sweep<K: Eq + Hash, V>(map: &mut HashMap<K, V>, is_alive: impl Fn(&V) -> bool) {
    if map.len() == map.capacity() {
        map.retain(|_, value| is_alive(value));
        map.reserve(map.len());
    }
}

/// The Watch service.
pub(crate) struct WatchProxy {
    upstream: Upstream,
    groups: Arc<Groups>,
}

impl WatchProxy {
    pub(crate) fn new(upstream: Upstream, metrics: Arc<Metrics>) -> Self {
        WatchProxy { groups: Arc::new(Groups::new(metrics)), upstream }
    }

    /// Serves one call, whose requests may have up to `limit_bytes` each.
    pub(crate) fn open(&self, request: Request<Body>, limit_bytes: usize) -> Result<Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let requests = streaming::requests(&head.headers, body, limit_bytes)?;
        let metadata = MetadataMap::from_headers(head.headers);
        let (responses, queue) = Responses::new();
        let stream = stream::ClientStream::new(&self.upstream, self.groups.clone(), metadata, responses);
        tokio::spawn(stream.run(requests));
        Ok(streaming::respond(queue))
    }
}
