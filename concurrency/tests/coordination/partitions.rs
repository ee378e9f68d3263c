//! One client is cut off, while the others go on.

use crate::support::{keys, ms, put, run};
use futures::{FutureExt, StreamExt, future};
use oxetcd_api::etcdserverpb::{PutRequest, TxnRequest, WatchCreateRequest};
use oxetcd_concurrency::{
    Election, Error, Kv, KvExt, Session,
    simulation::{Cluster, Fault, SimError, SimKv, Simulation},
};
use std::{cell::Cell, rc::Rc};
use tokio::time::{sleep, timeout};

#[test]
fn a_client_that_is_cut_off_hears_nothing_and_loses_its_lease() {
    run(async |cluster, kv| {
        let session = Session::new(kv.clone(), 10).await.unwrap();
        let mut changes = kv.watch(WatchCreateRequest::prefix(""));
        kv.put_with_lease("mine", "", session.lease()).await.unwrap();
        changes.next().await;
        kv.inject(Fault::Partition);
        let mut call = kv.put("held back", "");
        assert!((&mut call).now_or_never().is_none());

        let other = cluster.spawn("other", |kv| kv.put("theirs", ""));
        assert!(timeout(ms(10), other).await.unwrap().unwrap().is_ok());
        assert!(timeout(ms(10_500), future::select(&mut call, changes.next())).await.is_err());
        assert!(!session.is_alive() && session.done().now_or_never().is_some());
        assert_eq!(Vec::from_iter(keys(&cluster).into_iter().map(|kv| kv.key)), ["theirs"]);

        call.await.unwrap();
        assert_eq!(changes.next().await.unwrap().unwrap().events.len(), 3);
    });
}

#[test]
fn a_partition_holds_back_a_response_that_is_in_flight() {
    run(async |cluster, kv| {
        put(&cluster, "a", "");
        let start = kv.now();
        let first = async { kv.get("a").await.map(|_| kv.now() - start) };
        let second = async {
            kv.inject(Fault::Partition);
            kv.get("a").await
        };
        assert_eq!(future::join(first, second).await.0, Ok(ms(1000)));
    });
}

/// Leads until it learns of its loss, and works once a second. `newest` is the token of the latest leader.
async fn lead(kv: &SimKv, newest: &Cell<i64>, trusts_its_watch: bool) -> Result<(), Error<SimError>> {
    let session = Session::new(kv.clone(), 10).await?;
    let mut election = Election::new(&session, "leader");
    election.campaign("").await?;
    let mine = election.leader_key().unwrap().clone();
    let mut changes =
        kv.watch(WatchCreateRequest { start_revision: mine.rev + 1, ..WatchCreateRequest::key(mine.key) });
    let mut deposed_s = 0;
    while timeout(ms(1000), changes.next()).await.is_err() && (trusts_its_watch || session.is_alive()) {
        newest.set(newest.get().max(mine.rev));
        deposed_s += u32::from(newest.get() > mine.rev);
        assert!(trusts_its_watch || deposed_s == 0, "a session has outlived its lease");
        assert!(deposed_s < 15, "the bug: it has worked beside its successor for 15 s");
        if !trusts_its_watch {
            kv.txn(
                TxnRequest::when([election.fence()])
                    .and_then(PutRequest::new("token", mine.rev.to_be_bytes().to_vec())),
            )
            .await?;
        }
    }
    Ok(())
}

async fn two_candidates(cluster: Cluster, trusts_its_watch: bool) {
    let store = cluster.clone();
    let highest = Cell::new(None);
    cluster.invariant(move || {
        let token = store.get("token").map(|kv| kv.value);
        assert!(highest.replace(token.clone()) <= token, "a deposed leader has written");
    });
    let newest = Rc::new(Cell::new(0));
    for name in ["alice", "bob"] {
        let newest = newest.clone();
        _ = cluster.spawn(name, async move |kv| {
            loop {
                _ = lead(&kv, &newest, trusts_its_watch).await;
                sleep(ms(1000)).await;
            }
        });
    }
    cluster.sleep(ms(50_000)).await;
}

#[test]
fn finds_a_leader_that_steps_down_only_when_its_watch_says_so() {
    let failure =
        Simulation::new().find_failure(async |cluster| two_candidates(cluster, true).await).unwrap();
    assert!(failure.reason.contains("the bug") && failure.trace.to_string().contains("CUT OFF"), "{failure}");
}

#[test]
fn a_leader_that_checks_its_session_and_fences_its_writes_is_safe() {
    Simulation::new()
        .only([Fault::Partition])
        .cases(50)
        .check(async |cluster| two_candidates(cluster, false).await);
}
