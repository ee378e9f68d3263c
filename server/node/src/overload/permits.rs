//! A semaphore that is fair between clients.
//!
//! Waiting clients are served round-robin, one permit each, however many requests each has queued. A client
//! never exceeds its share even if no other is waiting, because one may arrive at any moment and a permit
//! can be held for a second. For the same reason, some permits can be reserved for clients that return theirs quickly.

use parking_lot::Mutex;
use std::{
    collections::{HashMap, VecDeque},
    hash::Hash,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

/// A client is slow if it held its last permit for longer than this.
const SLOW_HOLD: Duration = Duration::from_millis(100);
/// How long that is remembered.
const SLOW_FOR: Duration = Duration::from_secs(60);

/// The permits and their wait queues.
pub(crate) struct Permits<C: Copy + Eq + Hash> {
    per_client: usize,
    state: Mutex<State<C>>,
}

struct State<C: Copy + Eq + Hash> {
    free: usize,
    /// How many more permits slow clients may get.
    free_for_slow: usize,
    /// The slow clients, and since when. `None` if no permit is reserved.
    slow: Option<HashMap<C, Instant>>,
    /// Permits held, by client. Never 0.
    held: HashMap<C, usize>,
    /// Queued requests, by client. Never empty.
    waiting: HashMap<C, VecDeque<oneshot::Sender<Permit<C>>>>,
    /// The clients in `waiting`, in the order in which they are served.
    round_robin: VecDeque<C>,
}

/// Released on drop.
pub struct Permit<C: Copy + Eq + Hash> {
    grant: Grant<C>,
    /// `None` if the permit is already released.
    permits: Option<Arc<Permits<C>>>,
}

#[derive(Clone, Copy)]
struct Grant<C> {
    client: C,
    is_slow: bool,
    since: Instant,
}

impl<C: Copy + Eq + Hash> Permits<C> {
    /// Creates `capacity` permits, of which one client holds at most `per_client`.
    pub(crate) fn new(capacity: usize, per_client: usize) -> Self {
        let state = State {
            free: capacity,
            free_for_slow: capacity,
            slow: None,
            held: HashMap::new(),
            waiting: HashMap::new(),
            round_robin: VecDeque::new(),
        };
        Permits { per_client, state: Mutex::new(state) }
    }

    /// Keeps `reserved` of the permits from slow clients.
    pub(crate) fn with_reserve(mut self, reserved: usize) -> Self {
        let state = self.state.get_mut();
        state.free_for_slow -= reserved;
        state.slow = Some(HashMap::new());
        self
    }

    /// Waits for a slot. Cancel-safe: a dropped waiter is skipped.
    pub(crate) async fn take(self: &Arc<Self>, client: C) -> Permit<C> {
        let mut waiting = self.enqueue(client);
        loop {
            if let Ok(permit) = waiting.await {
                return permit;
            }
            // A waiter's sender is never dropped unused; if it were, queueing again is harmless.
            waiting = self.enqueue(client);
        }
    }

    /// Whether a request of `client` waits.
    pub(crate) fn is_waiting(&self, client: C) -> bool {
        self.state.lock().waiting.contains_key(&client)
    }

    fn enqueue(self: &Arc<Self>, client: C) -> oneshot::Receiver<Permit<C>> {
        let (sender, receiver) = oneshot::channel();
        {
            let mut state = self.state.lock();
            let queue = state.waiting.entry(client).or_default();
            queue.push_back(sender);
            if queue.len() == 1 {
                state.round_robin.push_back(client);
            }
        }
        self.serve();
        receiver
    }

    /// Grants free permits to waiters.
    fn serve(self: &Arc<Self>) {
        loop {
            let next = self.state.lock().next(self.per_client);
            let Some((grant, sender)) = next else { return };
            let permit = Permit { grant, permits: Some(self.clone()) };
            if let Err(mut permit) = sender.send(permit) {
                // The waiter is gone. Release here, because `Drop` would recurse into this function.
                permit.permits = None;
                self.state.lock().release(grant);
            }
        }
    }
}

impl<C: Copy + Eq + Hash> State<C> {
    /// Reserves a permit for the next client that is below its share.
    fn next(&mut self, per_client: usize) -> Option<(Grant<C>, oneshot::Sender<Permit<C>>)> {
        if self.free == 0 {
            return None;
        }
        let is_slow = |client: &C| self.slow.as_ref().is_some_and(|slow| slow.contains_key(client));
        let may = |client: &C| {
            self.held.get(client).is_none_or(|held| *held < per_client)
                && (self.free_for_slow > 0 || !is_slow(client))
        };
        let at = self.round_robin.iter().position(may)?;
        let client = self.round_robin.remove(at)?;
        let grant = Grant { client, is_slow: is_slow(&client), since: Instant::now() };
        let queue = self.waiting.get_mut(&client)?;
        let sender = queue.pop_front()?;
        if queue.is_empty() {
            self.waiting.remove(&client);
        } else {
            self.round_robin.push_back(client);
        }
        self.free -= 1;
        self.free_for_slow -= usize::from(grant.is_slow);
        *self.held.entry(client).or_default() += 1;
        Some((grant, sender))
    }

    /// Records how long a permit was used.
    fn classify(&mut self, Grant { client, since, .. }: Grant<C>) {
        let (Some(slow), now) = (&mut self.slow, Instant::now()) else { return };
        if now - since > SLOW_HOLD {
            slow.retain(|_, since| now - *since < SLOW_FOR);
            slow.insert(client, now);
        } else {
            slow.remove(&client);
        }
    }

    fn release(&mut self, Grant { client, is_slow, .. }: Grant<C>) {
        self.free += 1;
        self.free_for_slow += usize::from(is_slow);
        if let Some(held) = self.held.get_mut(&client) {
            *held -= 1;
            if *held == 0 {
                self.held.remove(&client);
            }
        }
    }
}

impl<C: Copy + Eq + Hash> Drop for Permit<C> {
    fn drop(&mut self) {
        let Some(permits) = self.permits.take() else { return };
        let mut state = permits.state.lock();
        state.classify(self.grant);
        state.release(self.grant);
        drop(state);
        permits.serve();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, future::BoxFuture};
    use proptest::prelude::*;

    type Asked = BoxFuture<'static, Permit<u8>>;

    fn enqueue(permits: &Arc<Permits<u8>>, client: u8) -> Asked {
        let permits = permits.clone();
        async move { permits.take(client).await }.boxed()
    }

    /// The permit, if it has been granted.
    fn now(asked: &mut Asked) -> Option<Permit<u8>> {
        asked.now_or_never()
    }

    #[test]
    fn whoever_asks_once_waits_for_nobody_who_asks_all_the_time() {
        let permits = Arc::new(Permits::new(2, 1));
        let mut greedy: Vec<Asked> = (0..100).map(|_| enqueue(&permits, 1)).collect();
        let first: Vec<_> = greedy.iter_mut().filter_map(now).collect();
        assert_eq!(first.len(), 1, "one place is all that a client gets");
        let modest = now(&mut enqueue(&permits, 2));
        assert!(modest.is_some(), "the other place is free");
        // With both taken, the next to come is served before the ninety-nine.
        let mut third = enqueue(&permits, 3);
        assert!(now(&mut third).is_none());
        drop(modest);
        assert!(now(&mut third).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_clients_leave_the_reserve_to_the_others() {
        let permits = Arc::new(Permits::new(4, 1).with_reserve(1));
        for client in 0..10 {
            let _permit = permits.take(client).await;
            tokio::time::advance(SLOW_HOLD * 2).await;
        }
        let mut slow: Vec<Asked> = (0..10).map(|client| enqueue(&permits, client)).collect();
        let held: Vec<_> = slow.iter_mut().filter_map(now).collect();
        assert_eq!(held.len(), 3);
        for _ in 0..5 {
            assert!(now(&mut enqueue(&permits, 10)).is_some(), "seven slow clients are passed over");
        }
        drop(held);
        let held: Vec<_> = slow[3..].iter_mut().filter_map(now).collect();
        assert_eq!(held.len(), 3);
        assert!(now(&mut enqueue(&permits, 0)).is_some(), "its last permit came back quickly");
    }

    #[test]
    fn those_who_go_away_are_passed_over() {
        let permits = Arc::new(Permits::new(1, 1));
        let held = now(&mut enqueue(&permits, 1));
        let mut gone: Vec<Asked> = (0..1000).map(|_| enqueue(&permits, 2)).collect();
        assert!(gone.iter_mut().all(|asked| now(asked).is_none()));
        let mut patient = enqueue(&permits, 3);
        assert!(now(&mut patient).is_none());
        drop(gone);
        drop(held);
        assert!(now(&mut patient).is_some());
        assert!(now(&mut enqueue(&permits, 4)).is_some(), "nothing is left behind");
    }

    proptest! {
        /// Clients come and go at random: no slot is lost, no client exceeds its share, and no client waits while a
        /// slot that it may take is free.
        #[test]
        fn places_are_neither_lost_nor_hoarded(steps in prop::collection::vec((0u8..4, 0u8..5), 1..200)) {
            let (capacity, per_client) = (3, 2);
            let permits = Arc::new(Permits::new(capacity, per_client));
            let mut waiting: Vec<(u8, Asked)> = Vec::new();
            let mut held: Vec<(u8, Permit<u8>)> = Vec::new();
            for (what, client) in steps {
                match what {
                    0 | 1 => waiting.push((client, enqueue(&permits, client))),
                    2 => held.truncate(held.len().saturating_sub(1)),
                    _ => drop((!waiting.is_empty()).then(|| waiting.remove(0))),
                }
                let mut still = Vec::new();
                for (client, mut asked) in waiting {
                    match now(&mut asked) {
                        Some(permit) => held.push((client, permit)),
                        None => still.push((client, asked)),
                    }
                }
                waiting = still;
                let of = |client: u8| held.iter().filter(|(holder, _)| *holder == client).count();
                prop_assert!(held.len() <= capacity);
                for client in 0..5 {
                    prop_assert!(of(client) <= per_client);
                    let waits = waiting.iter().any(|(waiter, _)| *waiter == client);
                    prop_assert!(!waits || held.len() == capacity || of(client) == per_client);
                }
            }
            drop((held, waiting));
            let mut all: Vec<_> = (0..capacity as u8).map(|client| enqueue(&permits, client)).collect();
            let permits: Vec<_> = all.iter_mut().filter_map(now).collect();
            prop_assert_eq!(permits.len(), capacity);
        }
    }
}
