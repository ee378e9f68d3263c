//! The cache of records: two queues, so that records that are read once do not evict those that are read
//! often.
//!
//! A record enters the probation queue. If it was used twice when it reaches the front, it moves to the main
//! queue, where it stays for as long as it is used once per round. A hit only sets a counter, and so needs no
//! exclusive lock.

use crate::format::Data;
use hashbrown::HashMap;
use oxetcd_api::Revision;
use std::{
    collections::VecDeque,
    sync::atomic::{AtomicU8, Ordering::Relaxed},
};

/// The uses that keep a record in the main queue.
const USES_TO_STAY: u8 = 2;

struct Entry {
    data: Data,
    uses: AtomicU8,
    is_on_probation: bool,
}

pub(crate) struct Cache {
    entries: HashMap<Revision, Entry>,
    /// Both queues may name records that were removed.
    probation: VecDeque<Revision>,
    main: VecDeque<Revision>,
    bytes: usize,
    probation_bytes: usize,
    capacity_bytes: usize,
}

impl Cache {
    pub(crate) fn new(capacity_bytes: usize) -> Self {
        let (probation, main) = Default::default();
        Cache { entries: HashMap::new(), probation, main, bytes: 0, probation_bytes: 0, capacity_bytes }
    }

    /// The probation queue's share of the capacity, in bytes. New records that fit into it do not evict each
    /// other.
    pub(crate) fn probation_share(&self) -> usize {
        self.capacity_bytes / 4
    }

    pub(crate) fn get(&self, revision: Revision, is_use: bool) -> Option<&Data> {
        let entry = self.entries.get(&revision)?;
        let uses = entry.uses.load(Relaxed);
        if is_use && uses < USES_TO_STAY {
            entry.uses.store(uses + 1, Relaxed);
        }
        Some(&entry.data)
    }

    pub(crate) fn insert(&mut self, revision: Revision, data: Data, is_use: bool) {
        let weight = data.weight();
        if weight > self.probation_share() || self.entries.contains_key(&revision) {
            return;
        }
        self.entries.insert(revision, Entry { data, uses: u8::from(is_use).into(), is_on_probation: true });
        self.probation.push_back(revision);
        self.bytes += weight;
        self.probation_bytes += weight;
        while self.bytes > self.capacity_bytes {
            self.advance();
        }
    }

    /// Evicts or requeues the record at the front of a queue.
    fn advance(&mut self) {
        let is_probation = self.probation_bytes > self.probation_share();
        let queue = if is_probation { &mut self.probation } else { &mut self.main };
        let revision = queue.pop_front().expect("a queue that exceeds its share has records");
        let Some(entry) = self.entries.get_mut(&revision) else { return };
        if *entry.uses.get_mut() < USES_TO_STAY {
            return self.evict(revision);
        }
        *entry.uses.get_mut() = USES_TO_STAY - 1;
        if std::mem::take(&mut entry.is_on_probation) {
            self.probation_bytes -= entry.data.weight();
        }
        self.main.push_back(revision);
    }

    fn evict(&mut self, revision: Revision) {
        let Some(entry) = self.entries.remove(&revision) else { return };
        self.bytes -= entry.data.weight();
        if entry.is_on_probation {
            self.probation_bytes -= entry.data.weight();
        }
    }

    pub(crate) fn remove(&mut self, revision: Revision) {
        self.evict(revision);
        if self.probation.len() + self.main.len() > 2 * self.entries.len() + 64 {
            // Also drops the duplicates of records that were removed and inserted again.
            let mut seen = hashbrown::HashSet::new();
            for (queue, is_probation) in [(&mut self.probation, true), (&mut self.main, false)] {
                queue.retain(|revision| {
                    self.entries.get(revision).is_some_and(|entry| entry.is_on_probation == is_probation)
                        && seen.insert(*revision)
                });
            }
        }
    }
}
