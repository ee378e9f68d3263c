//! Watches alone: a subscriber that is too slow for its queue still gets every change.

use crate::Outcome;
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_watch::{CatchUp, Hub, MemoryHistory, QueueLimit, ReplyQueue};
use std::sync::Arc;

#[test]
fn a_slow_subscriber_catches_up() -> Outcome {
    let history = Arc::new(MemoryHistory::new());
    // With threads, the closure would wake the one that calls `catch_up`.
    let hub = Hub::new(history.clone(), || {});
    let queue = Arc::new(ReplyQueue::new(QueueLimit { replies: 2, ..QueueLimit::default() }));
    let stream = hub.open(queue.clone());
    stream.create_watcher(&WatchCreateRequest::prefix("prices/"));

    let prices: Vec<_> = (0..100).map(|price| price.to_string()).collect();
    for price in &prices {
        hub.publish([history.put("prices/tea", price.clone())]);
    }
    assert_eq!(hub.stats().slow_watchers, 1);

    let mut replies = Vec::new();
    while queue.take(usize::MAX, &mut replies) > 0 {
        stream.drained();
        while hub.catch_up(1) == CatchUp::More {}
    }
    let mut received = Vec::new();
    for (event, _) in replies.iter().filter_map(|reply| reply.events()).flat_map(|events| events.iter()) {
        received.push(event.key_value()?.value);
    }
    assert_eq!(received, prices);
    Ok(())
}
