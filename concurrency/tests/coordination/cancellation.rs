//! Calls cancelled at any await while their session lives on. Their leftover keys are never trusted, and
//! later calls are unaffected.
//!
//! A checker tracks the holders. A holder's key must exist and be first in the queue, unless it was deleted from outside.
//! Once no session wants a lock, no key may be left, although all leases are alive.

use crate::{
    memory::{Failure, Fate, Memory, pause},
    scheduler::Scheduler,
};
use futures::FutureExt;
use oxetcd_concurrency::{Election, Error, Mutex, Session};
use proptest::prelude::*;
use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, Mutex as StdMutex},
    task::Poll,
};

const LINE: &str = "line";
/// Enough polls for every task that can finish to do so.
const TURNS: usize = 5_000;

/// Each holder's key and fence, by lease.
type Holders = Arc<StdMutex<BTreeMap<i64, (String, i64)>>>;

/// One call, and after how many polls it is dropped.
#[derive(Clone, Copy, Debug)]
enum Call {
    Lock(usize),
    Try(usize),
    Campaign(usize, bool),
    /// Releases the lock or the leadership.
    Release(usize),
    Proclaim(usize),
}

fn calls() -> impl Strategy<Value = Vec<Call>> {
    // Most waits run to completion: otherwise the lock would never be acquired.
    let polls = || prop_oneof![3 => 0usize..14, 2 => 14usize..60, 3 => Just(usize::MAX)];
    let call = prop_oneof![
        4 => polls().prop_map(Call::Lock),
        1 => polls().prop_map(Call::Try),
        3 => (polls(), any::<bool>()).prop_map(|(polls, words)| Call::Campaign(polls, words)),
        4 => polls().prop_map(Call::Release),
        1 => polls().prop_map(Call::Proclaim),
    ];
    prop::collection::vec(call, 1..12)
}

/// Drops a future that is not ready after so many polls.
async fn at_most<T>(polls: usize, future: impl Future<Output = T>) -> Option<T> {
    let (mut future, mut left) = (pin!(future), polls);
    futures::future::poll_fn(move |context| {
        if left == 0 {
            return Poll::Ready(None);
        }
        left -= 1;
        future.as_mut().poll(context).map(Some)
    })
    .await
}

/// One client: a lease, and calls one after the other.
struct Client {
    memory: Memory,
    lease: i64,
    /// Whether each call comes with a session of its own, as those to the lock service do.
    detached: bool,
    holders: Holders,
}

impl Client {
    async fn session(&self) -> Session<Memory> {
        match self.detached {
            true => Session::detached(self.memory.clone(), self.lease),
            false => Session::with_lease(self.memory.clone(), self.lease).await.expect("it lives"),
        }
    }

    fn holds(&self, key: &[u8], fence: i64) {
        let key = String::from_utf8(key.to_vec()).expect("text");
        self.holders.lock().unwrap().insert(self.lease, (key, fence));
    }

    fn lets_go(&self) {
        self.holders.lock().unwrap().remove(&self.lease);
    }

    async fn run(self, calls: Vec<Call>) {
        let mut session = self.session().await;
        let mut mutex = Mutex::new(&session, LINE);
        let mut election = Election::new(&session, LINE);
        for call in calls {
            if self.detached {
                session = self.session().await;
            }
            match call {
                Call::Lock(polls) => {
                    let mut next = Mutex::new(&session, LINE);
                    if let Some(Ok(())) = at_most(polls, next.lock()).await {
                        self.holds(next.key().unwrap(), next.revision().unwrap());
                        mutex = next;
                    }
                }
                Call::Try(polls) => {
                    let tried = at_most(polls, mutex.try_lock()).await;
                    assert_ne!(tried, Some(Err(Error::SessionExpired)));
                    if tried == Some(Ok(())) {
                        self.holds(mutex.key().unwrap(), mutex.revision().unwrap());
                    }
                }
                Call::Campaign(polls, words) => {
                    let words = if words { "one" } else { "two" };
                    if let Some(Ok(())) = at_most(polls, election.campaign(words)).await {
                        let leader = election.leader_key().unwrap();
                        self.holds(&leader.key, leader.rev);
                        if !self.memory.was_deleted(leader.rev) {
                            let said = self.memory.keys()[&leader.key].value.clone();
                            assert_eq!(said, words, "somebody else's words");
                        }
                    }
                }
                Call::Release(polls) => {
                    self.lets_go();
                    let _ = at_most(polls, mutex.unlock()).await;
                    let _ = at_most(polls, election.resign()).await;
                }
                Call::Proclaim(polls) => {
                    let _ = at_most(polls, election.proclaim("three")).await;
                }
            }
            pause().await;
        }
        self.finish(mutex, election).await;
    }

    /// Unlocks and resigns, retrying after lost responses.
    async fn finish(self, mut mutex: Mutex<Memory>, mut election: Election<Memory>) {
        self.lets_go();
        while mutex.unlock().await == Err(Error::Store(Failure::AnswerLost)) {}
        while election.resign().await.is_err() {}
        // The session lives on, and must not block other sessions.
        let session = mutex.session().clone();
        session.done().await;
    }
}

/// Locks and unlocks with `lease`, which removes its leftover key.
async fn clear(memory: Memory, lease: i64) {
    let mut mutex = Mutex::new(&Session::detached(memory, lease), LINE);
    mutex.lock().await.expect("no answer is lost any more");
    mutex.unlock().await.expect("no answer is lost any more");
}

fn fates() -> impl Strategy<Value = Vec<(usize, Fate)>> {
    let fate = prop_oneof![Just(Fate::LostBefore), Just(Fate::LostAfter), Just(Fate::NeverSent)];
    prop::collection::vec((0usize..1500, fate), 0..6)
}

/// The steps at which a key is deleted from outside, and which. Mostly it is the holder's.
fn deletions() -> impl Strategy<Value = Vec<(usize, usize)>> {
    prop::collection::vec((0usize..200, prop_oneof![Just(0), 0usize..3]), 1..12)
}

/// Runs clients under one interleaving.
fn try_out(
    detached: bool,
    calls: Vec<Vec<Call>>,
    choices: &[usize],
    fates: &[(usize, Fate)],
    deletions: &[(usize, usize)],
) -> Result<(), TestCaseError> {
    let mut scheduler = Scheduler::default();
    let memory = Memory::new(&scheduler.left);
    let (holders, mut leases) = (Holders::default(), Vec::new());
    for calls in calls {
        let (memory, lease) = (memory.clone(), memory.lease());
        leases.push(lease);
        let client = Client { memory, lease, detached, holders: holders.clone() };
        scheduler.add(client.run(calls).boxed());
    }
    let check = || {
        let mut holders = holders.lock().unwrap();
        holders.retain(|_, (_, fence)| !memory.was_deleted(*fence));
        if holders.is_empty() {
            return Ok(());
        }
        let keys = memory.keys();
        prop_assert!(holders.len() <= 1, "two holders: {:?}", holders);
        for (key, fence) in holders.values() {
            let there = keys.get(key.as_bytes()).map(|kv| kv.create_revision);
            prop_assert_eq!(there, Some(*fence), "{} vanished while it was held: {:?}", key, keys);
            let first = keys.values().map(|kv| kv.create_revision).min();
            prop_assert_eq!(first, Some(*fence), "{} is not the first: {:?}", key, keys);
        }
        Ok(())
    };
    for (step, choice) in choices.iter().enumerate() {
        for (_, fate) in fates.iter().filter(|(at, _)| *at == step) {
            memory.doom(*fate);
        }
        for (_, key) in deletions.iter().filter(|(at, _)| *at == step) {
            memory.delete(*key);
        }
        scheduler.step(*choice);
        check()?;
    }
    // Round-robin from here on, so that every task finishes.
    for turn in 0..TURNS {
        scheduler.step(turn);
        check()?;
    }
    // Two independent cancelled calls may each leave the key to the other, which blocks waiters. The lease's
    // owner can always remove the key.
    for _ in 0..leases.len() {
        if !detached || memory.keys().is_empty() {
            break;
        }
        memory.mend();
        for lease in &leases {
            scheduler.add(clear(memory.clone(), *lease).boxed());
        }
        (0..TURNS).for_each(|turn| scheduler.step(turn));
    }
    prop_assert!(memory.keys().is_empty(), "left behind though nobody wants it: {:?}", memory.keys());
    Ok(())
}

fn choices() -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(0usize..1000, 0..1500)
}

/// Quick, unless `PROPTEST_CASES` says how many interleavings to try.
fn config() -> ProptestConfig {
    match std::env::var_os("PROPTEST_CASES") {
        Some(_) => ProptestConfig::default(),
        None => ProptestConfig::with_cases(100),
    }
}

/// One handle cancels a call, a second handle of the same lease locks, and the first cancels another call.
#[test]
fn cancelled_call_keeps_key_claimed_by_another_call() {
    for (first, second, order) in (1..8).flat_map(|first| {
        (1..8).flat_map(move |second| (0..12usize).map(move |order| (first, second, order)))
    }) {
        let calls = vec![
            Call::Campaign(first, true),
            Call::Lock(usize::MAX),
            Call::Campaign(second, true),
            Call::Proclaim(usize::MAX),
        ];
        let choices: Vec<usize> = (0..200).map(|step| step * step * order / 7).collect();
        let tried = try_out(true, vec![calls], &choices, &[], &[]);
        assert!(tried.is_ok(), "given up after {first} and {second} polls, order {order}: {tried:?}");
    }
}

/// etcd's claim of an existing key only reads: its caller holds the lock as soon as the key is first.
#[test]
fn repeated_withdrawal_spares_a_holder_that_did_not_write() {
    for is_handed_over in [false, true] {
        let mut scheduler = Scheduler::default();
        let memory = Memory::new(&scheduler.left);
        let leases = [(); 3].map(|()| memory.lease());
        let calls = leases.map(|lease| {
            let mut mutex = Mutex::new(&Session::detached(memory.clone(), lease), "a/line");
            let call = scheduler.add(async move { mutex.lock().await.unwrap() }.boxed());
            (0..TURNS).for_each(|turn| scheduler.step(turn));
            call
        });
        memory.doom(Fate::NeverSent);
        scheduler.kill(calls[1]);
        if is_handed_over {
            memory.expire(leases[0]);
        }
        (0..TURNS).for_each(|turn| scheduler.step(turn));
        assert_eq!(memory.keys().values().any(|kv| kv.lease == leases[1]), is_handed_over);
        assert!(scheduler.is_running(calls[2]), "two holders");
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn session_survives_dropped_calls(
        calls in prop::collection::vec(calls(), 1..4), choices in choices()
    ) {
        try_out(false, calls, &choices, &[], &[])?;
    }

    #[test]
    fn session_survives_lost_responses(
        calls in prop::collection::vec(calls(), 1..4), choices in choices(), fates in fates()
    ) {
        try_out(false, calls, &choices, &fates, &[])?;
    }

    /// As the lock service sees it: calls of one lease that know nothing of each other, perhaps at different members.
    #[test]
    fn independent_calls_can_share_a_lease(
        calls in prop::collection::vec(calls(), 1..4), choices in choices(), fates in fates()
    ) {
        try_out(true, calls, &choices, &fates, &[])?;
    }

    #[test]
    fn session_survives_deleted_keys(
        calls in prop::collection::vec(calls(), 2..4), choices in choices(), deletions in deletions()
    ) {
        try_out(false, calls, &choices, &[], &deletions)?;
    }

    #[test]
    fn calls_survive_deleted_keys_and_lost_responses(
        detached in prop::bool::weighted(0.2), calls in prop::collection::vec(calls(), 1..4), choices in choices(),
        fates in fates(), deletions in deletions()
    ) {
        // Few transactions are left after the last deletion.
        let fates = Vec::from_iter(fates.into_iter().map(|(step, fate)| (step % 200, fate)));
        try_out(detached, calls, &choices, &fates, &deletions)?;
    }
}
