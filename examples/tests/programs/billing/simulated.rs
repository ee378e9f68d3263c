//! The service in the simulation, which must find each planted bug, and nothing in the correct service.

use super::service::{Bug, Settings, parse, serve};
use futures::future;
use oxetcd_concurrency::{
    KvExt,
    simulation::{Cluster, Failure, Fault, Simulation},
};
use std::{pin::pin, time::Duration};

/// Runs two replicas, until they should have billed one batch of orders and one more order.
async fn test(cluster: Cluster, batch_orders: u64, bug: Option<Bug>) {
    // A supervisor restarts a replica after each crash.
    let supervise = async |name| loop {
        if let Some(error) = cluster.spawn(name, |kv| serve(kv, Settings { batch_orders, bug })).await {
            panic!("{name} has exited: {error}");
        }
    };
    let customers = async {
        let kv = cluster.kv();
        for number in 0..batch_orders {
            kv.put(format!("orders/{number}"), "").await.unwrap();
        }
        cluster.sleep(Duration::from_secs(5)).await;
        kv.put("orders/last", "").await.unwrap();
        cluster.sleep(Duration::from_secs(15)).await;
        cluster.settle().await;
        assert_eq!(
            cluster.get("billed").map(|kv| parse(&kv.value)),
            Some(batch_orders + 1),
            "the count is wrong"
        );
        assert_eq!(cluster.get_prefix("invoices/").len(), 1, "an invoice is missing");
        assert_eq!(cluster.get_prefix("orders/"), []);
    };
    future::select(pin!(customers), pin!(future::join(supervise("alice"), supervise("bob")))).await;
}

/// Finds a bug with the default settings. Checks that the failure needs each kind of fault that is left in it.
fn find(batch_orders: u64, bug: Bug) -> Failure {
    let test = async |cluster| test(cluster, batch_orders, Some(bug)).await;
    let failure = Simulation::new().find_failure(test).expect("the bug was not found");
    println!("{failure}\n{:?}", failure.schedule);
    assert!(!failure.reason.contains("not deterministic"));
    let schedule = format!("{:?}", failure.schedule);
    let faults = [
        Fault::LostRequest,
        Fault::LostResponse,
        Fault::DelayedWrite,
        Fault::SlowMessage,
        Fault::LostRenewals,
        Fault::Pause,
        Fault::Crash,
        Fault::Compaction,
        Fault::Outage,
        Fault::LeaderChange,
        Fault::Partition,
    ];
    for fault in faults.into_iter().filter(|fault| schedule.contains(&format!("{fault:?}"))) {
        assert!(
            Simulation::new().without(fault).run(&failure.schedule, test).is_ok(),
            "{fault:?} does not matter"
        );
    }
    failure
}

#[test]
fn finds_a_write_without_a_fence() {
    assert!(find(2, Bug::NoFence).reason.contains("the count is wrong"));
}

#[test]
fn finds_a_replica_that_gives_up_in_an_outage() {
    let failure = find(2, Bug::GivesUp);
    assert!(failure.reason.contains("has exited") && failure.trace.to_string().contains("OUTAGE"));
}

#[test]
#[ignore = "full tier"]
fn finds_an_invoice_that_is_lost_after_a_thousand_orders() {
    assert!(find(1000, Bug::SeparateInvoice).reason.contains("an invoice is missing"));
}

#[test]
fn the_correct_service_passes() {
    Simulation::new().cases(200).check(async |cluster| test(cluster, 2, None).await);
}

#[test]
#[ignore = "full tier"]
fn the_correct_service_passes_ten_thousand_schedules() {
    Simulation::new().cases(10_000).check(async |cluster| test(cluster, 2, None).await);
    Simulation::new().cases(20).check(async |cluster| test(cluster, 1000, None).await);
}
