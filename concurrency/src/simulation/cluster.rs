//! The test's view of a run: it starts clients, and inspects the store.

use super::{
    host::Host,
    kv::{SimError, SimKv},
    world::{Client, ClientId, TEST, World},
};
use crate::Kv;
use bytes::Bytes;
use futures::{FutureExt, channel::oneshot, future::LocalBoxFuture};
use oxetcd_api::mvccpb::KeyValue;
use std::{
    cell::RefCell,
    fmt,
    pin::Pin,
    rc::Rc,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
    time::Duration,
};

/// The simulated cluster of one run. It begins empty, at revision 1. Clones refer to the same cluster.
///
/// The run ends when the test returns. Clients that are still running then are dropped.
#[derive(Clone, Debug)]
pub struct Cluster {
    kv: SimKv,
    pub(super) local: Rc<RefCell<Local>>,
}

/// The parts of a run that need not be `Send`.
#[derive(Default)]
pub(super) struct Local {
    /// Clients that the executor has yet to adopt.
    pub(super) spawned: Vec<(ClientId, LocalBoxFuture<'static, ()>)>,
    /// The runtimes of those clients.
    pub(super) hosts: Vec<(ClientId, Host)>,
    pub(super) invariants: Vec<Rc<dyn Fn()>>,
}

impl fmt::Debug for Local {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Local").finish_non_exhaustive()
    }
}

impl Cluster {
    pub(super) fn new(world: World) -> Self {
        let world = Arc::new(Mutex::new(world));
        Cluster { kv: SimKv { world, client: TEST }, local: Rc::default() }
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.kv.world()
    }

    /// Starts a client, which stands for one process of your program. `name` identifies it in the trace.
    ///
    /// The client runs when the test awaits something. Its future need not be `Send`, so it can share an `Rc`
    /// with the test. It has a tokio runtime of its own, whose clock is virtual. The tasks that the client
    /// spawns keep running after `client` has returned, and end when it crashes.
    pub fn spawn<F>(
        &self,
        name: impl Into<String>,
        client: impl FnOnce(SimKv) -> F,
    ) -> ClientHandle<F::Output>
    where
        F: Future + 'static,
    {
        let id = {
            let mut world = self.world();
            world.clients.push(Client { name: name.into(), ..Client::default() });
            world.clients.len() - 1
        };
        let kv = SimKv { client: id, ..self.kv.clone() };
        let (sender, output) = oneshot::channel();
        let handle = ClientHandle { kv: kv.clone(), output };
        let host = Host::new(kv.clone());
        let future = {
            let _context = host.handle.enter();
            client(kv.clone())
        };
        let task = future.map(move |output| {
            let has_crashed = kv.world().clients[id].has_crashed;
            if !has_crashed {
                kv.world().clients[id].has_returned = true;
                _ = sender.send(output);
            }
        });
        let mut local = self.local.borrow_mut();
        local.hosts.push((id, host));
        local.spawned.push((id, task.boxed_local()));
        handle
    }

    /// Returns a connection without delays and faults, for the test's own requests. Its ranges, transactions,
    /// grants and revocations complete in their first poll.
    pub fn kv(&self) -> SimKv {
        self.kv.clone()
    }

    /// Returns a key as the store holds it now. The trace does not show this read.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        let key = Bytes::copy_from_slice(key.as_ref());
        self.world().history.keys().get(&key).cloned()
    }

    /// Returns the keys that start with `prefix`, in key order. The trace does not show this read.
    pub fn get_prefix(&self, prefix: impl AsRef<[u8]>) -> Vec<KeyValue> {
        let prefix = prefix.as_ref();
        let world = self.world();
        let from_start = world.history.keys().range(Bytes::copy_from_slice(prefix)..).map(|(_, kv)| kv);
        from_start.take_while(|kv| kv.key.starts_with(prefix)).cloned().collect()
    }

    /// Discards the history before `revision`, as `etcdctl compact` does.
    ///
    /// # Errors
    /// When `revision` is in the future, or is compacted already.
    pub fn compact(&self, revision: i64) -> Result<(), SimError> {
        let mut world = self.world();
        world.history.compact(revision).map_err(SimError::Refused)?;
        world.log(TEST, format!("compact the history up to revision {revision}"));
        Ok(())
    }

    /// Lets the clients run for `duration` of virtual time.
    pub async fn sleep(&self, duration: Duration) {
        self.kv.sleep(duration).await;
    }

    /// Ends the faults for the rest of the run, and waits until the clients have been idle for a minute. Call it
    /// before you assert what must hold *eventually*.
    ///
    /// Afterwards, delayed writes have been applied, paused clients have resumed, watches have caught up, and
    /// leases that nobody renews have expired. If a client never becomes idle, for example because it polls,
    /// the wait ends a minute after the current delays, pauses and TTLs have run out.
    pub async fn settle(&self) {
        let settled = self.world().settle();
        _ = settled.await;
    }

    /// Runs `check` after every step for the rest of the run. It asserts what must *always* hold.
    pub fn invariant(&self, check: impl Fn() + 'static) {
        self.local.borrow_mut().invariants.push(Rc::new(check));
    }

    /// Adds a line to the trace, for example about a resource outside the store.
    pub fn note(&self, text: impl fmt::Display) {
        let text = text.to_string();
        self.world().log(TEST, text);
    }
}

/// The future output of a client, or `None` if the client [crashes](super::Fault::Crash) first. Dropping the
/// handle leaves the client running.
///
/// A crash drops the client's futures. Their destructors run, but can no longer reach the store.
#[derive(Debug)]
#[must_use = "the run ends when the test returns, so await the client, or keep the test waiting in another way"]
pub struct ClientHandle<T> {
    kv: SimKv,
    output: oneshot::Receiver<T>,
}

impl<T> ClientHandle<T> {
    /// Returns whether the client has crashed. Use it for a client that never returns, such as a cache.
    pub fn has_crashed(&self) -> bool {
        self.kv.world().clients[self.kv.client].has_crashed
    }
}

impl<T> Future for ClientHandle<T> {
    type Output = Option<T>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        self.kv.world().clients[self.kv.client].is_awaited = true;
        self.output.poll_unpin(context).map(Result::ok)
    }
}
