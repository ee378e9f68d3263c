//! The work and the memory that lagging watchers cost: revisions examined and bytes held.

use crate::common::{Client, Op, World, request};
use std::sync::atomic::Ordering;

fn key(number: usize) -> String {
    format!("/k/{number:06}")
}

/// A history of `revisions` puts, in which key 0 comes last.
fn world_of(revisions: usize) -> World {
    let world = World::new();
    for number in (0..revisions).rev() {
        world.put(&key(number), "v");
    }
    world
}

/// Reads until nothing is left, and counts the events.
fn drain(world: &World, client: &Client) -> usize {
    let mut events = 0;
    loop {
        let responses = client.take(64);
        events += responses.iter().map(|response| response.events.len()).sum::<usize>();
        world.settle();
        if responses.is_empty() && client.queue.is_empty() {
            return events;
        }
    }
}

#[test]
fn lagging_watchers_share_a_pass_in_whatever_order_they_come() {
    const REVISIONS: usize = 30_000;
    let starts: [fn(usize) -> usize; 4] =
        [|_| 2, |number| 2 + 20 * number, |number| 20 * (1000 - number), |number| 2 + number * 7919 % 20_000];
    let world = world_of(REVISIONS);
    for (start, suffix) in starts.into_iter().flat_map(|start| [(start, None), (start, Some("z"))]) {
        let client = world.client();
        for number in 0..1000 {
            let end = suffix.map(|suffix| key(number) + suffix).unwrap_or_default();
            client.stream.create_watcher(&request((&key(number), &end), start(number) as i64));
        }
        client.read();
        assert_eq!(drain(&world, &client), 1000);
        let examined = world.store.examined.swap(0, Ordering::Relaxed);
        assert!(examined <= 2 * REVISIONS, "{examined}");
    }
}

#[test]
fn an_indexed_range_costs_only_its_own_events() {
    let world = world_of(2000);
    world.store.indexed.store(true, Ordering::Relaxed);
    for number in 0..20 {
        let client = world.client();
        client.watch((&key(number), ""), 2);
        assert_eq!(drain(&world, &client), 1);
    }
    assert_eq!(world.store.examined.load(Ordering::Relaxed), 20);
}

#[test]
fn the_watchers_of_a_full_stream_catch_up_together() {
    let world = World::new();
    let client = world.client();
    for number in 0..2000 {
        client.watch((&key(number), ""), 0);
    }
    for number in 0..10_000 {
        world.put(&key(number % 2000), "v");
    }
    assert_eq!(drain(&world, &client), 10_000);
    let examined = world.store.examined.load(Ordering::Relaxed);
    assert!(examined <= 6 * 10_000, "{examined}");
}

#[test]
fn stuck_streams_stay_within_the_limit_and_starve_no_other() {
    const LIMIT_BYTES: usize = 4 << 20;
    let world = World::new();
    let value = "v".repeat(20_000);
    world.hub.set_memory_limit(LIMIT_BYTES);
    let stuck: Vec<Client> = (0..20).map(|_| world.client()).collect();
    for (number, client) in stuck.iter().enumerate() {
        client.watch((&key(number), ""), 0);
    }
    let quick = world.client();
    quick.watch(("/k/", "/k0"), 0);
    for number in 0..1000 {
        world.put(&key(number % 20), &value);
        assert_eq!(drain(&world, &quick), 1);
        let held = world.hub.memory_bytes();
        assert!(held <= LIMIT_BYTES + stuck.len() * 40_000, "{held}");
    }
    assert!(world.hub.memory_bytes() > LIMIT_BYTES / 2);
    for client in &stuck {
        assert_eq!(drain(&world, client), 50);
    }
    assert_eq!(world.hub.memory_bytes(), 0);
}

#[test]
fn a_shared_event_and_its_previous_value_count_once() {
    let world = World::new();
    let value = "v".repeat(100_000);
    world.put("a", &value);
    let clients: Vec<Client> = (0..10).map(|_| world.client()).collect();
    for client in &clients {
        client
            .create(&oxetcd_api::etcdserverpb::WatchCreateRequest { prev_kv: true, ..request(("a", ""), 0) });
    }
    world.put("a", &value);
    assert_eq!(world.hub.memory_bytes() / 100_000, 1);
    assert_eq!(drain(&world, &clients[0]) + drain(&world, &clients[1]), 2);
    assert_eq!(world.hub.memory_bytes() / 100_000, 2);
    drop(clients);
    assert_eq!(world.hub.memory_bytes(), 0);
}

#[test]
fn overlapping_ranges_share_a_large_revision() {
    const KEYS: usize = 3000;
    let world = World::new();
    let keys: Vec<String> = (0..KEYS).map(key).collect();
    world.txn(&keys.iter().map(|key| Op::Put(key, "")).collect::<Vec<_>>());
    let clients: Vec<Client> = (0..300).map(|_| world.client()).collect();
    for (client, key) in clients.iter().zip(&keys) {
        client.watch((key, "/k0"), 0);
    }
    // Two deletions, of the upper half and then of the lower.
    let (lower, upper) = keys.split_at(KEYS / 2);
    let held = allocation_counter::measure(|| {
        world.txn(&upper.iter().chain(lower).map(|key| Op::Delete(key)).collect::<Vec<_>>());
    });
    assert!(held.bytes_max < 1000 * KEYS as u64, "{held:?}");
    for number in [0, 299] {
        let events = clients[number].read().into_iter().flat_map(|response| response.events);
        let received = events.map(|event| event.kv.unwrap().key);
        assert!(received.eq(upper.iter().chain(&lower[number..]).map(String::as_bytes)));
    }
}

#[test]
fn a_shuffled_revision_under_overlapping_ranges_is_mostly_left_to_the_catch_up() {
    const KEYS: usize = 3001;
    const WATCHERS: usize = 400;
    let world = World::new();
    let keys: Vec<String> = (0..KEYS).map(|number| key(number * 7 % KEYS)).collect();
    let clients: Vec<Client> = (0..WATCHERS).map(|_| world.client()).collect();
    for (number, client) in clients.iter().enumerate() {
        client.watch((key(number).as_str(), "/k0"), 0);
    }
    let publishing = allocation_counter::measure(|| {
        world.txn(&keys.iter().map(|key| Op::Put(key, "")).collect::<Vec<_>>());
    });
    // A run takes 16 bytes, and each watcher has one for nearly every key.
    assert!(publishing.bytes_total < 16 * (KEYS * WATCHERS) as u64, "{publishing:?}");
    world.settle();
    for number in [0, WATCHERS - 1] {
        let events = clients[number].read().into_iter().flat_map(|response| response.events);
        let expected = keys.iter().filter(|other| **other >= key(number)).map(String::as_bytes);
        assert!(events.map(|event| event.kv.unwrap().key).eq(expected));
    }
}
