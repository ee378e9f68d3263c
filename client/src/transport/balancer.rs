//! Round-robin balancing over the reachable members.
//!
//! The first call dials all members. The rotation starts at a random one, so that many short-lived clients do
//! not all use the same member. A call takes the next ready connection, or waits for one as long as its
//! caller allows.

use super::{
    DialFailure, Endpoint,
    slot::{Offer, Slot},
};
use crate::{Config, Error};
use std::{
    collections::HashSet,
    hash::{BuildHasher as _, RandomState},
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};
use tokio::{sync::Notify, time::Instant};
use tonic::transport::Channel;

/// The members of a client.
pub(crate) struct Balancer {
    slots: RwLock<Slots>,
    next: AtomicUsize,
    changed: Arc<Notify>,
    has_connected: AtomicBool,
}

type Slots = Arc<[Arc<Slot>]>;

/// A connection selected for one call.
#[derive(Clone)]
pub(crate) struct Picked {
    pub(crate) channel: Channel,
    slot: Arc<Slot>,
    generation: u64,
}

impl Picked {
    pub(crate) fn is_in(&self, excluded: &Excluded) -> bool {
        excluded.contains(&self.slot)
    }

    /// Sets whether the member owes an answer. While it does, calls prefer the other members.
    pub(crate) fn set_owes_answer(&self, owes_answer: bool) {
        self.slot.owes_answer.store(owes_answer, Ordering::Relaxed);
    }

    pub(crate) fn owes_answer(&self) -> bool {
        self.slot.owes_answer.load(Ordering::Relaxed)
    }

    /// Reports that this connection has closed.
    pub(crate) fn lost(&self) {
        self.slot.lost(self.generation);
    }
}

/// The result of one scan over the members.
struct Found {
    /// The next ready connection.
    picked: Option<Picked>,
    /// Whether one is being dialled.
    dialing: bool,
    /// The earliest time to redial a failed member.
    retry_at: Option<Instant>,
}

/// Members that a call must not try again.
#[derive(Default)]
pub(crate) struct Excluded(Vec<Arc<Slot>>);

impl Excluded {
    pub(crate) fn add(&mut self, picked: &Picked) {
        self.0.push(picked.slot.clone());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn union(&self, other: &Excluded) -> Excluded {
        Excluded(self.0.iter().chain(&other.0).cloned().collect())
    }

    fn contains(&self, slot: &Arc<Slot>) -> bool {
        self.0.iter().any(|excluded| Arc::ptr_eq(excluded, slot))
    }
}

/// A random number.
fn random() -> usize {
    RandomState::new().hash_one(()) as usize
}

impl Balancer {
    pub(crate) fn new(config: &Config) -> Self {
        let slot = |text: &String| Arc::new(Slot::new(Endpoint::parse(text), config));
        Balancer {
            slots: RwLock::new(config.endpoints.iter().map(slot).collect()),
            next: AtomicUsize::new(random()),
            changed: Arc::new(Notify::new()),
            has_connected: AtomicBool::new(false),
        }
    }

    fn slots(&self) -> Slots {
        self.slots.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the members; remaining ones keep their connections. An empty list is ignored.
    pub(crate) fn set_endpoints(&self, mut endpoints: Vec<String>, config: &Config) {
        let mut known = HashSet::new();
        endpoints.retain(|text| known.insert(text.clone()));
        if endpoints.is_empty() {
            return;
        }
        let mut slots = self.slots.write().unwrap_or_else(PoisonError::into_inner);
        let slot = |text: &String| match slots.iter().find(|slot| slot.endpoint().as_str() == text) {
            Some(slot) => slot.clone(),
            None => Arc::new(Slot::new(Endpoint::parse(text), config)),
        };
        *slots = endpoints.iter().map(slot).collect();
        drop(slots);
        // Waiting calls may now use one of the new members.
        self.changed.notify_waiters();
    }

    pub(crate) fn len(&self) -> usize {
        self.slots().len()
    }

    /// Addresses as they were given, or set.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.slots().iter().map(|slot| slot.endpoint().as_str().to_owned()).collect()
    }

    /// The addresses of the members that owe no answer.
    pub(crate) fn responsive_endpoints(&self) -> Vec<String> {
        let slots = self.slots();
        let responsive = slots.iter().filter(|slot| !slot.owes_answer.load(Ordering::Relaxed));
        responsive.map(|slot| slot.endpoint().as_str().to_owned()).collect()
    }

    /// Waits for a connection; forever, if no member is up. Cancel-safe.
    pub(crate) async fn pick(&self) -> Picked {
        loop {
            if let Some(picked) = self.pick_except(&Excluded::default()).await {
                return picked;
            }
        }
    }

    /// Waits for a connection to a member that is not excluded. Returns `None` if some are excluded and the
    /// others are unreachable. Cancel-safe.
    pub(crate) async fn pick_except(&self, excluded: &Excluded) -> Option<Picked> {
        self.wait(excluded, excluded.is_empty()).await
    }

    /// An open connection to a member that is not excluded.
    pub(crate) fn pick_now(&self, excluded: &Excluded) -> Option<Picked> {
        self.scan(excluded).picked
    }

    /// Waits for a connection, until the last dial to each member has failed.
    pub(crate) async fn probe(&self) -> Result<(), Error> {
        self.wait(&Excluded::default(), false).await.map(drop).ok_or_else(|| self.unreachable())
    }

    /// Whether any member was ever reached.
    pub(crate) fn has_connected(&self) -> bool {
        self.has_connected.load(Ordering::Relaxed)
    }

    /// The error that lists every endpoint with its connection error.
    pub(crate) fn unreachable(&self) -> Error {
        let describe = |slot: &Arc<Slot>| {
            // Not the endpoint as it was given, which may have a password in it.
            let name = &slot.endpoint().server_name;
            slot.failure().map_or_else(|| format!("{name}: no response"), |failure| failure.for_log())
        };
        Error::Unreachable(self.slots().iter().map(describe).collect::<Vec<_>>().join("; "))
    }

    async fn wait(&self, excluded: &Excluded, keep_waiting: bool) -> Option<Picked> {
        loop {
            // Created before looking, so that a dial which ends in between is not missed: `notify_waiters`
            // reaches it even if it has not been polled.
            let changed = self.changed.notified();
            let Found { picked, dialing, retry_at } = self.scan(excluded);
            if picked.is_some() || (!dialing && !keep_waiting) {
                return picked;
            }
            match retry_at {
                Some(at) => {
                    tokio::select! { () = changed => {}, () = tokio::time::sleep_until(at) => {} }
                }
                None => changed.await,
            }
        }
    }

    /// Looks for the next ready member, and dials those that need it.
    fn scan(&self, excluded: &Excluded) -> Found {
        let start = self.next.fetch_add(1, Ordering::Relaxed);
        let mut found = Found { picked: None, dialing: false, retry_at: None };
        let slots = self.slots();
        let in_turn = (0..slots.len()).map(|offset| &slots[start.wrapping_add(offset) % slots.len()]);
        for slot in in_turn.filter(|slot| !excluded.contains(slot)) {
            let is_better = found
                .picked
                .as_ref()
                .is_none_or(|picked| picked.owes_answer() && !slot.owes_answer.load(Ordering::Relaxed));
            match slot.offer(is_better) {
                Offer::Ready(channel, generation) => {
                    self.has_connected.store(true, Ordering::Relaxed);
                    found.picked = Some(Picked { channel, slot: slot.clone(), generation });
                }
                Offer::Spare => {}
                Offer::Dialing => found.dialing = true,
                Offer::Dial => {
                    slot.dial(&self.changed);
                    found.dialing = true;
                }
                Offer::Wait(at) => {
                    found.retry_at = Some(found.retry_at.map_or(at, |earliest| earliest.min(at)))
                }
            }
        }
        found
    }

    /// The last connection error of each member that has one.
    pub(crate) fn failures(&self) -> Vec<DialFailure> {
        self.slots().iter().filter_map(|slot| slot.failure()).collect()
    }

    /// The last connection error of each member, joined for messages.
    pub(crate) fn connection_errors(&self) -> Option<String> {
        let reasons: Vec<_> = self.failures().iter().map(DialFailure::for_log).collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}
