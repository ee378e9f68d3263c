//! The replies sent to a stream.

use crate::{EventSet, chunk::MissingPrevious};
use bytes::Bytes;
use oxetcd_api::Event;
use std::borrow::Cow;

/// The watch id of replies that belong to no watcher: refused creations and requested progress.
pub(crate) const NO_WATCH_ID: i64 = -1;

/// One reply of the hub to one stream.
#[derive(Clone, Debug)]
pub struct WatchReply {
    /// The watcher it belongs to, or -1.
    pub watch_id: i64,
    /// The revision in the reply's header. This reply and the earlier ones have all of the watcher's events up
    /// to it, so a client may resume after it. For a synced watcher it is the store's revision. It is 0, and
    /// so absent on the wire, for [`ReplyBody::Compacted`] and [`ReplyBody::Ended`].
    pub revision: i64,
    /// Its content.
    pub body: ReplyBody,
}

/// The content of a [`WatchReply`].
#[derive(Clone, Debug)]
pub enum ReplyBody {
    /// The watcher was created; its events follow.
    Created,
    /// The watcher was not created, for this reason. On the wire: `created` and `canceled` together.
    Refused(Cow<'static, str>),
    /// The client canceled the watcher; nothing follows for it.
    Canceled,
    /// The server canceled the watcher, for this reason; nothing follows for it.
    Ended(Cow<'static, str>),
    /// The watcher needs events older than this compacted revision; nothing follows for it.
    Compacted(i64),
    /// All events of the watcher (of all the stream's watchers if the id is -1) up to the reply's revision
    /// have been sent.
    Progress,
    /// Events, one or more, in order of revision.
    Events(EventSet),
}

impl WatchReply {
    pub(crate) fn new(watch_id: i64, revision: i64, body: ReplyBody) -> Self {
        WatchReply { watch_id, revision, body }
    }

    /// The events inside; `None` for all other replies.
    pub fn events(&self) -> Option<&EventSet> {
        match &self.body {
            ReplyBody::Events(events) => Some(events),
            _ => None,
        }
    }

    /// The revision in the header of a response that ends with the revision of the event at `at`. All
    /// fragments of that response have it.
    pub(crate) fn revision_through(&self, at: usize) -> i64 {
        let unsent = self.events().and_then(|events| events.revision_after(events.revision(at)));
        unsent.map_or(self.revision, |unsent| unsent - 1)
    }

    /// Number of events inside.
    pub fn event_count(&self) -> usize {
        self.events().map_or(0, EventSet::len)
    }

    /// About how many bytes it takes on the wire, previous values not counted.
    pub fn size_bytes(&self) -> usize {
        const FIXED_BYTES: usize = 48;
        FIXED_BYTES + self.events().map_or(0, EventSet::size_bytes)
    }

    /// Looks up all wanted previous values at once, and keeps them until the slowest watcher of these events
    /// has sent them. They may be far larger than the events: unless you know their size, use
    /// [`WatchReply::into_parts`].
    ///
    /// `read` gets the events whose previous values are missing, and returns those in the same order.
    /// Watchers of the same events that call it concurrently each read them.
    ///
    /// # Errors
    /// The errors of `read`.
    pub fn look_up_previous_with<E>(
        &self,
        read: impl FnOnce(&[&Event]) -> Result<Vec<Option<Bytes>>, E>,
    ) -> Result<(), E> {
        let sets = self.events().map_or(&[][..], std::slice::from_ref);
        let missing: Vec<_> = MissingPrevious::among(sets).map(|(_, missing)| missing).collect();
        if !missing.is_empty() {
            let events: Vec<&Event> = missing.iter().map(|missing| missing.event()).collect();
            for (missing, record) in missing.iter().zip(read(&events)?) {
                missing.share(record);
            }
        }
        Ok(())
    }

    /// Whether a wanted previous value has not been looked up yet, by any watcher.
    pub fn lacks_previous(&self) -> bool {
        self.events().is_some_and(|events| events.lacking_previous().next().is_some())
    }

    /// Whether the watcher of these events asked for previous values.
    pub fn wants_previous(&self) -> bool {
        self.events().is_some_and(|events| events.previous)
    }
}
