//! A program written with the `etcd-client` crate, tested through the faults of a `TestCluster`.

use crate::Outcome;
use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, EventType, GetOptions, PutOptions, Txn, TxnOp,
};
use oxetcd_server::TestCluster;
use std::time::{Duration, Instant};
use tokio::time::timeout;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(120);

/// The program under test: it books each order exactly once, whichever member answers.
struct Ledger(Vec<Client>);

impl Ledger {
    async fn connect(urls: Vec<&str>) -> Outcome<Ledger> {
        let mut clients = Vec::new();
        for url in urls {
            clients.push(
                Client::connect([url], Some(ConnectOptions::new().with_timeout(REQUEST_TIMEOUT))).await?,
            );
        }
        Ok(Ledger(clients))
    }

    async fn book(&mut self, order: &str) -> Outcome {
        // A write that failed may still be applied, so the retry must be idempotent.
        let once = Txn::new()
            .when([Compare::version(order, CompareOp::Equal, 0)])
            .and_then([TxnOp::put(order, "", None)]);
        let began = Instant::now();
        while let Err(error) = self.0[0].txn(once.clone()).await {
            if began.elapsed() > PATIENCE {
                return Err(error.into());
            }
            self.0.rotate_left(1);
        }
        Ok(())
    }
}

async fn connect(cluster: &TestCluster, index: usize) -> Outcome<Client> {
    Ok(Client::connect([cluster.members[index].client_url()], None).await?)
}

/// How often each order was written, according to one member.
async fn versions(cluster: &TestCluster, index: usize, options: GetOptions) -> Outcome<Vec<i64>> {
    let found = connect(cluster, index).await?.get("orders/", Some(options.with_prefix())).await?;
    Ok(found.kvs().iter().map(|kv| kv.version()).collect())
}

#[tokio::test]
async fn orders_are_booked_once_through_the_loss_of_leaders() -> Outcome {
    let mut cluster = TestCluster::start(3).await?;
    let mut ledger = Ledger::connect(cluster.client_urls()).await?;
    ledger.book("orders/1").await?;

    let killed = cluster.leader().await?;
    cluster.kill(killed);
    assert!(versions(&cluster, killed, GetOptions::new()).await.is_err());
    ledger.book("orders/2").await?;
    cluster.restart(&[killed]).await?;

    let isolated = cluster.leader().await?;
    cluster.partition(&[isolated]);
    ledger.book("orders/3").await?;
    assert_ne!(cluster.leader().await?, isolated);
    let stale = versions(&cluster, isolated, GetOptions::new().with_serializable()).await?;
    assert!(stale.len() < 3, "the partition leaks");
    cluster.heal();

    for index in 0..3 {
        cluster.kill(index);
    }
    cluster.restart(&[0, 1, 2]).await?;
    ledger.book("orders/4").await?;
    assert_eq!(versions(&cluster, cluster.leader().await?, GetOptions::new()).await?, [1, 1, 1, 1]);
    Ok(())
}

#[tokio::test]
async fn held_member_responds_after_heal() -> Outcome {
    let cluster = TestCluster::start(3).await?;
    let held = cluster.leader().await?;
    let mut client = connect(&cluster, held).await?;
    client.status().await?;
    cluster.hold(held);
    let late = tokio::spawn(async move { client.status().await });
    assert_ne!(cluster.leader().await?, held);
    assert!(!late.is_finished());
    cluster.heal();
    timeout(PATIENCE, late).await???;
    Ok(())
}

#[tokio::test]
async fn an_expired_lease_ends_a_registration() -> Outcome {
    let cluster = TestCluster::start(1).await?;
    let mut client = connect(&cluster, 0).await?;
    let lease = client.lease_grant(3600, None).await?.id();
    client.put("workers/1", "", Some(PutOptions::new().with_lease(lease))).await?;
    let mut watch = client.watch("workers/1", None).await?;
    assert!(watch.message().await?.is_some_and(|response| response.created()));
    cluster.expire_lease(lease).await?;
    let response = timeout(PATIENCE, watch.message()).await??.ok_or("the watch has ended")?;
    assert_eq!(response.events()[0].event_type(), EventType::Delete);
    assert!(cluster.expire_lease(lease).await.is_err());
    Ok(())
}
