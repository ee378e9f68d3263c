//! The common calls, with plain arguments and results, for every store.

use crate::Kv;
use bytes::Bytes;
use futures::{FutureExt, TryFutureExt, future::BoxFuture};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, response_op::Response},
    mvccpb::KeyValue,
};

type Call<T, K> = BoxFuture<'static, Result<T, <K as Kv>::Error>>;

/// The common calls of every [`Kv`]. They have the names, arguments and results of the methods of
/// `oxetcd_client::Etcd` and `oxetcd_db::Db`.
///
/// # Errors
/// Every call can fail with an error of the store, which [`Kv::error_kind`] classifies.
pub trait KvExt: Kv {
    /// Sets a key, and returns the new revision.
    fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Call<i64, Self> {
        self.put_with_lease(key, value, 0)
    }

    /// Sets a key that is deleted when `lease` ends, and returns the new revision.
    fn put_with_lease(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        lease: LeaseId,
    ) -> Call<i64, Self> {
        let put = PutRequest::new(copy(key), copy(value)).with_lease(lease);
        self.txn(TxnRequest::default().and_then(put)).map_ok(|response| response.revision()).boxed()
    }

    /// Deletes a key, and returns whether it existed. [`Kv::txn`] deletes ranges.
    fn delete(&self, key: impl AsRef<[u8]>) -> Call<bool, Self> {
        let call = self.txn(TxnRequest::default().and_then(DeleteRangeRequest::key(copy(key))));
        async move {
            let response = call.await?.responses.pop().and_then(|operation| operation.response);
            Ok(matches!(response, Some(Response::ResponseDeleteRange(response)) if response.deleted > 0))
        }
        .boxed()
    }

    /// Returns the value of a key, with its revisions, version and lease.
    fn get(&self, key: impl AsRef<[u8]>) -> Call<Option<KeyValue>, Self> {
        self.get_at(key, 0)
    }

    /// Returns only the value of a key.
    fn value(&self, key: impl AsRef<[u8]>) -> Call<Option<Bytes>, Self> {
        self.get(key).map_ok(|found| found.map(|kv| kv.value)).boxed()
    }

    /// Returns a key as it was at `revision`; 0 is the current one.
    fn get_at(&self, key: impl AsRef<[u8]>, revision: i64) -> Call<Option<KeyValue>, Self> {
        let request = RangeRequest { revision, ..RangeRequest::key(copy(key)) };
        self.range(request).map_ok(|mut response| response.kvs.pop()).boxed()
    }

    /// Returns all keys that start with `prefix`, in order.
    fn list(&self, prefix: impl AsRef<[u8]>) -> Call<Vec<KeyValue>, Self> {
        self.range(RangeRequest::prefix(copy(prefix))).map_ok(|response| response.kvs).boxed()
    }
}

impl<K: Kv> KvExt for K {}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}
