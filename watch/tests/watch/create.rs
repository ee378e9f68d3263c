//! A watcher that is created while the store advances.

use crate::common::{Store, request};
use bytes::Bytes;
use oxetcd_api::{Event, KeyRange};
use oxetcd_watch::{CatchUp, History, HistoryError, Hub, QueueLimit, ReadLimit, ReplyQueue};
use std::sync::Arc;

/// Applies a put after each reading of its revision.
#[derive(Default)]
struct Busy(Store);

impl History for Busy {
    fn current_revision(&self) -> i64 {
        self.0.put("a", "v").revision - 1
    }

    fn compacted_revision(&self) -> i64 {
        self.0.compacted_revision()
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        self.0.events(range, from_rev, to_rev, limit, visit)
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        self.0.previous(key, mod_rev)
    }
}

#[test]
fn events_start_right_after_the_created_revision() {
    let hub = Hub::new(Arc::new(Busy::default()), || {});
    let queue = Arc::new(ReplyQueue::new(QueueLimit::default()));
    let stream = hub.open(queue.clone());
    stream.create_watcher(&request(("a", ""), 0));
    for _ in 0..3 {
        hub.reset();
    }
    while matches!(hub.catch_up(1), CatchUp::More) {}
    let mut replies = Vec::new();
    queue.take(usize::MAX, &mut replies);
    let (first, _) = replies[1].events().expect("events").iter_from(0).next().expect("an event");
    assert_eq!(first.revision.main, replies[0].revision + 1);
}
