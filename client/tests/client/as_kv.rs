//! The client as a `Kv`: with a time limit, from other threads, and beside many new watches.

use crate::members::{Members, client, soon};
use futures::{FutureExt, StreamExt, future, stream::FuturesUnordered};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest, TxnRequest, WatchCreateRequest};
use oxetcd_client::{
    Error, Etcd,
    concurrency::{ErrorKind, Kv, Mutex, PrefixCache, Session, contract},
};
use std::{
    cell::Cell,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    thread::{self, Thread},
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

#[tokio::test]
async fn etcd_keeps_the_contract_and_classifies_its_errors() {
    let members = Members::start(1).await;
    let etcd = Etcd::from(client(members.endpoints()).await);
    soon(contract::kv(&etcd)).await;
    soon(contract::leases(&etcd)).await;
    let kind = |error| etcd.error_kind(&error);
    let too_many =
        (0..129).fold(TxnRequest::default(), |txn, key| txn.and_then(PutRequest::new(key.to_string(), "")));
    assert_eq!(etcd.txn(&too_many).await.map_err(kind), Err(ErrorKind::Refused));
    assert_eq!(etcd.put("a", vec![0; 3 << 20]).await.map_err(kind), Err(ErrorKind::Refused));
    assert_eq!(etcd.put_with_lease("a", "", 7).await.map_err(kind), Err(ErrorKind::LeaseNotFound));
    etcd.compact(2).await.expect("history");
    assert_eq!(etcd.get_at("a", 1).await.map_err(kind), Err(ErrorKind::Compacted));
    assert_eq!(kind(Error::DeadlineExceeded), ErrorKind::OutcomeUnknown);
    for message in [
        "etcdserver: mvcc: database space exceeded",
        "etcdserver: limit exceeded: user \"batch\" has requests=500 per second",
    ] {
        assert_eq!(kind(tonic::Status::resource_exhausted(message).into()), ErrorKind::OutcomeUnknown);
    }
    let expired = etcd.client().with_deadline(Instant::now());
    assert_eq!(expired.error_kind(&Error::DeadlineExceeded), ErrorKind::Closed);
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_waiter_outlasts_its_clients_timeout() {
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await;
    let timeout = Duration::from_secs(3);
    let mut holder = Mutex::new(&Session::new(client.clone(), 600).await.expect("a lease"), "lock");
    holder.lock().await.expect("it is free");
    let mut waiter =
        Mutex::new(&Session::new(client.with_timeout(timeout), 600).await.expect("a lease"), "lock");
    let mut waiting = pin!(waiter.lock());
    let early = tokio::time::timeout(timeout * 3 / 2, &mut waiting).await;
    assert!(early.is_err(), "{early:?}");
    holder.unlock().await.expect("it is held");
    soon(waiting).await.expect("it is free");
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs `work` to its end on a thread that has no runtime.
async fn on_plain_thread<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let (sender, output) = oneshot::channel();
    thread::spawn(move || {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut work = pin!(work);
        loop {
            match work.poll_unpin(&mut Context::from_waker(&waker)) {
                Poll::Ready(output) => return drop(sender.send(output)),
                Poll::Pending => thread::park(),
            }
        }
    });
    soon(output).await.expect("the thread does not panic")
}

#[tokio::test]
async fn a_thread_without_a_runtime_can_call_watch_and_drop_a_waiter() {
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await.with_timeout(Duration::from_secs(100));
    on_plain_thread(async move {
        let mut holder = Mutex::new(&Session::new(client.clone(), 600).await.expect("a lease"), "lock");
        holder.lock().await.expect("it is free");
        let mut waiter = Mutex::new(&Session::new(client.clone(), 600).await.expect("a lease"), "lock");
        let mut queue = PrefixCache::new(client.clone(), "lock/");
        let mut has_length = async |length| {
            while queue.iter().len() != length {
                queue.next().await.expect("the member is up");
            }
        };
        future::select(pin!(waiter.lock()), pin!(has_length(2))).await;
        has_length(1).await;
        client.sleep(Duration::ZERO).await;
    })
    .await;
}

#[test]
fn a_call_fails_after_the_clients_runtime_has_shut_down() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let client = runtime().block_on(client(vec![oxetcd_testkit::free_address().to_string()]));
    assert_eq!(runtime().block_on(client.range(RangeRequest::key("a"))), Err(Error::Canceled));
}

#[tokio::test]
async fn a_read_is_not_woken_for_each_new_watch() {
    const COUNT: usize = 200;
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await;
    client.ready().await.expect("the member is up");
    let _watches =
        Vec::from_iter((0..COUNT).map(|key| client.watch(WatchCreateRequest::key(key.to_string()))));
    let polls = Cell::new(0);
    let reads = FuturesUnordered::from_iter((0..COUNT).map(|_| async {
        let mut read = pin!(client.range(RangeRequest::key("a")));
        let counted = future::poll_fn(|context| {
            polls.set(polls.get() + 1);
            read.poll_unpin(context)
        });
        counted.await.expect("a read");
    }));
    soon(reads.count()).await;
    assert!(polls.get() < 20 * COUNT, "{} polls", polls.get());
}

#[test]
fn caches_and_followers_can_be_shared() {
    fn assert_shareable<T: Send + Sync>() {}
    assert_shareable::<PrefixCache<Etcd>>();
    assert_shareable::<oxetcd_client::naming::Follower>();
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_waiter_that_gives_up_without_a_leader_leaves_the_queue() {
    let members = Members::start(2).await;
    let client = client(members.endpoints()[..1].to_vec()).await;
    let queued = async || client.range(RangeRequest::prefix("lock/")).await.map(|found| found.count).ok();
    let mut holder = Mutex::new(&Session::new(client.clone(), 600).await.expect("a lease"), "lock");
    holder.lock().await.expect("it is free");
    let session = Session::new(client.require_leader(), 600).await.expect("a lease");
    let mut waiter = Mutex::new(&session, "lock");
    let outage = async {
        soon(async { while queued().await != Some(2) {} }).await;
        // A member ends the streams that require a leader after three election timeouts without one.
        members.pause(1, Duration::from_secs(8)).await;
    };
    let (waited, ()) = tokio::join!(tokio::time::timeout(Duration::from_secs(6), waiter.lock()), outage);
    assert!(!matches!(waited, Ok(Ok(_))) && session.is_alive(), "{waited:?}");
    soon(async { while queued().await != Some(1) {} }).await;
}
