//! Spreads calls over the members that are up, in turn.
//!
//! All members are dialled at the first call, from a random one on: many clients that make one call each must not all
//! make it to the same member. A call takes the next ready one; when none is ready it waits for the
//! first that becomes so, for as long as its caller lets it.

use super::{
    Endpoint,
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

/// A connection, on loan.
pub(crate) struct Picked {
    pub(crate) channel: Channel,
    slot: Arc<Slot>,
    generation: u64,
}

impl Picked {
    /// Tells the balancer that this connection is gone.
    pub(crate) fn lost(&self) {
        self.slot.lost(self.generation);
    }
}

/// What the members offer at a moment.
struct Found {
    /// The next ready one.
    picked: Option<Picked>,
    /// Whether one is being dialled.
    dialing: bool,
    /// When the first of those that failed is to be dialled again.
    retry_at: Option<Instant>,
}

/// Members that one call is not to go to again.
#[derive(Default)]
pub(crate) struct Avoided(Vec<Arc<Slot>>);

impl Avoided {
    pub(crate) fn add(&mut self, picked: &Picked) {
        self.0.push(picked.slot.clone());
    }

    fn contains(&self, slot: &Arc<Slot>) -> bool {
        self.0.iter().any(|avoided| Arc::ptr_eq(avoided, slot))
    }
}

/// Any number, a different one in every process.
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

    /// Other members from now on. Those that stay keep their connections. None at all would be the end: not taken.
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
        // Who waits for one of the old may find one of the new.
        self.changed.notify_waiters();
    }

    pub(crate) fn len(&self) -> usize {
        self.slots().len()
    }

    /// Addresses as they were given, or set.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.slots().iter().map(|slot| slot.endpoint().as_str().to_owned()).collect()
    }

    /// Waits for a connection; for ever, if no member is up. Cancel-safe.
    pub(crate) async fn pick(&self) -> Picked {
        loop {
            if let Some(picked) = self.pick_except(&Avoided::default()).await {
                return picked;
            }
        }
    }

    /// Waits for a connection to a member that is not avoided; `None` when some are, and the others cannot be reached now.
    /// Cancel-safe.
    pub(crate) async fn pick_except(&self, avoided: &Avoided) -> Option<Picked> {
        self.wait(avoided, avoided.0.is_empty()).await
    }

    /// Waits for a connection, until the last dial to each member has failed.
    pub(crate) async fn probe(&self) -> Result<(), Error> {
        self.wait(&Avoided::default(), false).await.map(drop).ok_or_else(|| self.unreachable())
    }

    /// Whether any member was ever reached.
    pub(crate) fn has_connected(&self) -> bool {
        self.has_connected.load(Ordering::Relaxed)
    }

    /// The error that names every endpoint with its trouble.
    pub(crate) fn unreachable(&self) -> Error {
        let describe = |slot: &Arc<Slot>| {
            // Not the endpoint as it was given, which may have a password in it.
            let name = &slot.endpoint().server_name;
            let reason = slot.reason().unwrap_or_else(|| "no answer".to_owned());
            if reason.contains(name) { reason } else { format!("{name}: {reason}") }
        };
        Error::Unreachable(self.slots().iter().map(describe).collect::<Vec<_>>().join("; "))
    }

    async fn wait(&self, avoided: &Avoided, outlasts_failures: bool) -> Option<Picked> {
        loop {
            // Registered before looking, so that a dial which ends in between is not missed.
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            let Found { picked, dialing, retry_at } = self.look(Instant::now(), avoided);
            if picked.is_some() || (!dialing && !outlasts_failures) {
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
    fn look(&self, now: Instant, avoided: &Avoided) -> Found {
        let start = self.next.fetch_add(1, Ordering::Relaxed);
        let mut found = Found { picked: None, dialing: false, retry_at: None };
        let slots = self.slots();
        let in_turn = (0..slots.len()).map(|offset| &slots[start.wrapping_add(offset) % slots.len()]);
        for slot in in_turn.filter(|slot| !avoided.contains(slot)) {
            match slot.offer(now) {
                Offer::Ready(channel, generation) if found.picked.is_none() => {
                    self.has_connected.store(true, Ordering::Relaxed);
                    found.picked = Some(Picked { channel, slot: slot.clone(), generation });
                }
                Offer::Ready(..) => {}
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

    /// Why members could not be reached, for messages; the last word of each, joined.
    pub(crate) fn trouble(&self) -> Option<String> {
        let reasons: Vec<_> = self.slots().iter().filter_map(|slot| slot.reason()).collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}
