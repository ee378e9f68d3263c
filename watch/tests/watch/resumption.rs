//! A stream may be ended only if etcd's Go client would resume each of its watchers exactly.

use crate::common::{Client, World, request};
use oxetcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse, watch_create_request::FilterType};
use oxetcd_watch::{History, internal::Resumption};
use proptest::prelude::*;
use std::sync::atomic::Ordering;

fn verdict(client: &Client) -> Resumption {
    client.stream.check_creations();
    client.stream.resumption()
}

/// One watcher, as that client tracks it.
struct GoWatcher {
    request: WatchCreateRequest,
}

impl GoWatcher {
    fn receive(&mut self, response: &WatchResponse) {
        let header_revision = response.header.unwrap().revision;
        let revisions = response.events.iter().map(|event| event.kv.as_ref().unwrap().mod_revision);
        let start = &mut self.request.start_revision;
        match revisions.max() {
            Some(last) => *start = last + 1,
            None if !response.created => *start = header_revision + 1,
            None if *start == 0 => *start = header_revision,
            None => {}
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Put(&'static str),
    Compact,
    RequestProgress,
    Tick,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let all = vec![
        Step::Put("a"),
        Step::Put("b"),
        Step::Put("b"),
        Step::Compact,
        Step::RequestProgress,
        Step::Tick,
    ];
    prop::collection::vec(prop::sample::select(all), 0..5)
}

fn run(world: &World, client: &Client, steps: &[Step]) {
    for step in steps {
        match step {
            Step::Put(key) => _ = world.put(key, "v"),
            Step::Compact => world.store.compact(world.store.current_revision()),
            Step::RequestProgress => client.stream.request_progress(),
            Step::Tick => client.stream.tick(),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    /// The watcher is resumed whatever the verdict, which must have foretold the result.
    #[test]
    fn a_stream_is_safe_exactly_if_resuming_it_changes_nothing(
        before in steps(),
        after in steps(),
        start_offset in prop::option::of(0..3_i64),
        progress_notify: bool,
        skips_puts in prop::bool::weighted(0.1),
    ) {
        let world = World::new();
        let client = world.client();
        run(&world, &client, &before);
        let start = start_offset.map_or(0, |offset| world.store.current_revision() + offset);
        let filters = skips_puts.then_some(FilterType::Noput.into()).into_iter().collect();
        let request = WatchCreateRequest { progress_notify, filters, ..request(("a", ""), start) };
        client.stream.create_watcher(&request);
        world.settle();
        run(&world, &client, &after);
        let mut watcher = GoWatcher { request };
        for response in &client.read() {
watcher.receive(response);
}

        let verdict = verdict(&client);
        client.stream.prepare_resumption();
        let parting = client.read();
        prop_assert!(progress_notify || parting.is_empty());
        for response in &parting {
watcher.receive(response);
}

        let resumed = world.client();
        resumed.stream.create_watcher(&watcher.request);
        world.settle();
        let is_unharmed = resumed.read().len() == 1;
        prop_assert_eq!(verdict, if is_unharmed { Resumption::Safe } else { Resumption::Unsafe });
    }
}

#[test]
fn one_unsafe_watcher_makes_its_stream_unsafe_to_resume() {
    let world = World::new();
    world.put("a", "1");
    let client = world.client();
    assert_eq!(client.stream.resumption(), Resumption::Safe);
    client.watch(("b", ""), 0);
    assert_eq!(client.stream.resumption(), Resumption::Unchecked);
    assert_eq!(verdict(&client), Resumption::Safe);
    let repeating = client.watch(("a", "z"), 0);
    client.watch(("c", ""), 0);
    assert_eq!(verdict(&client), Resumption::Unsafe);
    client.stream.cancel(repeating);
    assert_eq!(client.stream.resumption(), Resumption::Safe);
}

#[test]
fn a_progress_reply_moves_only_the_watchers_that_got_it() {
    let world = World::new();
    world.put("a", "1");
    let client = world.client();
    client.watch(("a", ""), 0);
    client.stream.request_progress();
    assert_eq!(verdict(&client), Resumption::Safe);
    client.watch(("a", "z"), 0);
    assert_eq!(verdict(&client), Resumption::Unsafe);
    client.stream.request_progress();
    assert_eq!(verdict(&client), Resumption::Safe);
}

#[test]
fn stream_is_unsafe_to_resume_while_a_watcher_lags() {
    let world = World::new();
    world.put("a", "1");
    let client = world.client();
    client.watch(("a", ""), 2);
    assert_eq!(verdict(&client), Resumption::Unsafe);
    world.settle();
    assert_eq!(verdict(&client), Resumption::Safe);
}

#[test]
fn a_failed_read_is_not_taken_for_the_absence_of_an_event() {
    let world = World::new();
    world.put("a", "1");
    let client = world.client();
    client.watch(("a", ""), 0);
    world.store.broken.store(true, Ordering::Relaxed);
    assert_eq!(verdict(&client), Resumption::Unchecked);
    world.store.broken.store(false, Ordering::Relaxed);
    assert_eq!(verdict(&client), Resumption::Unsafe);
}

#[test]
fn a_watcher_with_an_event_of_the_current_revision_gets_no_final_progress() {
    let world = World::new();
    let client = world.client();
    for key in ["a", "b"] {
        client.create(&WatchCreateRequest { progress_notify: true, ..request((key, ""), 0) });
    }
    world.put("a", "1");
    client.stream.prepare_resumption();
    assert_eq!(client.brief(), ["0@2 +a=1:2", "1@2"]);
}

/// The client would resume after the notification's revision, and so skip the events that it has not got yet.
#[test]
fn a_watcher_that_is_behind_gets_no_final_progress() {
    let notifying = |start| WatchCreateRequest { progress_notify: true, ..request(("a", ""), start) };
    let world = World::new();
    let slow = world.slow_client(2);
    slow.create(&notifying(0));
    for value in ["1", "2", "3", "4", "5"] {
        world.put("a", value);
    }
    let catching_up = world.client();
    catching_up.create(&notifying(2));

    for client in [slow, catching_up] {
        assert_eq!(verdict(&client), Resumption::Unsafe);
        client.stream.prepare_resumption();
        assert!(client.read().iter().all(|response| !response.events.is_empty()));
    }
}

/// The client would resume before its start revision, and get events that it has not asked for.
#[test]
fn a_watcher_of_a_future_revision_gets_no_final_progress() {
    let world = World::new();
    let client = world.client();
    client.create(&WatchCreateRequest { progress_notify: true, ..request(("a", ""), 10) });
    world.put("a", "1");
    client.stream.prepare_resumption();
    assert_eq!(client.brief(), [""; 0]);
}
