//! Calls that are cancelled at any await while their session stays alive.
//!
//! A holder's key must always exist and be first in the queue, unless it was deleted from outside. Once no
//! session wants the lock, no key may be left, although all leases are alive.

use crate::support::{config, delete, keys, lease, ms, now, run};
use futures::{FutureExt, future};
use oxetcd_api::LeaseId;
use oxetcd_concurrency::{
    Election, Error, Kv, Leases, Mutex, Session,
    simulation::{Cluster, Failure, Fault, Schedule, SimError, SimKv, Simulation},
};
use proptest::{collection::vec, prelude::*};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    rc::Rc,
    task::Poll,
};

const NAME: &str = "lock";
const LOSSES: &[Fault] = &[Fault::LostRequest, Fault::LostResponse, Fault::DelayedWrite];

/// When a call is dropped.
#[derive(Clone, Copy, Debug)]
enum Cancel {
    Never,
    /// Instead of its next poll after so many, when it may already have its response.
    AfterPolls(usize),
    /// After so many milliseconds, when its request may be in flight.
    AfterMs(u64),
}

#[derive(Clone, Copy, Debug)]
enum Call {
    Lock,
    TryLock,
    Campaign(&'static str),
    /// Releases the lock or the leadership.
    Release,
    Proclaim,
}

type Program = Vec<(Call, Cancel)>;

fn program() -> impl Strategy<Value = Program> {
    // Many calls run to completion, or the lock would never be acquired.
    let cancel = prop_oneof![
        3 => Just(Cancel::Never),
        2 => (0usize..6).prop_map(Cancel::AfterPolls),
        2 => (0u64..4).prop_map(Cancel::AfterMs),
        1 => (4u64..60).prop_map(Cancel::AfterMs),
    ];
    let call = prop_oneof![
        4 => Just(Call::Lock),
        1 => Just(Call::TryLock),
        3 => prop::sample::select(&["one", "two"][..]).prop_map(Call::Campaign),
        4 => Just(Call::Release),
        1 => Just(Call::Proclaim),
    ];
    vec((call, cancel), 1..12)
}

/// How a client's calls use its lease.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Sessions {
    /// All calls share one session.
    Shared,
    /// Each call has a detached session of its own, as the calls of the Lock service do.
    Detached,
}

#[derive(Default)]
struct Holders {
    /// The fencing token of each lease whose client believes that it holds the lock.
    tokens: BTreeMap<LeaseId, i64>,
    /// The create revisions of the keys that were deleted from outside.
    deleted: BTreeSet<i64>,
    /// The leases of the clients that have made all their calls.
    finished: BTreeSet<LeaseId>,
}

/// One client: a lease, and calls one after the other.
struct Client {
    cluster: Cluster,
    kv: SimKv,
    lease: LeaseId,
    sessions: Sessions,
    holders: Rc<RefCell<Holders>>,
}

impl Client {
    async fn session(&self) -> Session<SimKv> {
        match self.sessions {
            Sessions::Detached => Session::detached(self.kv.clone(), self.lease),
            Sessions::Shared => Session::with_lease(self.kv.clone(), self.lease).await.unwrap(),
        }
    }

    /// Returns the output of `call`, unless it is cancelled first.
    async fn until<T>(&self, cancel: Cancel, call: impl Future<Output = T>) -> Option<T> {
        let mut call = pin!(call);
        let mut timer =
            if let Cancel::AfterMs(limit) = cancel { Some(self.kv.sleep(ms(limit))) } else { None };
        let mut polls = 0;
        future::poll_fn(|context| {
            let is_late = timer.as_mut().is_some_and(|timer| timer.poll_unpin(context).is_ready());
            if is_late || matches!(cancel, Cancel::AfterPolls(limit) if polls == limit) {
                return Poll::Ready(None);
            }
            polls += 1;
            call.as_mut().poll(context).map(Some)
        })
        .await
    }

    fn holds(&self, token: i64) {
        self.holders.borrow_mut().tokens.insert(self.lease, token);
    }

    fn releases(&self) {
        self.holders.borrow_mut().tokens.remove(&self.lease);
    }

    /// Runs the calls, and releases the lock. Returns the session, which stays alive and must not block
    /// others.
    async fn run(self, program: Program) -> Session<SimKv> {
        let mut session = self.session().await;
        let mut mutex = Mutex::new(&session, NAME);
        let mut election = Election::new(&session, NAME);
        for (call, cancel) in program {
            if self.sessions == Sessions::Detached {
                session = self.session().await;
            }
            match call {
                Call::Lock => {
                    let mut next = Mutex::new(&session, NAME);
                    if let Some(Ok(())) = self.until(cancel, next.lock()).await {
                        self.holds(next.revision().unwrap());
                        mutex = next;
                    }
                }
                Call::TryLock => {
                    let tried = self.until(cancel, mutex.try_lock()).await;
                    assert_ne!(tried, Some(Err(Error::SessionExpired)));
                    if tried == Some(Ok(())) {
                        self.holds(mutex.revision().unwrap());
                    }
                }
                Call::Campaign(value) => {
                    if let Some(Ok(())) = self.until(cancel, election.campaign(value)).await {
                        let leader = election.leader_key().unwrap();
                        self.holds(leader.rev);
                        if !self.holders.borrow().deleted.contains(&leader.rev) {
                            assert_eq!(
                                self.cluster.get(&leader.key).unwrap().value,
                                value,
                                "another call's value"
                            );
                        }
                    }
                }
                Call::Release => {
                    self.releases();
                    self.until(cancel, mutex.unlock()).await;
                    self.until(cancel, election.resign()).await;
                }
                Call::Proclaim => drop(self.until(cancel, election.proclaim("three")).await),
            }
            self.kv.sleep(ms(0)).await;
        }
        self.releases();
        while mutex.unlock().await == Err(Error::Store(SimError::Unavailable)) {}
        while election.resign().await.is_err() {}
        self.holders.borrow_mut().finished.insert(self.lease);
        session
    }
}

/// Deletions from outside: the milliseconds before each, and its key, which is mostly the holder's.
fn deletions() -> impl Strategy<Value = Vec<(u64, usize)>> {
    vec((prop_oneof![0u64..4, 0u64..40], prop_oneof![Just(0), 0usize..3]), 1..12)
}

/// Runs a client for each program, under one schedule.
fn simulate(
    sessions: Sessions,
    programs: Vec<Program>,
    faults: &[Fault],
    deletions: &[(u64, usize)],
    schedule: &Schedule,
) -> Result<(), Failure> {
    let test = async |cluster: Cluster| {
        let holders = Rc::new(RefCell::new(Holders::default()));
        let leases = Vec::from_iter(programs.iter().map(|_| lease(&cluster)));
        let _clients = Vec::from_iter(programs.into_iter().zip(&leases).map(|(program, &lease)| {
            let client =
                |kv| Client { cluster: cluster.clone(), kv, lease, sessions, holders: holders.clone() };
            cluster.spawn(format!("client {lease}"), |kv| client(kv).run(program))
        }));
        let store = cluster.clone();
        let observed = holders.clone();
        cluster.invariant(move || {
            let Holders { tokens, deleted, .. } = &*observed.borrow();
            for token in tokens.values().filter(|token| !deleted.contains(token)) {
                let first = keys(&store).first().map(|kv| kv.create_revision);
                assert_eq!(first, Some(*token), "a holder's key is gone, or is not the first");
            }
        });
        for (wait_ms, choice) in deletions {
            cluster.sleep(ms(*wait_ms)).await;
            holders.borrow_mut().deleted.extend(delete(&cluster, *choice));
        }
        cluster.sleep(ms(60_000)).await;
        cluster.settle().await;
        // Two independent cancelled calls may each leave the key to the other, which blocks waiters. The
        // lease's owner can always remove the key, by locking and unlocking.
        for _ in 0..leases.len() {
            if sessions == Sessions::Shared || keys(&cluster).is_empty() {
                break;
            }
            for &lease in &holders.borrow().finished {
                let _running = cluster.spawn(format!("owner {lease}"), async move |kv| {
                    let mut mutex = Mutex::new(&Session::detached(kv, lease), NAME);
                    mutex.lock().await.unwrap();
                    mutex.unlock().await.unwrap();
                });
            }
            cluster.settle().await;
        }
        assert_eq!(holders.borrow().finished.len(), leases.len(), "a client waits forever");
        assert_eq!(keys(&cluster), [], "a key is left although nobody wants it");
    };
    Simulation::new().only(faults.iter().copied()).run(schedule, test).map(drop)
}

/// One handle cancels a call, a second handle of the same lease locks, and the first cancels another call.
#[test]
fn cancelled_call_keeps_key_claimed_by_another_call() {
    let cancels = [Cancel::AfterMs(0), Cancel::AfterMs(1), Cancel::AfterMs(2), Cancel::AfterPolls(1)];
    for (first, second) in cancels.into_iter().flat_map(|first| cancels.map(|second| (first, second))) {
        for seed in 0..30 {
            let program = vec![
                (Call::Campaign("one"), first),
                (Call::Lock, Cancel::Never),
                (Call::Campaign("one"), second),
                (Call::Proclaim, Cancel::Never),
            ];
            simulate(Sessions::Detached, vec![program], &[], &[], &Schedule::from_seed(seed)).unwrap();
        }
    }
}

/// etcd's claim of an existing key only reads: its caller holds the lock as soon as the key is first.
#[test]
fn repeated_withdrawal_spares_a_holder_that_did_not_write() {
    for is_handed_over in [false, true] {
        run(async move |cluster, kv| {
            let leases = [(); 3].map(|()| lease(&cluster));
            let mut calls = Vec::new();
            for lease in leases {
                let mut mutex = Mutex::new(&Session::detached(kv.clone(), lease), "a/lock");
                let (task, call) = async move { mutex.lock().await.unwrap() }.remote_handle();
                kv.spawn(task.boxed());
                calls.push(call);
                cluster.settle().await;
            }
            kv.inject(Fault::LostRequest);
            drop(calls.remove(1));
            if is_handed_over {
                now(cluster.kv().revoke(leases[0]));
            }
            cluster.settle().await;
            assert_eq!(keys(&cluster).iter().any(|kv| kv.lease == leases[1]), is_handed_over);
            assert!(calls.remove(1).now_or_never().is_none(), "two holders");
        });
    }
}

proptest! {
    #![proptest_config(config(200))]

    #[test]
    fn session_survives_dropped_calls(programs in vec(program(), 1..4), schedule: Schedule) {
        simulate(Sessions::Shared, programs, &[], &[], &schedule)?;
    }

    #[test]
    fn session_survives_lost_responses(programs in vec(program(), 1..4), schedule: Schedule) {
        simulate(Sessions::Shared, programs, LOSSES, &[], &schedule)?;
    }

    /// The calls of the Lock service may share a lease and know nothing of each other, perhaps at different
    /// members.
    #[test]
    fn independent_calls_can_share_a_lease(programs in vec(program(), 1..4), schedule: Schedule) {
        simulate(Sessions::Detached, programs, LOSSES, &[], &schedule)?;
    }

    #[test]
    fn session_survives_deleted_keys(programs in vec(program(), 2..4), deletions in deletions(), schedule: Schedule) {
        simulate(Sessions::Shared, programs, &[], &deletions, &schedule)?;
    }

    #[test]
    fn calls_survive_deleted_keys_and_lost_responses(
        sessions in prop_oneof![4 => Just(Sessions::Shared), 1 => Just(Sessions::Detached)],
        programs in vec(program(), 1..4),
        deletions in deletions(),
        schedule: Schedule,
    ) {
        simulate(sessions, programs, LOSSES, &deletions, &schedule)?;
    }
}
