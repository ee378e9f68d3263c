//! Prefetches the records that a turn will read, so that the turn does not wait for a remote engine while it
//! holds its locks.

use crate::{Failure, Machine, kind::Request};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_mvcc::Ranges;
use prost::Message;

impl Machine {
    /// Fetches the records that [`Turn::apply`](crate::Turn::apply) will read for `entries`, and waits through an outage
    /// to do so. Does nothing on a local engine.
    ///
    /// # Errors
    /// When this member must stop.
    pub fn prefetch(
        &self,
        entries: impl Iterator<Item = Bytes>,
        awaited: &dyn Fn(u64) -> bool,
    ) -> Result<(), Failure> {
        let Some(mut prefetch) = self.store().prefetch() else { return Ok(()) };
        for request in entries.filter_map(|data| InternalRaftRequest::decode(data).ok()) {
            let id = request.header.as_ref().map_or(request.id, |header| header.id);
            match Request::of(&request) {
                Request::Put(put) => prefetch.put(put),
                Request::DeleteRange(delete) => prefetch.delete_range(delete),
                Request::Txn(txn) => {
                    prefetch.txn(txn, if awaited(id) { Ranges::Execute } else { Ranges::Skip })
                }
                _ => {}
            }
        }
        oxetcd_storage::retrying(|| prefetch.run()).map_err(Failure::Store)
    }
}
