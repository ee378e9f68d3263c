//! A paused holder: its lease expires, another client takes the lock, and then it resumes unaware.
//!
//! The example of `examples/fencing.rs` says that a fence helps and nothing else does. Here its own functions
//! are put to the proof, against a member and a pause that are real.

#[allow(dead_code, reason = "an example has a main function")]
#[path = "../../examples/fencing.rs"]
mod example;

use crate::{
    members::{Members, PATIENCE},
    proxy::Proxy,
};
use example::{BALANCE, LOCK, Printer, balance, put_as};
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_client::{
    Client, Config,
    concurrency::{Mutex, Session},
};
use tokio::time::timeout;

async fn client(endpoint: String) -> Client {
    Client::connect(Config::new([endpoint])).await.expect("nothing is connected to yet")
}

async fn stored(client: &Client) -> String {
    let read = RangeRequest { key: BALANCE.into(), ..RangeRequest::default() };
    let found = client.range(read).await.expect("the member is up");
    found.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()).unwrap_or_default()
}

#[tokio::test]
#[ignore = "full tier"]
async fn only_fencing_stops_a_paused_lock_holder() {
    let members = Members::start(1).await;
    let endpoint = members.endpoints().remove(0);
    // The slow client's traffic, including its renewals, goes through this proxy.
    let wire = Proxy::start(Some(&endpoint)).await;
    let slow = client(wire.address()).await;
    let quick = client(endpoint).await;
    let mut printer = Printer::default();

    let session = Session::new(slow.clone(), 2).await.expect("a lease can be had");
    let mut slow_lock = Mutex::new(&session, LOCK);
    slow_lock.lock().await.expect("nobody else wants it");
    let slow_owner = slow_lock.fence();
    let slow_fence = slow_lock.revision().expect("it is held");
    assert!(put_as(&slow, slow_owner.clone(), balance("slow, in time")).await.expect("the member is up"));
    assert!(printer.print(slow_fence, "slow's first page"));

    wire.freeze(true);
    let other = Session::new(quick.clone(), 60).await.expect("a lease can be had");
    let mut quick_lock = Mutex::new(&other, LOCK);
    timeout(PATIENCE, quick_lock.lock()).await.expect("the lease of the slow one ends").expect("ours lives");
    let quick_owner = quick_lock.fence();
    let quick_fence = quick_lock.revision().expect("it is held");
    assert!(quick_fence > slow_fence, "each holder has a higher fence");
    assert!(put_as(&quick, quick_owner, balance("quick")).await.expect("the member is up"));
    assert!(printer.print(quick_fence, "quick's page"));

    // The slow client resumes with its stale lock handle.
    wire.freeze(false);
    assert_eq!(slow_lock.revision(), Some(slow_fence));
    assert!(!slow_lock.is_held(), "its own clock could have told it");
    let written = timeout(PATIENCE, put_as(&slow, slow_owner, balance("slow, too late"))).await;
    assert!(!written.expect("the wire is whole").expect("the member is up"), "the fence is to refuse it");
    assert_eq!(stored(&quick).await, "quick");
    assert!(!printer.print(slow_fence, "slow's second page"), "the fence is to refuse it");

    // Without a fence the stale write succeeds and overwrites the current holder's.
    slow.put(balance("slow, without a fence")).await.expect("the member is up");
    assert_eq!(stored(&quick).await, "slow, without a fence");
    assert!(quick_lock.is_held(), "and that although quick holds the lock");
}

#[tokio::test]
async fn fencing_example_runs() {
    let members = Members::start(1).await;
    example::run(client(members.endpoints().remove(0)).await).await.expect("every fence holds");
}
