//! A lock never has two holders, starves no waiter, and leaves no key behind.

use crate::support::{config, delete, keys, lease, ms, now, put, run};
use futures::{FutureExt, future};
use oxetcd_api::etcdserverpb::TxnRequest;
use oxetcd_concurrency::{
    Election, Error, Kv, Leases, MemoryKv, Mutex, Session,
    simulation::{Cluster, Fault, Schedule, SimError, SimKv, Simulation},
};
use proptest::{collection::vec, prelude::*};
use std::{
    cell::RefCell,
    rc::Rc,
    sync::{Arc, Mutex as StdMutex},
};

/// Fencing tokens, as the contenders report them.
#[derive(Default)]
struct Holders {
    /// The tokens of the contenders that believe they hold the lock.
    current: Vec<i64>,
    /// The tokens of all holders so far, in order of acquisition.
    history: Vec<i64>,
}

/// Returns whether the key of the holder with this fencing token still exists.
fn is_valid(cluster: &Cluster, token: i64) -> bool {
    cluster.get_prefix("").iter().any(|kv| kv.create_revision == token)
}

/// Takes the lock, or the leadership, a few times. Stops at the first error.
async fn contend(
    cluster: Cluster,
    kv: SimKv,
    campaigns: bool,
    holders: Rc<RefCell<Holders>>,
) -> Result<(), Error<SimError>> {
    let session = Session::new(kv.clone(), 10).await?;
    for _ in 0..4 {
        let mut mutex = Mutex::new(&session, "lock");
        let mut election = Election::new(&session, "lock");
        if campaigns { election.campaign("me").await } else { mutex.lock().await }?;
        let token = mutex.revision().or(election.leader_key().map(|leader| leader.rev)).unwrap();
        holders.borrow_mut().current.push(token);
        // A lease may end while the response that grants the lock is in flight. A client cannot detect that,
        // which is why it needs fencing.
        if is_valid(&cluster, token) {
            holders.borrow_mut().history.push(token);
        }
        kv.sleep(ms(3)).await;
        holders.borrow_mut().current.retain(|held| *held != token);
        if campaigns { election.resign().await } else { mutex.unlock().await }?;
    }
    Ok(())
}

proptest! {
    #![proptest_config(config(200))]

    /// Besides the schedule's faults, an operator revokes leases and deletes keys.
    #[test]
    fn at_most_one_holder(
        campaigns in vec(any::<bool>(), 5),
        interventions in vec((0u64..50, any::<bool>(), 0usize..5), 0..6),
        schedule: Schedule,
    ) {
        Simulation::new().run(&schedule, async |cluster| {
            let holders = Rc::new(RefCell::new(Holders::default()));
            let contenders = Vec::from_iter(campaigns.iter().enumerate().map(|(number, campaigns)| {
                cluster.spawn(format!("client {number}"), |kv| contend(cluster.clone(), kv, *campaigns, holders.clone()))
            }));
            let observed = cluster.clone();
            cluster.invariant(move || {
                let Holders { current, history } = &*holders.borrow();
                let valid = current.iter().filter(|token| is_valid(&observed, **token));
                assert!(valid.count() <= 1, "two holders: {current:?}");
                assert!(history.is_sorted(), "fencing tokens went back: {history:?}");
            });
            for (wait_ms, revokes, choice) in interventions {
                cluster.sleep(ms(wait_ms)).await;
                match revokes {
                    true => drop(cluster.kv().revoke(choice as i64 + 1).await),
                    false => drop(delete(&cluster, choice)),
                }
            }
            // A starved waiter would be reported as a deadlock.
            future::join_all(contenders).await;
            cluster.settle().await;
            assert_eq!(keys(&cluster), []);
        })?;
    }

    /// Wherever a waiter is dropped, its key is deleted, although its lease stays alive.
    #[test]
    fn a_dropped_waiter_leaves_no_key(timeout_ms in 0u64..30, campaigns: bool, schedule: Schedule) {
        Simulation::new().only([]).run(&schedule, async |cluster| {
            put(&cluster, "lock/0", "");
            let lease = lease(&cluster);
            let waiter = cluster.spawn("waiter", async move |kv| {
                let session = Session::detached(kv.clone(), lease);
                let mut mutex = Mutex::new(&session, "lock");
                let mut election = Election::new(&session, "lock");
                let call = if campaigns { election.campaign("me").boxed() } else { mutex.lock().boxed() };
                let outcome = future::select(call, kv.sleep(ms(timeout_ms))).await;
                assert!(matches!(outcome, future::Either::Right(_)), "the lock is held by somebody else");
            });
            waiter.await;
            cluster.settle().await;
            assert_eq!(keys(&cluster).len(), 1);
        })?;
    }
}

/// `Session` must measure its lease on the store's clock, which is the only one that a pause advances.
#[test]
fn a_lock_is_not_reported_as_held_after_its_lease_has_expired() {
    Simulation::new().only([Fault::Pause, Fault::LostRenewals, Fault::Partition]).cases(300).check(
        async |cluster| {
            let store = cluster.clone();
            let holder = cluster.spawn("holder", async move |kv| {
                let mut mutex = Mutex::new(&Session::new(kv.clone(), 3).await?, "lock");
                mutex.lock().await?;
                for _ in 0..5 {
                    kv.sleep(ms(900)).await;
                    assert!(!mutex.is_held() || keys(&store).len() == 1);
                }
                Ok::<_, Error<SimError>>(())
            });
            holder.await;
        },
    );
}

#[test]
fn a_waiter_outlasts_a_compaction_under_its_watch() {
    let trace = run(async |cluster, kv| {
        put(&cluster, "lock/0", "");
        let mut mutex = Mutex::new(&Session::detached(kv.clone(), lease(&cluster)), "lock");
        let holder = async {
            cluster.sleep(ms(100)).await;
            kv.inject(Fault::Compaction);
            delete(&cluster, 0);
            put(&cluster, "other", "");
        };
        assert_eq!(future::join(mutex.lock(), holder).await.0, Ok(()));
    });
    assert!(trace.to_string().contains("that it is canceled"), "{trace}");
}

#[test]
fn a_waiter_gives_up_when_its_session_ends() {
    run(async |cluster, kv| {
        put(&cluster, "lock/0", "");
        let session = Session::new(kv.clone(), 10).await.unwrap();
        kv.inject(Fault::LostRenewals);
        assert_eq!(Mutex::new(&session, "lock").lock().await, Err(Error::SessionExpired));
    });
}

#[test]
fn an_observer_ends_up_with_the_last_leaders_value() {
    Simulation::new().without(Fault::Crash).cases(500).check(async |cluster| {
        let observer = cluster.spawn("observer", async |kv| {
            let mut values = Election::new(&Session::detached(kv, 0), "e").observe();
            loop {
                match values.next().await {
                    Ok(proclamation) if proclamation.kv.value == "last" => return,
                    Ok(_) => {}
                    Err(error) => assert_eq!(error, Error::Store(SimError::Unavailable)),
                }
            }
        });
        for (key, value) in [("e/1", "first"), ("e/2", "waiting"), ("e/2", "last")] {
            cluster.sleep(ms(3)).await;
            put(&cluster, key, value);
        }
        delete(&cluster, 0);
        put(&cluster, "other", "");
        // An observer that has missed a change would be reported as a deadlock.
        observer.await;
    });
}

#[test]
fn an_observer_sees_a_leader_that_is_elected_before_its_watch_starts() {
    run(async |cluster, kv| {
        let mut values = Election::new(&Session::detached(kv, 0), "e").observe();
        assert!(values.next().now_or_never().is_none());
        cluster.settle().await;
        put(&cluster, "e/1", "first");
        assert_eq!(values.next().await.unwrap().kv.value, "first");
    });
}

#[test]
fn failed_try_lock_leaves_no_key() {
    run(async |cluster, kv| {
        let mut first = Mutex::new(&Session::detached(kv.clone(), lease(&cluster)), "l");
        first.lock().await.unwrap();
        assert_eq!(first.key().unwrap(), "l/1");
        let mut second = Mutex::new(&Session::detached(kv, lease(&cluster)), "l");
        assert_eq!(second.try_lock().await, Err(Error::Locked));
        assert_eq!((second.is_held(), second.unlock().await), (false, Err(Error::Released)));
        assert_eq!(keys(&cluster).len(), 1);
        first.unlock().await.unwrap();
        second.try_lock().await.unwrap();
        assert!(second.revision() > Some(2) && second.is_held());
    });
}

#[test]
fn lease_expiry_releases_lock() {
    run(async |cluster, kv| {
        let session = Session::new(kv.clone(), 60).await.unwrap();
        let mut mutex = Mutex::new(&session, "l");
        let holds = async |compare| kv.txn(TxnRequest::when([compare])).await.unwrap().succeeded;
        assert!(!holds(mutex.fence()).await);
        mutex.lock().await.unwrap();
        assert!(mutex.is_held() && holds(mutex.fence()).await);
        now(cluster.kv().revoke(session.lease()));
        session.done().await;
        assert!(!mutex.is_held() && !session.is_alive());
        assert!(!holds(mutex.fence()).await);
    });
}

#[test]
fn the_fence_of_an_election_holds_only_while_its_session_leads() {
    run(async |cluster, kv| {
        let holds = async |compare| kv.txn(TxnRequest::when([compare])).await.unwrap().succeeded;
        let session = Session::new(kv.clone(), 60).await.unwrap();
        let mut election = Election::new(&session, "e");
        assert!(!holds(election.fence()).await, "before the campaign");
        election.campaign("first").await.unwrap();
        assert!(holds(election.fence()).await);
        election.resign().await.unwrap();
        assert!(!holds(election.fence()).await, "after resigning");
        election.campaign("again").await.unwrap();
        let mut without_revision = election.leader_key().unwrap().clone();
        without_revision.rev = 0;
        now(cluster.kv().revoke(session.lease()));
        let resumed = Election::resume(&session, without_revision);
        assert!(!holds(resumed.fence()).await, "a deposed leader that was resumed without its revision");
        assert!(!holds(election.fence()).await, "before the leader knows of its loss");
        assert_eq!(election.proclaim("still here").await, Err(Error::NotLeader));
        assert!(!holds(election.fence()).await, "after the leader has learned of its loss");
    });
}

#[test]
fn possibly_expired_lease_cannot_lock() {
    run(async |cluster, kv| {
        // The session's renewals fail for longer than the TTL, but the test keeps the lease alive.
        let session = Session::with_lease(kv.clone(), lease(&cluster)).await.unwrap();
        kv.inject(Fault::LostRenewals);
        session.done().await;
        let mut mutex = Mutex::new(&session, "l");
        let mut election = Election::new(&session, "e");
        assert_eq!(mutex.lock().await, Err(Error::SessionExpired));
        assert_eq!(mutex.try_lock().await, Err(Error::SessionExpired));
        assert_eq!(election.campaign("x").await, Err(Error::SessionExpired));
        assert!(!mutex.is_held() && election.leader_key().is_none());
        cluster.settle().await;
        assert_eq!(keys(&cluster), []);
    });
}

#[test]
fn election_observe_resume_and_resign_work() {
    run(async |cluster, kv| {
        let session = Session::detached(kv.clone(), lease(&cluster));
        let mut election = Election::new(&session, "e");
        assert_eq!(election.leader().await, Err(Error::NoLeader));
        assert_eq!(election.proclaim("x").await, Err(Error::NotLeader));
        let mut observer = election.observe();
        election.campaign("one").await.unwrap();
        assert_eq!(observer.next().await.unwrap().kv.value, "one");
        let mut resumed = Election::resume(&session, election.leader_key().unwrap().clone());
        resumed.proclaim("two").await.unwrap();
        assert_eq!(observer.next().await.unwrap().kv.value, "two");
        assert_eq!(election.leader().await.unwrap().kv.value, "two");
        resumed.resign().await.unwrap();
        assert_eq!(election.proclaim("three").await, Err(Error::NotLeader));
        let mut next = Election::new(&Session::detached(kv, lease(&cluster)), "e");
        next.campaign("four").await.unwrap();
        assert_eq!(observer.next().await.unwrap().kv.value, "four");
    });
}

#[test]
fn unlock_fails_if_the_runtime_drops_its_delete() {
    let has_runtime = Arc::new(StdMutex::new(true));
    let is_running = has_runtime.clone();
    let kv = MemoryKv::new(move |work| is_running.lock().unwrap().then(|| work.now_or_never()));
    let session = Session::new(kv, 60).now_or_never().unwrap().unwrap();
    let mut mutex = Mutex::new(&Session::detached(session.kv().clone(), session.lease()), "l");
    assert_eq!(mutex.lock().now_or_never(), Some(Ok(())));
    *has_runtime.lock().unwrap() = false;
    assert_eq!(mutex.unlock().now_or_never(), Some(Err(Error::Canceled)));
}
