//! The copies of owned keys.
//!
//! A revocation can overtake the response of the read that acquired the key. So a read takes a ticket before it is
//! sent, an eviction voids the ticket, and only a valid ticket fills the cache.

use crate::{Client, concurrency::Session};
use bytes::Bytes;
use oxetcd_api::{LeaseId, etcdserverpb::RangeResponse};
use prost::Message as _;
use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

const MAX_KEYS: usize = 10_000;
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// How long an evicted key is not acquired again, so that readers do not starve its writers.
pub(super) const BACKOFF: Duration = Duration::from_secs(2);
/// After this time, the read that took a ticket is assumed to have been dropped.
const TICKET_LIFETIME: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Cache(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    session: Option<Session<Client>>,
    /// The lease of the current session, or else of the last one.
    last_lease: Option<LeaseId>,
    entries: HashMap<Bytes, Entry>,
    tickets: u64,
    closed: bool,
}

#[derive(Debug)]
enum Entry {
    Acquiring { ticket: u64, since: Instant },
    Owned(RangeResponse),
    Evicted { since: Instant },
}

pub(super) enum Lookup {
    Owned(RangeResponse),
    /// The key may be acquired.
    Free(Ticket),
    /// The key is to be read without acquiring it.
    Bypass,
}

pub(super) struct Ticket {
    pub(super) key: Bytes,
    pub(super) lease: LeaseId,
    number: u64,
}

impl Cache {
    /// Empties the cache, and replaces its session.
    pub(super) fn reset(&self, session: Option<Session<Client>>) {
        let mut state = self.state();
        state.entries.clear();
        state.last_lease = session.as_ref().map(Session::lease).or(state.last_lease);
        state.session = session.filter(|_| !state.closed);
    }

    /// Empties and disables the cache, and returns its session.
    pub(super) fn close(&self) -> Option<Session<Client>> {
        let mut state = self.state();
        state.closed = true;
        state.entries.clear();
        state.session.take()
    }

    /// Whether markers with this lease are this cache's own.
    pub(super) fn is_own(&self, lease: LeaseId) -> bool {
        self.state().last_lease == Some(lease)
    }

    pub(super) fn owns(&self, key: &[u8]) -> bool {
        let state = self.state();
        state.live_lease().is_some() && matches!(state.entries.get(key), Some(Entry::Owned(_)))
    }

    pub(super) fn look_up(&self, key: &Bytes) -> Lookup {
        let mut state = self.state();
        let Some(lease) = state.live_lease() else { return Lookup::Bypass };
        let number = match state.entries.get(key) {
            Some(Entry::Owned(response)) => return Lookup::Owned(response.clone()),
            Some(Entry::Evicted { .. }) => return Lookup::Bypass,
            Some(Entry::Acquiring { ticket, .. }) => *ticket,
            None if state.entries.len() >= MAX_KEYS => return Lookup::Bypass,
            None => {
                state.tickets += 1;
                let entry = Entry::Acquiring { ticket: state.tickets, since: Instant::now() };
                state.entries.insert(Bytes::copy_from_slice(key), entry);
                state.tickets
            }
        };
        Lookup::Free(Ticket { key: key.clone(), lease, number })
    }

    pub(super) fn fill(&self, ticket: &Ticket, response: &RangeResponse) {
        if response.encoded_len() > MAX_RESPONSE_BYTES {
            return self.evict(&ticket.key);
        }
        if let Some(entry) = self.state().entries.get_mut(&ticket.key)
            && matches!(entry, Entry::Acquiring { ticket: valid, .. } if *valid == ticket.number)
        {
            let mut copy = response.clone();
            // Slices of the response would keep its whole read buffer alive.
            for kv in &mut copy.kvs {
                (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
            }
            *entry = Entry::Owned(copy);
        }
    }

    pub(super) fn evict(&self, key: &[u8]) {
        if let Some(entry) = self.state().entries.get_mut(key) {
            *entry = Entry::Evicted { since: Instant::now() };
        }
    }

    /// Removes expired evictions and tickets.
    pub(super) fn sweep(&self) {
        self.state().entries.retain(|_, entry| match entry {
            Entry::Owned(_) => true,
            Entry::Acquiring { since, .. } => since.elapsed() < TICKET_LIFETIME,
            Entry::Evicted { since } => since.elapsed() < BACKOFF,
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn live_lease(&self) -> Option<LeaseId> {
        self.session.as_ref().filter(|session| session.is_alive()).map(Session::lease)
    }
}
