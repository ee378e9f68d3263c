//! One service that runs unchanged on an embedded database, on a cluster, and in the simulation.

mod service;
mod simulated;

use crate::Outcome;
use oxetcd_client::Etcd;
use oxetcd_concurrency::{KvExt, Leases, PrefixCache};
use oxetcd_db::{Db, Memory};
use oxetcd_server::TestCluster;
use service::{Settings, parse, serve};
use std::time::Duration;
use tokio::{task::JoinSet, time::timeout};

/// Lets two replicas bill five orders.
async fn bill_orders<K: Leases>(kv: K) -> Outcome {
    let mut replicas = JoinSet::new();
    for _ in 0..2 {
        replicas.spawn(serve(kv.clone(), Settings { batch_orders: 2, bug: None }));
    }
    for number in 0..5 {
        kv.put(format!("orders/{number}"), "").await?;
    }
    let mut store = PrefixCache::new(kv.clone(), "");
    while store.get("billed").is_none_or(|billed| parse(&billed.value) < 5) {
        timeout(Duration::from_secs(120), store.next()).await??;
    }
    assert_eq!(kv.value("billed").await?, Some("5".into()));
    assert_eq!(kv.list("invoices/").await?.len(), 2);
    assert_eq!(kv.list("orders/").await?, []);
    Ok(())
}

#[tokio::test]
async fn runs_on_an_embedded_database() -> Outcome {
    bill_orders(Db::open(Memory::new())?.kv()).await
}

#[tokio::test]
async fn runs_on_a_cluster() -> Outcome {
    let cluster = TestCluster::start(3).await?;
    bill_orders(Etcd::connect(cluster.client_urls()).await?).await
}
