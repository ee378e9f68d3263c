//! The fair queue. It reads no clock.
//!
//! Each client has a lane, which is first in, first out, and a *start*: the virtual time up to which it has
//! been served. The lane whose first item would finish earliest goes next. So clients get equal service, and
//! a cheap item passes expensive ones.
//!
//! A client that arrives starts at the current virtual time. That follows the start of the item served last,
//! and also advances by half an equal share of every cost, so that a stream of new clients cannot starve the
//! others.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
};

/// The unit of fairness. In the unlikely case of a collision, two clients share their turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ClientId(u64);

impl ClientId {
    /// The client with this name or address.
    pub fn of(name: impl Hash) -> Self {
        ClientId(BuildHasherDefault::<DefaultHasher>::default().hash_one(name))
    }
}

/// A place in a client's lane. Earlier tickets go first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    serial: u64,
    client: ClientId,
}

impl Ticket {
    pub(crate) fn client(self) -> ClientId {
        self.client
    }
}

/// Waiting items of several clients; see the module's header.
pub struct FairQueue<T> {
    lanes: HashMap<ClientId, Lane<T>>,
    /// The first item of each lane, ordered by the virtual time at which it would finish.
    heads: BTreeSet<(u64, Ticket)>,
    virtual_time: u64,
    serial: u64,
    /// The number of lanes at which the idle ones are dropped.
    sweep_at: usize,
}

struct Lane<T> {
    start: u64,
    /// The waiting items, each with its cost.
    items: BTreeMap<Ticket, (u64, T)>,
}

impl<T> Lane<T> {
    fn head(&self) -> Option<(u64, Ticket)> {
        self.items.first_key_value().map(|(ticket, (cost, _))| (self.start.saturating_add(*cost), *ticket))
    }
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        FairQueue { lanes: HashMap::new(), heads: BTreeSet::new(), virtual_time: 0, serial: 0, sweep_at: 0 }
    }
}

impl<T> FairQueue<T> {
    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Whether an item of `client` waits.
    pub fn is_waiting(&self, client: ClientId) -> bool {
        self.lanes.get(&client).is_some_and(|lane| !lane.items.is_empty())
    }

    /// Issues a ticket for the place behind all earlier tickets of `client`. The ticket may be reused after
    /// its item has left the queue.
    pub fn ticket(&mut self, client: ClientId) -> Ticket {
        self.serial += 1;
        Ticket { serial: self.serial, client }
    }

    /// Queues `item`, whose service will cost `cost`.
    pub fn push(&mut self, ticket: Ticket, cost: u64, item: T) {
        let replaced = self.change(ticket.client, |lane| lane.items.insert(ticket, (cost, item)));
        debug_assert!(replaced.is_none(), "a ticket holds one item at a time");
    }

    /// The item of `ticket`, if it still waits.
    pub fn get_mut(&mut self, ticket: Ticket) -> Option<&mut T> {
        self.lanes.get_mut(&ticket.client)?.items.get_mut(&ticket).map(|(_, item)| item)
    }

    /// Removes an item without charging its client.
    pub fn remove(&mut self, ticket: Ticket) -> Option<T> {
        self.get_mut(ticket)?;
        self.change(ticket.client, |lane| lane.items.remove(&ticket)).map(|(_, item)| item)
    }

    /// The cost of the next item.
    pub fn next_cost(&self) -> Option<u64> {
        let (_, ticket) = self.heads.first()?;
        Some(self.lanes.get(&ticket.client)?.items.get(ticket)?.0)
    }

    /// Serves the next item. Returns it with its cost.
    pub fn pop(&mut self) -> Option<(u64, T)> {
        let (_, ticket) = *self.heads.first()?;
        let start = self.lanes.get(&ticket.client)?.start;
        let cost = self.next_cost()?;
        self.charge(ticket.client, cost);
        self.virtual_time = self.virtual_time.max(start);
        self.remove(ticket).map(|item| (cost, item))
    }

    /// Adds a cost that was not known beforehand. Service while nobody waits is free.
    pub fn charge(&mut self, client: ClientId, cost: u64) {
        if !self.is_empty() {
            self.change(client, |lane| lane.start = lane.start.saturating_add(cost));
            self.virtual_time = self.virtual_time.saturating_add(cost.div_ceil(2 * self.heads.len() as u64));
        }
    }

    /// Changes a lane, and keeps its head in order.
    fn change<R>(&mut self, client: ClientId, change: impl FnOnce(&mut Lane<T>) -> R) -> R {
        let now = self.virtual_time;
        if self.lanes.len() >= self.sweep_at {
            self.lanes.retain(|_, lane| !lane.items.is_empty() || lane.start > now);
            self.sweep_at = 2 * self.lanes.len() + 1;
        }
        let lane = self.lanes.entry(client).or_insert_with(|| Lane { start: now, items: BTreeMap::new() });
        match lane.head() {
            Some(head) => {
                let was_listed = self.heads.remove(&head);
                debug_assert!(was_listed, "the first item of each lane is among the heads");
            }
            // A client earns no credit while it is idle.
            None => lane.start = lane.start.max(now),
        }
        let result = change(lane);
        self.heads.extend(lane.head());
        debug_assert!(self.heads.len() <= self.lanes.len(), "a lane has at most one head");
        if self.heads.is_empty() {
            *self = FairQueue { serial: self.serial, ..FairQueue::default() };
        }
        result
    }
}
