//! The suite for stores below locks and elections.

use crate::Outcome;
use futures::{future::BoxFuture, stream::BoxStream};
use oxetcd_api::etcdserverpb::{
    RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse,
};
use oxetcd_client::{Client, Config};
use oxetcd_concurrency::{Kv, MemoryError, MemoryKv, contract};
use oxetcd_server::TestMember;

#[tokio::test]
async fn the_store_in_memory_keeps_the_contract() {
    let store = MemoryKv::new(tokio::spawn);
    contract::kv(&store).await;
    contract::leases(&store).await;
}

#[tokio::test]
async fn a_client_keeps_the_contract() -> Outcome {
    let member = TestMember::start().await?;
    let client = Client::connect(Config::new([member.client_url()])).await?;
    contract::kv(&client).await;
    contract::leases(&client).await;
    Ok(())
}

/// A store whose watches ignore their start revision.
#[derive(Clone)]
struct Forgetful(MemoryKv);

impl Kv for Forgetful {
    type Error = MemoryError;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, MemoryError>> {
        self.0.range(request)
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, MemoryError>> {
        self.0.txn(request)
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, MemoryError>> {
        self.0.watch(WatchCreateRequest { start_revision: 0, ..request })
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.0.spawn(work);
    }
}

#[tokio::test]
#[should_panic = "from its start revision"]
async fn suite_catches_broken_store() {
    contract::kv(&Forgetful(MemoryKv::new(tokio::spawn))).await;
}
