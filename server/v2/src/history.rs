//! The event history: the last thousand changes, or fewer if they are large.
//!
//! Every index has exactly one event, so an event's position follows from its index.

use crate::{Code, Event, V2Error};
use oxetcd_api::internal::limits;
use std::{collections::VecDeque, sync::Arc};

/// Maximum number of events in the history.
pub const CAPACITY: usize = 1000;

/// The last changes, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    events: VecDeque<Arc<Event>>,
    /// Total size of the events' keys and values.
    bytes: usize,
}

impl History {
    /// Rebuilds a history from stored events, in any order.
    pub(crate) fn of(mut events: Vec<Arc<Event>>) -> Self {
        events.sort_by_key(|event| event.index());
        let mut history = History::default();
        for event in events {
            history.evict_for(&event);
            history.add(event);
        }
        history
    }

    /// Evicts the oldest events until `event` fits, and returns them.
    pub(crate) fn evict_for(&mut self, event: &Event) -> Vec<Arc<Event>> {
        let mut removed = Vec::new();
        let more = event.bytes();
        while self.events.len() >= CAPACITY || self.bytes + more > limits::V2_HISTORY_BYTES {
            let Some(old) = self.events.pop_front() else { break };
            self.bytes -= old.bytes();
            removed.push(old);
        }
        debug_assert!(!self.events.is_empty() || self.bytes == 0, "an empty history accounts for no bytes");
        removed
    }

    pub(crate) fn add(&mut self, event: Arc<Event>) {
        self.bytes += event.bytes();
        self.events.push_back(event);
        debug_assert!(
            self.events.len() <= CAPACITY,
            "the history has no more events than it has records for"
        );
    }

    pub(crate) fn events(&self) -> impl ExactSizeIterator<Item = &Arc<Event>> {
        self.events.iter()
    }

    /// Indexes of the oldest and the newest; 0, 0 while there is none.
    pub(crate) fn bounds(&self) -> (u64, u64) {
        let index = |event: Option<&Arc<Event>>| event.map_or(0, |event| event.index());
        (index(self.events.front()), index(self.events.back()))
    }

    /// The first event at or after `index` that matches a watch of `key`.
    pub(crate) fn scan(&self, key: &str, recursive: bool, index: u64) -> Result<Option<Arc<Event>>, V2Error> {
        let (start, last) = self.bounds();
        if index < start {
            let cause = format!("the requested history has been cleared [{start}/{index}]");
            return Err(V2Error::request(Code::EventIndexCleared, cause));
        }
        if index > last {
            return Ok(None);
        }
        let below = if key == "/" { key.to_owned() } else { format!("{key}/") };
        let skip = usize::try_from(index - start).unwrap_or(usize::MAX);
        let found = self.events.iter().skip(skip).filter(|event| !event.refresh).find(|event| {
            event.key() == key
                || recursive && event.key().starts_with(&below)
                || event.removed_dir().is_some_and(|dir| key.starts_with(dir))
        });
        Ok(found.cloned())
    }
}
