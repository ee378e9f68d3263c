//! Applies v2 requests from the raft log.
//!
//! Every member must reach the same tree, so nothing here reads a clock. The time comes from the requests,
//! and keys expire only when the leader logs its time in a `SYNC` request.

use crate::{Condition, Event, Expiry, Tree, V2Error};
use oxetcd_api::etcdserverpb::Request;
use std::sync::Arc;

impl Tree {
    /// Tries `request` without storing anything, if no client has ever written to the tree. The caller does
    /// not log a request that fails here, because etcd 3.6 and later cannot read a log with any v2 entry. A
    /// failure is counted as [`Tree::apply`] would count it.
    ///
    /// # Errors
    /// When the tree is not in use, and the request would fail.
    pub fn check_first_write(&mut self, request: &Request) -> Result<(), V2Error> {
        if self.in_use {
            return Ok(());
        }
        let mut trial = Tree { index: self.index, stats: self.stats, ..Tree::default() };
        trial.apply(request).map(drop).inspect_err(|_| self.stats = trial.stats)
    }

    /// Applies a request from the Raft log, at the request's own timestamp. A request without one, as etcd's
    /// servers send, uses the latest timestamp seen. Returns `None` for requests without a response.
    ///
    /// # Errors
    /// When the operation fails.
    pub fn apply(&mut self, request: &Request) -> Result<Option<Arc<Event>>, V2Error> {
        if request.time() != 0 {
            self.last_time = self.last_time.max(request.time());
        }
        let now = self.last_time;
        let path = request.path();
        let condition = Condition { prev_value: request.prev_value(), prev_index: request.prev_index() };
        let conditional = condition != Condition::default();
        let at = Some(request.expiration()).filter(|at| *at != 0);
        let expiry = Expiry { at, refresh: request.refresh() };
        let content = (!request.dir()).then(|| request.val());
        match request.method() {
            // A `POST` creates an in-order key below `path`.
            "POST" => self.create(path, content, true, expiry, now).map(Some),
            "PUT" => match request.prev_exist {
                Some(false) => self.create(path, content, false, expiry, now).map(Some),
                Some(true) if !conditional => self.update(path, request.val(), expiry, now).map(Some),
                None if !conditional => self.set(path, content, expiry, now).map(Some),
                _ => self.compare_and_swap(path, condition, request.val(), expiry, now).map(Some),
            },
            "DELETE" if conditional => self.compare_and_delete(path, condition, now).map(Some),
            "DELETE" => self.delete(path, request.dir(), request.recursive(), now).map(Some),
            "QGET" => self.get(path, request.recursive(), now).map(|event| Some(Arc::new(event))),
            "SYNC" => {
                self.expire(request.time());
                Ok(None)
            }
            _ => Ok(None),
        }
    }
}
