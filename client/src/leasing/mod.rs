//! Linearizable reads from memory, by owning the keys that are read.
//!
//! A reader owns key `k` by a *marker*, the key `<prefix>k`, which is attached to the reader's lease. A write
//! takes effect only where there is no marker. If there is one, the writer sets it to `REVOKE`; the owner
//! evicts its copy and deletes the marker. This is the protocol of Go's `clientv3/leasing`, so both can share
//! keys.
//!
//! **Every writer of these keys must go through [`Leasing`] with the same prefix**: owners do not notice
//! other writes. A write to a key whose owner has died waits until that owner's lease has ended.
//!
//! ```no_run
//! # async fn example(client: oxetcd_client::Client) -> Result<(), oxetcd_client::Error> {
//! use oxetcd_client::{api::etcdserverpb::{PutRequest, RangeRequest}, leasing::Leasing};
//!
//! let keys = Leasing::new(client, "owners/", 60)?;
//! keys.put(PutRequest::new("color", "blue")).await?;
//! assert_eq!(keys.range(RangeRequest::key("color")).await?.kvs[0].value, "blue");
//! keys.close().await?;
//! # Ok(())
//! # }
//! ```

mod cache;
mod markers;
mod owner;
mod write;

use crate::{Client, Error, Namespace, prefix::Prefix};
use bytes::Bytes;
use cache::{Lookup, Ticket};
use owner::Owner;
use oxetcd_api::etcdserverpb::{
    Compare, PutRequest, RangeRequest, RangeResponse, ResponseOp, TxnRequest, response_op::Response,
};
use std::sync::Arc;

/// The value of a marker whose owner must release the key.
const REVOKE: &str = "REVOKE";

/// Keys with a cache that is never stale. Cheap to clone; clones share the cache, and dropping the last one
/// releases its keys.
///
/// Only plain reads of single keys without a lease are cached: up to 10,000 keys of up to 64 KiB. The owner's
/// write of a single key updates its copy; any other write ends the ownership for a few seconds. Any call may
/// be dropped; a dropped write may still be applied.
#[derive(Clone, Debug)]
pub struct Leasing {
    keys: Namespace,
    markers: Prefix,
    owner: Arc<Owner>,
    /// Calls are made as the user who fills the cache.
    is_owner: bool,
}

impl Leasing {
    /// The keys of a [`Client`] or a [`Namespace`], with markers below `prefix` and a lease of `ttl_s`
    /// seconds. The lease is obtained in the background, and again when it has ended; without one, reads go
    /// to the members.
    ///
    /// # Errors
    /// For an empty prefix, with which markers would overwrite their keys.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn new(keys: impl Into<Namespace>, prefix: impl Into<Bytes>, ttl_s: i64) -> Result<Self, Error> {
        let keys = keys.into();
        let prefix = prefix.into();
        if prefix.is_empty() {
            return Err(Error::invalid("leasing: the prefix is empty"));
        }
        let owner = Arc::new(Owner::start(keys.namespace(&prefix), ttl_s));
        Ok(Leasing { keys, markers: Prefix::new(prefix), owner, is_owner: true })
    }

    /// The same keys, called with the limits and the token of `client`. Reads with another token or login do
    /// not use the cache.
    #[must_use]
    pub fn with_client(&self, client: Client) -> Self {
        let ours = self.keys.client();
        let is_owner =
            self.is_owner && Arc::ptr_eq(&ours.inner, &client.inner) && ours.bearer == client.bearer;
        Leasing { keys: self.keys.with_client(client), is_owner, ..self.clone() }
    }

    /// Whether `key` would be read from memory now.
    pub fn owns(&self, key: impl AsRef<[u8]>) -> bool {
        self.is_owner && self.owner.cache.owns(key.as_ref())
    }

    /// As [`Client::range`]. A response from memory has the header of the read that filled the cache.
    ///
    /// # Errors
    /// Any error of the call.
    pub async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let keys = self.keys_with_deadline();
        let plain =
            RangeRequest { serializable: request.serializable, ..RangeRequest::key(request.key.clone()) };
        if self.is_owner && request == plain {
            match self.owner.cache.look_up(&request.key) {
                Lookup::Owned(response) => return Ok(response),
                Lookup::Free(ticket) if !request.serializable => match self.acquire(&keys, ticket).await {
                    Ok(response) => return Ok(response),
                    // A cluster that rejects writes may still serve reads.
                    Err(error) => tracing::debug!(%error, "leasing: failed to acquire a key"),
                },
                Lookup::Free(_) | Lookup::Bypass => {}
            }
        }
        keys.range(request).await
    }

    /// Releases all keys, including those of clones. Later reads go to the members.
    ///
    /// # Errors
    /// When the lease cannot be revoked; writers then wait for its TTL.
    pub async fn close(&self) -> Result<(), Error> {
        self.owner.close(self.keys.client()).await
    }

    /// Reads a key, and acquires it if possible.
    async fn acquire(&self, keys: &Namespace, ticket: Ticket<'_>) -> Result<RangeResponse, Error> {
        let marker = self.markers.key(&ticket.key);
        let read = RangeRequest::key(ticket.key.clone());
        let acquiring = |conditions: Vec<Compare>| {
            TxnRequest::when(conditions.into_iter().chain([Compare::lease_eq(ticket.key.clone(), 0)]))
                .and_then(read.clone())
                .and_then(PutRequest::new(marker.clone(), "").with_lease(ticket.lease))
        };
        // A dropped call may have left our own marker. Putting it again fences any dropped write still in
        // flight.
        let is_ours =
            vec![Compare::lease_eq(marker.clone(), ticket.lease), Compare::value_eq(marker.clone(), "")];
        let txn = acquiring(vec![Compare::absent(marker.clone())])
            .or_else(acquiring(is_ours).or_else(read.clone()));
        let mut done = keys.txn(txn).await.inspect_err(|_| self.owner.cache.evict(&ticket.key))?;
        let header = done.header.ok_or_else(malformed)?;
        if let Some(Response::ResponseTxn(nested)) =
            done.responses.first_mut().and_then(|op| op.response.as_mut())
        {
            done = std::mem::take(nested);
        }
        let read = reads(done.responses).next().ok_or_else(malformed)?;
        let response = RangeResponse { header: Some(header), ..read };
        match done.succeeded {
            true => ticket.fill(response.clone(), header.revision),
            false => self.owner.cache.evict(&ticket.key),
        }
        Ok(response)
    }

    /// The keys, for several calls that share one time limit.
    fn keys_with_deadline(&self) -> Namespace {
        self.keys.with_client(self.keys.client().with_fixed_deadline())
    }
}

fn reads(responses: Vec<ResponseOp>) -> impl Iterator<Item = RangeResponse> {
    responses.into_iter().filter_map(|op| match op.response {
        Some(Response::ResponseRange(read)) => Some(read),
        _ => None,
    })
}

fn malformed() -> Error {
    let message = "leasing: the response does not match the transaction".to_owned();
    Error::Rpc { code: crate::Code::Internal, message }
}
