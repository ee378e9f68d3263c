//! Functions that are kept for programs written against earlier releases.

use crate::{History, Stream, WatchReply};
use oxetcd_api::{KeyRange, etcdserverpb::WatchCreateRequest};
use std::ops::Range;

impl Stream {
    #[deprecated(note = "use `create_watcher` or `create_watcher_if`")]
    #[doc(hidden)]
    pub fn create(
        &self,
        request: &WatchCreateRequest,
        permit: impl FnOnce(&KeyRange) -> Result<(), String>,
    ) -> Option<i64> {
        self.create_watcher_if(request, permit)
    }
}

impl WatchReply {
    #[deprecated(note = "it reports no failure, and has no limit in bytes; use `into_parts`")]
    #[doc(hidden)]
    pub fn look_up_previous(&self, history: &dyn History) {
        self.share_previous(history, 0..self.event_count());
    }

    #[deprecated(note = "it reports no failure, and has no limit in bytes; use `into_parts`")]
    #[doc(hidden)]
    pub fn look_up_previous_in(&self, history: &dyn History, part: Range<usize>) {
        self.share_previous(history, part);
    }

    fn share_previous(&self, history: &dyn History, part: Range<usize>) {
        let Some(events) = self.events().filter(|events| events.previous) else { return };
        for at in part.start..part.end.min(events.len()) {
            // After a failure `lacks_previous` stays true, and the next lookup reads again.
            if let Ok(record) = events.read_previous(at, history) {
                events.share_previous(at, record);
            }
        }
    }
}
