//! A semaphore that is fair between clients.
//!
//! Waiting clients are served round-robin, one permit each, however many requests each has queued, or else
//! [shortest first](Permits::shortest_first). A client never exceeds its share even if no other is waiting, because one may
//! arrive at any moment and a permit can be held for a second.

use super::{hold_times::HoldTimes, order};
use parking_lot::Mutex;
use std::{
    collections::{HashMap, VecDeque},
    hash::Hash,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

/// The permits and their wait queues.
pub(crate) struct Permits<C: Copy + Eq + Hash> {
    per_client: usize,
    state: Mutex<State<C>>,
}

struct State<C: Copy + Eq + Hash> {
    free: usize,
    /// How many more permits may go to long holds.
    free_for_long: usize,
    /// `None` for round-robin order.
    hold_times: Option<HoldTimes<C>>,
    /// By client: its permits, never 0, and when it got the last.
    held: HashMap<C, (usize, Instant)>,
    /// Queued requests, by client. Never empty.
    waiting: HashMap<C, VecDeque<oneshot::Sender<Permit<C>>>>,
    /// The clients in `waiting` with their tags, in order of arrival.
    queue: VecDeque<(C, Duration)>,
    grants: u64,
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
    is_long: bool,
    since: Instant,
}

impl<C: Copy + Eq + Hash> Permits<C> {
    /// Creates `capacity` permits, of which one client holds at most `per_client`.
    pub(crate) fn new(capacity: usize, per_client: usize) -> Self {
        let state = State {
            free: capacity,
            free_for_long: capacity,
            hold_times: None,
            held: HashMap::new(),
            waiting: HashMap::new(),
            queue: VecDeque::new(),
            grants: 0,
        };
        Permits { per_client, state: Mutex::new(state) }
    }

    /// Serves clients by their [expected hold times](HoldTimes). `reserved` permits go only to holds that are expected to
    /// be less than a quarter of the longest current one.
    pub(crate) fn shortest_first(mut self, reserved: usize) -> Self {
        let state = self.state.get_mut();
        state.free_for_long -= reserved;
        state.hold_times = Some(HoldTimes::new());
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
                state.join_queue(client);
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
    fn join_queue(&mut self, client: C) {
        let tag = self.hold_times.as_ref().map_or(Duration::ZERO, |times| times.tag(client));
        self.queue.push_back((client, tag));
    }

    /// Reserves a permit for the next client that is below its share.
    fn next(&mut self, per_client: usize) -> Option<(Grant<C>, oneshot::Sender<Permit<C>>)> {
        if self.free == 0 || self.queue.is_empty() {
            return None;
        }
        let now = Instant::now();
        let longest = self.longest_hold(now);
        let is_long =
            |client| self.hold_times.as_ref().is_some_and(|times| times.expected(client) * 4 >= longest);
        let may = |&(client, _): &(C, Duration)| {
            self.held.get(&client).is_none_or(|(held, _)| *held < per_client)
                && (self.free_for_long > 0 || !is_long(client))
        };
        let ready = self.queue.iter().enumerate().filter(|(_, waiter)| may(waiter));
        let (at, _) = order::pick(self.grants, ready, |(_, (_, tag))| *tag)?;
        let (client, _) = self.queue.remove(at)?;
        let grant = Grant { client, is_long: is_long(client), since: now };
        let requests = self.waiting.get_mut(&client)?;
        let sender = requests.pop_front()?;
        if requests.is_empty() {
            self.waiting.remove(&client);
        } else {
            self.join_queue(client);
        }
        self.grants += 1;
        self.free -= 1;
        self.free_for_long -= usize::from(grant.is_long);
        let held = self.held.entry(client).or_insert((0, now));
        *held = (held.0 + 1, now);
        Some((grant, sender))
    }

    /// The longest of the current holds: as expected, or as it has lasted.
    fn longest_hold(&self, now: Instant) -> Duration {
        let Some(times) = &self.hold_times else { return Duration::ZERO };
        let holds = self.held.iter().map(|(client, (_, since))| times.expected(*client).max(now - *since));
        holds.max().unwrap_or_default()
    }

    fn release(&mut self, Grant { client, is_long, .. }: Grant<C>) {
        self.free += 1;
        self.free_for_long += usize::from(is_long);
        if let Some((held, _)) = self.held.get_mut(&client) {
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
        let waiting = state.queue.len();
        if let Some(times) = &mut state.hold_times {
            times.record(self.grant.client, self.grant.since.elapsed(), waiting);
        }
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
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::time::sleep;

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

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Runs clients that each ask again at once, and hold a permit for their time in `holds`. Counts their turns.
    fn crowd(permits: &Arc<Permits<u8>>, holds: impl IntoIterator<Item = Duration>) -> Vec<Arc<AtomicUsize>> {
        let client = |(client, hold)| {
            let (permits, turns) = (permits.clone(), Arc::<AtomicUsize>::default());
            let counted = turns.clone();
            tokio::spawn(async move {
                loop {
                    let _permit = permits.take(client).await;
                    sleep(hold).await;
                    counted.fetch_add(1, Ordering::Relaxed);
                }
            });
            turns
        };
        (0..).zip(holds).map(client).collect()
    }

    /// How long `client` waits for a permit, which it then holds for `hold`.
    async fn wait_of(permits: &Arc<Permits<u8>>, client: u8, hold: Duration) -> Duration {
        let asked = Instant::now();
        let _permit = permits.take(client).await;
        let waited = asked.elapsed();
        sleep(hold).await;
        waited
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_hold_does_not_wait_for_a_crowd_of_longer_ones_whatever_their_length() {
        for long in [40, 90, 300, 5000].map(ms) {
            let permits = Arc::new(Permits::new(4, 1).shortest_first(1));
            wait_of(&permits, 100, long / 8).await;
            crowd(&permits, [long; 40]);
            sleep(long * 20).await;
            for _ in 0..50 {
                assert_eq!(wait_of(&permits, 100, long / 8).await, Duration::ZERO, "beside {long:?}");
                sleep(long).await;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_client_passes_long_holds_that_are_new_too() {
        let permits = Arc::new(Permits::new(4, 1).shortest_first(1));
        crowd(&permits, [ms(60_000); 3]);
        sleep(ms(1000)).await;
        assert_eq!(wait_of(&permits, 100, ms(1)).await, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn one_very_long_hold_costs_a_few_rounds_at_most() {
        let permits = Arc::new(Permits::new(4, 1).shortest_first(1));
        crowd(&permits, [ms(100); 30]);
        wait_of(&permits, 100, ms(60_000)).await;
        let round = ms(100) * 30 / 3;
        assert!(wait_of(&permits, 100, ms(1)).await <= round * order::FIFO_INTERVAL as u32);
    }

    #[tokio::test(start_paused = true)]
    async fn short_holds_do_not_starve_long_ones() {
        let permits = Arc::new(Permits::new(4, 1).shortest_first(1));
        let holds = Vec::from_iter((0..40).map(|client| ms(if client < 8 { 500 } else { 10 })));
        let turns = crowd(&permits, holds.clone());
        sleep(ms(200_000)).await;
        let equal_share = ms(200_000) * 3 / 40;
        for (turns, hold) in turns.iter().zip(holds) {
            assert!(hold * turns.load(Ordering::Relaxed) as u32 > equal_share / 3, "{turns:?} of {hold:?}");
        }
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
