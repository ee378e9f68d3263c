//! Every interleaving of calls that share a lease and know nothing of each other, as those of the Lock
//! service do.
//!
//! Another lease holds the lock at first. An event is its release, a request that reaches the store, or a
//! call that is dropped. Only the reads that look for predecessors are served at once: delaying one just
//! delays the call's next request.
//!
//! The design's proof cites these tests for being exhaustive, which the simulation's random search is not.

use futures::{
    FutureExt,
    channel::oneshot,
    executor::LocalPool,
    future::{BoxFuture, abortable},
    stream::BoxStream,
    task::SpawnExt,
};
use oxetcd_api::etcdserverpb::{
    PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse,
};
use oxetcd_concurrency::{Election, Kv, Leases, MemoryError, MemoryKv, Mutex, Session};
use proptest::prelude::*;
use std::sync::{Arc, Mutex as StdMutex, mpsc};

type Event = Box<dyn FnOnce() + Send>;
type Response<T> = BoxFuture<'static, Result<T, MemoryError>>;

/// A store whose requests wait until the test picks them.
#[derive(Clone)]
struct SteppedKv {
    store: MemoryKv,
    events: Arc<StdMutex<Vec<Event>>>,
    /// Reports version 1 for every key, so that no hand-over writes.
    hides_claims: bool,
}

fn now<T>(response: Response<T>) -> T {
    response.now_or_never().expect("the store responds at once").expect("the leases live")
}

impl SteppedKv {
    /// Offers `request` as an event. It stays on offer when its caller is dropped.
    fn later<T: Send + 'static>(
        &self,
        request: impl FnOnce(MemoryKv) -> Response<T> + Send + 'static,
    ) -> Response<T> {
        let (sender, response) = oneshot::channel();
        let store = self.store.clone();
        self.events.lock().unwrap().push(Box::new(move || drop(sender.send(now(request(store))))));
        response.map(|response| Ok(response.expect("every event happens"))).boxed()
    }
}

impl Kv for SteppedKv {
    type Error = MemoryError;

    fn range(&self, request: RangeRequest) -> Response<RangeResponse> {
        if !request.range_end.is_empty() {
            return self.store.range(request);
        }
        let found = self.later(|store| store.range(request));
        let hides_claims = self.hides_claims;
        async move {
            let mut found = found.await?;
            for kv in found.kvs.iter_mut().filter(|_| hides_claims) {
                kv.version = 1;
            }
            Ok(found)
        }
        .boxed()
    }

    fn txn(&self, request: TxnRequest) -> Response<TxnResponse> {
        self.later(|store| store.txn(request))
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, MemoryError>> {
        self.store.watch(request)
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.store.spawn(work);
    }
}

#[derive(Clone, Copy, Debug)]
enum Call {
    Lock,
    Try,
    Campaign(&'static str),
}

impl Call {
    /// The fencing token, if the call succeeds.
    async fn run(self, session: Session<SteppedKv>) -> Option<i64> {
        let mut mutex = Mutex::new(&session, "lock");
        let mut election = Election::new(&session, "lock");
        match self {
            Call::Lock => mutex.lock().await.ok()?,
            Call::Try => mutex.try_lock().await.ok()?,
            Call::Campaign(value) => election.campaign(value).await.ok()?,
        }
        mutex.revision().or(election.leader_key().map(|leader| leader.rev))
    }
}

/// Runs one interleaving, in which `pick` chooses among so many events. All calls but the first can be
/// dropped. Returns the store's last revision; `None` as soon as a holder's key is not the first of the
/// queue.
fn interleave(calls: &[Call], hides_claims: bool, mut pick: impl FnMut(usize) -> usize) -> Option<i64> {
    let (spawn, spawned) = mpsc::channel();
    let store = MemoryKv::new(move |work| drop(spawn.send(work)));
    let kv = SteppedKv { store: store.clone(), events: Arc::default(), hides_claims };
    let before = now(store.grant(60));
    let shared = now(store.grant(60));
    now(store.txn(TxnRequest::default().and_then(PutRequest::new("lock/before", "").with_lease(before))));
    drop(kv.later(move |store| store.revoke(before)));
    let fences = Arc::new(StdMutex::new(Vec::<i64>::new()));
    for (number, call) in calls.iter().enumerate() {
        let (call, handle) = abortable(call.run(Session::detached(kv.clone(), shared)));
        let fences = fences.clone();
        kv.spawn(call.map(move |fence| fences.lock().unwrap().extend(fence.ok().flatten())).boxed());
        if number > 0 {
            kv.events.lock().unwrap().push(Box::new(move || handle.abort()));
        }
    }
    let mut pool = LocalPool::new();
    loop {
        pool.run_until_stalled();
        if let Ok(work) = spawned.try_recv() {
            pool.spawner().spawn(work).unwrap();
            continue;
        }
        let queue = now(store.range(RangeRequest::prefix("lock/")));
        let first = queue.kvs.iter().map(|kv| kv.create_revision).min();
        if fences.lock().unwrap().iter().any(|fence| Some(*fence) != first) {
            return None;
        }
        let mut events = kv.events.lock().unwrap();
        match events.len() {
            0 => return queue.header.map(|header| header.revision),
            count => events.remove(pick(count))(),
        }
    }
}

/// The outcomes of all interleavings, depth first.
fn explore(calls: &[Call], hides_claims: bool) -> Vec<Option<i64>> {
    // Each choice counts down to 0.
    let mut choices = Vec::new();
    let mut outcomes = Vec::new();
    loop {
        let mut depth = 0;
        outcomes.push(interleave(calls, hides_claims, |count| {
            if depth == choices.len() {
                choices.push(count - 1);
            }
            depth += 1;
            choices[depth - 1]
        }));
        let Some(last) = choices.iter().rposition(|choice| *choice > 0) else { return outcomes };
        choices.truncate(last + 1);
        choices[last] -= 1;
    }
}

#[test]
fn no_call_withdraws_a_key_that_another_holds() {
    for calls in
        [[Call::Lock, Call::Lock], [Call::Lock, Call::Try], [Call::Campaign("a"), Call::Campaign("b")]]
    {
        let outcomes = explore(&calls, false);
        println!("{} interleavings of {calls:?}", outcomes.len());
        assert!(!outcomes.contains(&None), "{calls:?}");
    }
}

#[test]
fn a_hand_over_must_write_a_key_that_was_claimed_twice() {
    assert!(explore(&[Call::Lock, Call::Lock], true).contains(&None));
}

#[test]
fn a_hand_over_to_a_single_claim_writes_nothing() {
    for call in [Call::Lock, Call::Campaign("a")] {
        // The empty store has revision 1; two keys are put, and one is deleted.
        assert_eq!(explore(&[call], false), [Some(4); 2]);
    }
}

proptest! {
    /// More calls have too many interleavings to try them all.
    #[test]
    fn many_calls_keep_a_held_key(
        calls in prop::collection::vec(prop::sample::select(&[Call::Lock, Call::Try, Call::Campaign("a")][..]), 3..6),
        mut choices in prop::collection::vec(0usize..840, 40),
    ) {
        prop_assert!(interleave(&calls, false, |count| choices.pop().unwrap_or(0) % count).is_some());
    }
}
