//! The requests of the life. Those whose time follows the size of the store have no time limit.

use crate::harness::{ask, verdict::ask_until};
use bytes::Bytes;
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, HashKvRequest, PutRequest, RangeRequest, SnapshotRequest,
    TxnRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{
    kv_client::KvClient, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use std::{ops::Range, time::Duration};
use tonic::transport::Channel;

pub(super) const KEY_BYTES: u64 = 40;
const WRITERS: usize = 8;
const TXN_BYTES: u64 = 400_000;

fn key(number: u64) -> String {
    format!("k{number:0width$}", width = KEY_BYTES as usize - 1)
}

/// The clients of one member.
pub(super) struct Clients {
    pub(super) url: String,
    pub(super) value_bytes: u64,
}

impl Clients {
    async fn connect(&self) -> Channel {
        ask_until(|| ask::connect(&self.url)).await
    }

    pub(super) async fn revision(&self) -> i64 {
        ask_until(|| ask::get(&self.url, "any")).await.header.unwrap().revision
    }

    pub(super) async fn write(&self, keys: Range<u64>) {
        let kv = &KvClient::new(self.connect().await);
        let value = &Bytes::from(vec![b'v'; self.value_bytes as usize]);
        let step = self.keys_per_txn();
        let end = keys.end;
        let write = |first: u64| async move {
            let puts =
                (first..end.min(first + step)).map(|number| PutRequest::new(key(number), value.clone()));
            let txn = puts.fold(TxnRequest::default(), TxnRequest::and_then);
            ask_until(|| async { kv.clone().txn(txn.clone()).await }).await;
        };
        stream::iter(keys.step_by(step as usize)).for_each_concurrent(WRITERS, write).await;
    }

    fn keys_per_txn(&self) -> u64 {
        (TXN_BYTES / self.value_bytes).clamp(1, 100)
    }

    /// Updates keys at up to 4 MB/s until `work` is done.
    pub(super) async fn write_during<T>(&self, work: impl Future<Output = T>) -> T {
        let writes = async {
            loop {
                self.write(0..self.keys_per_txn()).await;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::select! { done = work => done, never = writes => never }
    }

    /// Lists the first `keys`, in pages of 500, by 20 clients at once.
    pub(super) async fn list(&self, keys: u64) {
        let page = |first: u64| async move {
            let kv = KvClient::new(self.connect().await).max_decoding_message_size(usize::MAX);
            let request = RangeRequest { key: key(first).into(), limit: 500, ..RangeRequest::prefix("k") };
            let page = ask_until(|| async { kv.clone().range(request.clone()).await }).await.into_inner();
            assert_eq!(page.kvs.len() as u64, (keys - first).min(500));
        };
        stream::iter((0..keys).step_by(500)).for_each_concurrent(20, page).await;
    }

    /// Resumes a watch with previous values, and reads `updates` events.
    pub(super) async fn watch(&self, start_revision: i64, updates: u64) {
        let create = WatchCreateRequest {
            key: "k".into(),
            range_end: "l".into(),
            start_revision,
            prev_kv: true,
            ..Default::default()
        };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut client = WatchClient::new(self.connect().await).max_decoding_message_size(usize::MAX);
        let mut responses =
            client.watch(stream::iter([request]).chain(stream::pending())).await.unwrap().into_inner();
        let mut seen = 0;
        while seen < updates {
            for event in responses.message().await.unwrap().expect("the watch goes on").events {
                assert_eq!(event.prev_kv.expect("a previous value").value.len() as u64, self.value_bytes);
                seen += 1;
            }
        }
    }

    pub(super) async fn compact(&self) {
        let request = CompactionRequest { revision: self.revision().await, physical: true };
        KvClient::new(self.connect().await).compact(request).await.unwrap();
    }

    pub(super) async fn defragment(&self) {
        MaintenanceClient::new(self.connect().await).defragment(DefragmentRequest {}).await.unwrap();
    }

    /// Returns the snapshot's size.
    pub(super) async fn save_snapshot(&self) -> u64 {
        let chunks = MaintenanceClient::new(self.connect().await).snapshot(SnapshotRequest {}).await.unwrap();
        chunks.into_inner().fold(0, async |bytes, chunk| bytes + chunk.unwrap().blob.len() as u64).await
    }

    pub(super) async fn hash(&self, revision: i64) -> u32 {
        let member = MaintenanceClient::new(self.connect().await);
        ask_until(|| async { member.clone().hash_kv(HashKvRequest { revision }).await })
            .await
            .into_inner()
            .hash
    }
}
