//! The copies of owned keys.
//!
//! A revocation can overtake the response of the read that acquired the key, or of the owner's write. So
//! either takes a ticket before it is sent, an eviction voids the ticket, and only a valid ticket fills the
//! cache.

use crate::{Client, concurrency::Session};
use bytes::Bytes;
use oxetcd_api::{LeaseId, etcdserverpb::RangeResponse};
use prost::Message as _;
use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::sync::watch;

const MAX_KEYS: usize = 10_000;
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// How long an evicted key is not acquired again, so that readers do not starve its writers.
pub(super) const BACKOFF: Duration = Duration::from_secs(2);
/// The longest that a write waits for a ticket, whose holder may not be polled.
const TICKET_WAIT: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Cache(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    session: Option<Session<Client>>,
    /// The lease of the current session, or else of the last one.
    last_lease: Option<LeaseId>,
    entries: HashMap<Bytes, Entry>,
    closed: bool,
}

#[derive(Debug)]
enum Entry {
    /// A `Ticket` has been issued for the key. The channel closes when the ticket is dropped.
    Pending(watch::Receiver<()>),
    Owned {
        response: RangeResponse,
        marker_revision: i64,
    },
    Evicted {
        since: Instant,
    },
}

pub(super) enum Lookup<'a> {
    Owned(RangeResponse),
    /// The key may be acquired.
    Free(Ticket<'a>),
    /// Read the key from the server, without acquiring it.
    Bypass,
}

/// The right to fill a key's entry. Dropped unused, it frees the entry.
pub(super) struct Ticket<'a> {
    cache: &'a Cache,
    pub(super) key: Bytes,
    pub(super) lease: LeaseId,
    channel: watch::Sender<()>,
}

impl Ticket<'_> {
    /// Stores the key's state as of a moment when its marker had `marker_revision`, unless the ticket is
    /// void.
    pub(super) fn fill(self, mut response: RangeResponse, marker_revision: i64) {
        // Lease expiry would delete the key without revoking the ownership.
        if response.encoded_len() > MAX_RESPONSE_BYTES || response.kvs.iter().any(|kv| kv.lease != 0) {
            return self.cache.evict(&self.key);
        }
        // Slices of the response would keep its whole read buffer alive.
        for kv in &mut response.kvs {
            (kv.key, kv.value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
        }
        let mut state = self.cache.state();
        if let Some(entry) = state.entries.get_mut(&self.key).filter(|entry| self.is_for(entry)) {
            *entry = Entry::Owned { response, marker_revision };
        }
    }

    fn is_for(&self, entry: &Entry) -> bool {
        matches!(entry, Entry::Pending(channel) if channel.same_channel(&self.channel.subscribe()))
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.cache.state();
        if state.entries.get(&self.key).is_some_and(|entry| self.is_for(entry)) {
            state.entries.remove(&self.key);
        }
    }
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
        state.live_lease().is_some() && matches!(state.entries.get(key), Some(Entry::Owned { .. }))
    }

    pub(super) fn look_up(&self, key: &Bytes) -> Lookup<'_> {
        let mut state = self.state();
        let Some(lease) = state.live_lease() else { return Lookup::Bypass };
        match state.entries.get(key) {
            Some(Entry::Owned { response, .. }) => Lookup::Owned(response.clone()),
            None if state.entries.len() < MAX_KEYS => Lookup::Free(self.issue(&mut state, key, lease)),
            _ => Lookup::Bypass,
        }
    }

    /// Exchanges the copy of an owned key for a ticket and its marker's revision. It waits for one earlier
    /// ticket only, so that a key with many concurrent writers is released instead of serializing them.
    pub(super) async fn take_for_write(&self, key: &Bytes) -> Option<(Ticket<'_>, i64)> {
        let earlier = match self.state().entries.get(key)? {
            Entry::Pending(channel) => Some(channel.clone()),
            _ => None,
        };
        if let Some(mut channel) = earlier {
            // Nothing is ever sent on the channel: `changed` returns when the earlier ticket is dropped.
            let _ = tokio::time::timeout(TICKET_WAIT, channel.changed()).await;
        }
        let mut state = self.state();
        let lease = state.live_lease()?;
        let &Entry::Owned { marker_revision, .. } = state.entries.get(key)? else { return None };
        Some((self.issue(&mut state, key, lease), marker_revision))
    }

    fn issue(&self, state: &mut State, key: &Bytes, lease: LeaseId) -> Ticket<'_> {
        let (channel, receiver) = watch::channel(());
        state.entries.insert(Bytes::copy_from_slice(key), Entry::Pending(receiver));
        Ticket { cache: self, key: key.clone(), lease, channel }
    }

    pub(super) fn evict(&self, key: &[u8]) {
        if let Some(entry) = self.state().entries.get_mut(key) {
            *entry = Entry::Evicted { since: Instant::now() };
        }
    }

    /// Removes expired evictions.
    pub(super) fn sweep(&self) {
        let is_expired =
            |entry: &Entry| matches!(entry, Entry::Evicted { since } if since.elapsed() >= BACKOFF);
        self.state().entries.retain(|_, entry| !is_expired(entry));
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
