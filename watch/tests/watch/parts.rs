//! Previous values that are large, or cannot be read.

use crate::common::{Client, Op, World, request};
use oxetcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use oxetcd_watch::{Header, WatchReply};
use prost::Message;
use std::sync::atomic::Ordering;

/// A new watcher of all keys since revision `from`, and its first reply with events.
fn first_reply(world: &World, from: i64, fragment: bool) -> (Client, WatchReply) {
    let client = world.client();
    let mut replies = Vec::new();
    client.create(&WatchCreateRequest { prev_kv: true, fragment, ..request(("a", "z"), from) });
    world.settle();
    client.queue.take(1, &mut replies);
    (client, replies.remove(0))
}

/// The number of previous values in each part of `reply`, and whether its last message is a fragment.
fn read_parts(world: &World, reply: WatchReply) -> Vec<(usize, bool)> {
    let mut parts = reply.into_parts();
    let mut found = Vec::new();
    let mut responses: Vec<WatchResponse> = Vec::new();
    while let Some(part) = parts.read_next(&*world.store).unwrap() {
        let mut count = 0;
        let mut is_fragment = false;
        for frame in part.into_frames(Header::default(), usize::MAX) {
            let mut bytes = Vec::new();
            frame.encode(&mut bytes);
            let response = WatchResponse::decode(&bytes[..]).unwrap();
            count += response.events.iter().flat_map(|event| &event.prev_kv).count();
            is_fragment = response.fragment;
            if let Some(earlier) = responses.last() {
                let [before, now] = [earlier, &response].map(|it| it.header.unwrap().revision);
                assert!(if earlier.fragment {
                    before == now
                } else {
                    before < response.events[0].revision()
                });
            }
            responses.push(response);
        }
        found.push((count, is_fragment));
    }
    found
}

#[test]
fn parts_end_between_revisions_unless_one_is_large_and_may_be_fragmented() {
    let world = World::new();
    let large = "v".repeat(600_000);
    for (keys, value) in [(["a", "b", "c"], "v"), (["d", "e", "f"], &large), (["g", "h", "i"], &large)] {
        world.txn(&keys.map(|key| Op::Put(key, value)));
    }
    let from = world.txn(&["a", "b", "c"].map(Op::Delete));
    for key in ["d", "e", "f"] {
        world.delete(key);
    }
    world.txn(&["g", "h", "i"].map(Op::Delete));
    let (_whole, stuck) = first_reply(&world, from, false);
    let (_fragmented, reply) = first_reply(&world, from, true);
    assert_eq!(read_parts(&world, reply), [(5, false), (3, true), (1, false)]);
    assert_eq!(read_parts(&world, stuck.clone()), [(5, false), (4, false)]);
    assert!(stuck.lacks_previous() && world.hub.memory_bytes() < 100_000, "the shared events keep none");
}

#[test]
fn a_failed_read_of_a_previous_value_can_be_repeated() {
    let world = World::new();
    world.put("a", "old");
    let (_client, reply) = first_reply(&world, world.put("a", "new"), false);
    let mut parts = reply.into_parts();
    world.store.previous_broken.store(true, Ordering::SeqCst);
    assert!(parts.read_next(&*world.store).is_err());

    world.store.previous_broken.store(false, Ordering::SeqCst);
    assert_eq!(read_parts(&world, parts.read_next(&*world.store).unwrap().unwrap()), [(1, false)]);
}
