//! The store in memory, behind a network that delays and loses.
//!
//! A transaction may arrive long after its sender was dropped, or was told that the response is lost.

use crate::scheduler::Left;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, channel::oneshot, future::BoxFuture, stream::BoxStream};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
        WatchCreateRequest, WatchResponse,
    },
    mvccpb::KeyValue,
};
use oxetcd_concurrency::{Kv, Leases, MemoryError, MemoryKv, Renewal};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
    task::Poll,
    time::{Duration, Instant},
};

pub(crate) type Keys = BTreeMap<Bytes, KeyValue>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    NoLease,
    /// The response was lost, so the transaction's outcome is unknown.
    AnswerLost,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Failure::NoLease => "requested lease not found",
            Failure::AnswerLost => "the connection broke",
        })
    }
}

impl std::error::Error for Failure {}

/// What becomes of a transaction's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The sender hears that the connection broke, then the transaction is done.
    LostBefore,
    /// The transaction is done, then the sender hears that the connection broke.
    LostAfter,
    /// The connection breaks, and nothing is done.
    NeverSent,
}

#[derive(Clone)]
pub(crate) struct Memory {
    state: Arc<Mutex<State>>,
    store: MemoryKv,
}

struct State {
    /// For how long a renewal is good.
    valid: Duration,
    /// Faults planned for the next transactions.
    fates: Vec<Fate>,
    /// How many of the next reads fail.
    failing_reads: usize,
    /// The create revisions of the keys that were deleted from outside.
    deleted: Vec<i64>,
}

/// Lets another task go first.
pub(crate) async fn pause() {
    let mut paused = false;
    futures::future::poll_fn(|_| {
        if std::mem::replace(&mut paused, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

fn now<T>(call: impl Future<Output = T>) -> T {
    call.now_or_never().expect("the store answers at once")
}

impl Memory {
    pub(crate) fn new(left: &Left) -> Self {
        let valid = Duration::from_secs(3600);
        let state = State { valid, fates: Vec::new(), failing_reads: 0, deleted: Vec::new() };
        let left = left.clone();
        let store = MemoryKv::new(move |work| left.lock().unwrap().push(work));
        Memory { state: Arc::new(Mutex::new(state)), store }
    }

    fn apply(&self, request: &TxnRequest) -> Result<TxnResponse, Failure> {
        now(self.store.txn(request.clone())).map_err(|error| {
            assert_eq!(error, MemoryError::LeaseNotFound);
            Failure::NoLease
        })
    }

    /// A lease granted outside any session.
    pub(crate) fn lease(&self) -> LeaseId {
        now(self.store.grant(60)).unwrap()
    }

    /// Makes later renewals valid for zero time, as if their responses came too late.
    pub(crate) fn lapse(&self) {
        self.state.lock().unwrap().valid = Duration::ZERO;
    }

    /// Ends a lease, and the keys attached to it.
    pub(crate) fn expire(&self, lease: LeaseId) {
        if self.lives(lease) {
            now(self.store.revoke(lease)).unwrap();
        }
    }

    pub(crate) fn lives(&self, lease: LeaseId) -> bool {
        now(self.store.keep_alive(lease).next()).is_some()
    }

    /// Plans a fault for the next transaction.
    pub(crate) fn doom(&self, fate: Fate) {
        self.state.lock().unwrap().fates.push(fate);
    }

    /// Makes the next `count` reads fail.
    pub(crate) fn fail_reads(&self, count: usize) {
        self.state.lock().unwrap().failing_reads = count;
    }

    /// From now on every answer arrives.
    pub(crate) fn mend(&self) {
        self.state.lock().unwrap().fates.clear();
    }

    /// Brings a transaction to the store, and the answer back.
    async fn travel(&self, request: &TxnRequest, sender: oneshot::Sender<Result<TxnResponse, Failure>>) {
        pause().await;
        let fate = self.state.lock().unwrap().fates.pop();
        let lost = Err(Failure::AnswerLost);
        // The caller may be gone.
        let _ = match fate {
            None => {
                let answer = self.apply(request);
                pause().await;
                sender.send(answer)
            }
            Some(Fate::NeverSent) => sender.send(lost),
            Some(Fate::LostAfter) => {
                let _ = self.apply(request);
                pause().await;
                sender.send(lost)
            }
            Some(Fate::LostBefore) => {
                let told = sender.send(lost);
                for _ in 0..8 {
                    pause().await;
                }
                let _ = self.apply(request);
                told
            }
        };
    }

    /// A write from outside.
    pub(crate) fn set(&self, key: &'static str, value: u64) {
        self.apply(&TxnRequest::default().and_then(PutRequest::new(key, value.to_string()))).unwrap();
    }

    /// Deletes a key from outside, if there is one. `choice` counts from the oldest.
    pub(crate) fn delete(&self, choice: usize) {
        let mut keys = Vec::from_iter(self.keys().into_values());
        keys.sort_by_key(|kv| kv.create_revision);
        let Some(kv) = keys.get(choice % keys.len().max(1)) else { return };
        self.apply(&TxnRequest::default().and_then(DeleteRangeRequest::key(kv.key.clone()))).unwrap();
        self.state.lock().unwrap().deleted.push(kv.create_revision);
    }

    /// Whether [`Memory::delete`] has deleted the key that was created at this revision.
    pub(crate) fn was_deleted(&self, created: i64) -> bool {
        self.state.lock().unwrap().deleted.contains(&created)
    }

    /// The keys as they are.
    pub(crate) fn keys(&self) -> Keys {
        self.keys_at(0)
    }

    fn keys_at(&self, revision: i64) -> Keys {
        let all = now(self.store.range(RangeRequest { revision, ..RangeRequest::prefix("") })).unwrap();
        all.kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect()
    }

    /// The keys as of each revision.
    pub(crate) fn revisions(&self) -> Vec<Keys> {
        let last = self.apply(&TxnRequest::default()).unwrap().header.unwrap().revision;
        (0..=last).map(|revision| self.keys_at(revision.max(1))).collect()
    }
}

impl Kv for Memory {
    type Error = Failure;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, Failure>> {
        let this = self.clone();
        async move {
            pause().await;
            if let failing @ 1.. = &mut this.state.lock().unwrap().failing_reads {
                *failing -= 1;
                return Err(Failure::AnswerLost);
            }
            let answer = this.store.range(request).await.unwrap();
            pause().await;
            Ok(answer)
        }
        .boxed()
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, Failure>> {
        let this = self.clone();
        async move {
            let (sender, answer) = oneshot::channel();
            let kv = this.clone();
            this.spawn(async move { kv.travel(&request, sender).await }.boxed());
            answer.await.expect("whoever is in flight arrives")
        }
        .boxed()
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, Failure>> {
        self.store.watch(request).map(|answer| Ok(answer.unwrap())).boxed()
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.store.spawn(work);
    }
}

impl Leases for Memory {
    fn grant(&self, _: i64) -> BoxFuture<'static, Result<LeaseId, Failure>> {
        let this = self.clone();
        async move { Ok(this.lease()) }.boxed()
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        let state = self.state.clone();
        let renewal = move |_| Renewal { valid_until: Instant::now() + state.lock().unwrap().valid };
        self.store.keep_alive(lease).map(renewal).boxed()
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), Failure>> {
        self.expire(lease);
        async { Ok(()) }.boxed()
    }
}
