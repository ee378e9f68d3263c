//! Reads the previous values of a reply in parts of bounded size.
//!
//! The hub bounds a reply by its events alone, and a short deletion may have replaced a large value. Each
//! part has its own previous values. If those were kept with the shared events, a stuck watcher would hold
//! all that the others have read.

use crate::{EventSet, History, HistoryError, ReplyBody, WatchReply};
use bytes::Bytes;

/// A part ends with the revision that reaches this size. A revision of this size is split, if the watcher
/// allows fragments.
const PART_BYTES: usize = 1 << 20;

/// The unread parts of a reply; see [`WatchReply::into_parts`].
#[derive(Clone, Debug)]
pub struct Parts {
    /// `None` after the last part.
    reply: Option<WatchReply>,
    next_event: usize,
}

impl WatchReply {
    /// Splits the reply into replies of about 1 MiB that have their previous values. A reply that lacks none
    /// is its only part.
    ///
    /// A revision is split only if it is that large by itself, and the watcher asked for fragments.
    pub fn into_parts(self) -> Parts {
        Parts { reply: Some(self), next_event: 0 }
    }

    /// Whether the next of the [parts](WatchReply::into_parts) continues this one's last revision.
    pub fn is_fragment(&self) -> bool {
        self.events().is_some_and(|events| events.is_continued)
    }
}

impl Parts {
    /// The next part; `None` after the last. It may read from disk, so call it on the stream's own task.
    ///
    /// # Errors
    /// Those of [`History::try_previous`]. Nothing is lost: the next call reads the same part.
    pub fn read_next(&mut self, history: &dyn History) -> Result<Option<WatchReply>, HistoryError> {
        let reply = self.reply.as_ref().filter(|reply| self.next_event > 0 || reply.lacks_previous());
        let Some(reply @ WatchReply { watch_id, body: ReplyBody::Events(events), .. }) = reply else {
            return Ok(self.reply.take());
        };
        let own = read_part(events, self.next_event, history)?;
        self.next_event += own.len();
        let revision = reply.revision_through(self.next_event - 1);
        let part = WatchReply::new(*watch_id, revision, ReplyBody::Events(own));
        if self.next_event == events.len() {
            self.reply = None;
        }
        Ok(Some(part))
    }
}

/// Reads the part that begins at position `from`.
fn read_part(events: &EventSet, from: usize, history: &dyn History) -> Result<EventSet, HistoryError> {
    let mut part = Vec::new();
    let mut part_bytes = 0;
    let mut revision_bytes = 0;
    let mut revision = 0;
    for (at, (event, _)) in (from..).zip(events.iter_from(from)) {
        if event.revision.main != revision {
            // The earlier fragments have announced that their response ends with this revision.
            if part_bytes >= PART_BYTES || (at > from && events.continues_revision(from)) {
                break;
            }
            (revision, revision_bytes) = (event.revision.main, 0);
        } else if events.fragment && revision_bytes >= PART_BYTES {
            return Ok(events.with_own(part, true));
        }
        let previous = events.read_previous(at, history)?;
        let bytes = event.kv.len() + previous.as_ref().map_or(0, Bytes::len);
        part_bytes += bytes;
        revision_bytes += bytes;
        part.push((event.clone(), previous));
    }
    Ok(events.with_own(part, false))
}
