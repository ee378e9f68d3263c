//! Watchers whose clients read become synced, although a write is published during every round of catching
//! up.

use crate::common::{Client, World, request};
use oxetcd_api::KeyRange;
use oxetcd_watch::{
    QueueLimit,
    contract::{Failure, check_steps, holds, proptest::prelude::*, same},
};
use std::{collections::BTreeMap, sync::atomic::Ordering};

const KEYS: [&str; 3] = ["a", "b", "c"];
const RANGES: [(&str, &str); 5] = [("a", ""), ("b", ""), ("c", ""), ("a", "c"), ("b", "d")];
const UNWATCHED_KEY: &str = "other";
const STREAMS: usize = 2;
/// Far more than any case needs.
const MAX_ROUNDS: usize = 200;

/// Runs one round, and puts `key` during its first read, or after the round if it reads nothing.
fn round_beside_put(world: &World, key: &'static str, value: String) {
    let hub = world.hub.clone();
    let store = world.store.clone();
    let put = move || hub.publish([store.put(key, &value)]);
    *world.store.during_read.lock().unwrap() = Some(Box::new(put));
    world.hub.catch_up(1);
    let unused = world.store.during_read.lock().unwrap().take();
    if let Some(put) = unused {
        put();
    }
}

/// Takes the queued replies of a client, and appends the revisions of their events by watcher.
fn read_into(client: &Client, revisions: &mut BTreeMap<i64, Vec<i64>>) {
    for response in client.read() {
        let events = response.events.iter().map(|event| event.revision());
        revisions.entry(response.watch_id).or_default().extend(events);
    }
}

#[derive(Clone, Debug)]
enum Step {
    Put(&'static str),
    /// Creates a watcher that starts at the first revision.
    Watch {
        stream: usize,
        range: (&'static str, &'static str),
    },
    SetIndexed(bool),
}

/// Runs the steps, then puts `busy_keys` in turn until all watchers are synced.
fn check_liveness(limit: QueueLimit, busy_keys: &[&'static str]) -> Result<(), Failure> {
    let step = prop_oneof![
        4 => prop::sample::select(&KEYS[..]).prop_map(Step::Put),
        4 => (0..STREAMS, prop::sample::select(&RANGES[..])).prop_map(|(stream, range)| Step::Watch { stream, range }),
        1 => any::<bool>().prop_map(Step::SetIndexed),
    ];
    check_steps(Default::default(), prop::collection::vec(step, 1..40), |steps| {
        let world = World::new();
        let clients = [(); STREAMS].map(|()| world.client_with(limit));
        let mut written_keys = Vec::new();
        let mut watchers = Vec::new();
        for step in steps {
            match *step {
                Step::Put(key) => {
                    world.put(key, "v");
                    written_keys.push(key);
                }
                Step::Watch { stream, range } => {
                    let id = clients[stream].stream.create_watcher(&request(range, 1)).expect("valid");
                    watchers.push((stream, id, KeyRange::new(range.0.into(), range.1.into())));
                }
                Step::SetIndexed(is_indexed) => world.store.indexed.store(is_indexed, Ordering::Relaxed),
            }
        }
        let mut received = [(); STREAMS].map(|()| BTreeMap::new());
        let mut is_synced = false;
        for key in busy_keys.iter().cycle().take(MAX_ROUNDS) {
            round_beside_put(&world, key, "v".to_owned());
            written_keys.push(*key);
            is_synced = world.hub.stats().slow_watchers == 0;
            for (client, revisions) in clients.iter().zip(&mut received) {
                read_into(client, revisions);
            }
            if is_synced {
                break;
            }
        }
        holds("all watchers become synced", is_synced)?;
        watchers.iter().try_for_each(|(stream, id, range)| {
            let matching = written_keys.iter().zip(2..).filter(|(key, _)| range.contains(key.as_bytes()));
            let expected: Vec<i64> = matching.map(|(_, revision)| revision).collect();
            same("the revisions that a watcher got", &received[*stream][id], &expected)
        })
    })
}

#[test]
fn watchers_of_small_queues_become_synced_beside_unrelated_writes() -> Result<(), Failure> {
    check_liveness(QueueLimit { replies: 1, size_bytes: 200 }, &[UNWATCHED_KEY])
}

#[test]
fn watchers_become_synced_beside_writes_of_their_own_keys() -> Result<(), Failure> {
    check_liveness(QueueLimit::default(), &["b"])?;
    check_liveness(QueueLimit::default(), &["a", UNWATCHED_KEY, "c", "b"])
}

#[test]
fn a_large_write_during_a_round_delays_only_its_own_watchers() {
    for (value_bytes, slow_watchers) in [(1_000_000, 0), (1_100_000, 1)] {
        let world = World::new();
        let client = world.client();
        let busy = client.watch(("a", ""), 1);
        client.watch(("b", ""), 1);
        round_beside_put(&world, "a", "v".repeat(value_bytes));
        assert_eq!(world.hub.stats().slow_watchers, slow_watchers);
        world.settle();
        let mut received = BTreeMap::new();
        read_into(&client, &mut received);
        assert_eq!(received, BTreeMap::from([(busy, vec![2])]));
    }
}

#[test]
fn a_snapshot_during_a_round_loses_no_event() {
    let world = World::new();
    let client = world.client();
    client.watch(("a", ""), 1);
    let hub = world.hub.clone();
    let store = world.store.clone();
    let install_snapshot = move || {
        store.put("a", "1");
        hub.reset();
        hub.publish([store.put("a", "2")]);
    };
    *world.store.during_read.lock().unwrap() = Some(Box::new(install_snapshot));
    world.settle();
    assert_eq!(client.brief(), ["0@3 +a=1:2 +a=2:3"]);
}

#[test]
fn watchers_that_stay_behind_take_turns_with_the_blocked_ones() {
    const WATCHERS: usize = 20;
    const REVISIONS: usize = 500;
    let world = World::new();
    world.store.step.store(1, Ordering::Relaxed);
    for _ in 0..REVISIONS {
        world.put("a", &"v".repeat(100));
    }
    let client = world.client_with(QueueLimit { replies: 1, size_bytes: 1000 });
    for _ in 0..WATCHERS {
        client.stream.create_watcher(&request(("a", ""), 2));
    }
    let mut received = BTreeMap::new();
    for _ in 0..MAX_ROUNDS {
        read_into(&client, &mut received);
        world.hub.catch_up(1);
    }
    let counts: Vec<usize> = received.values().map(Vec::len).collect();
    let most = counts.iter().max().expect("there are watchers");
    assert!(counts.iter().all(|count| 2 * count > *most), "{counts:?}");
}
