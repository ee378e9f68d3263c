//! Many watchers on one stream while authentication is on.

use crate::access::{
    client::{World, by},
    holes::take_away,
    races::race,
};
use oxetcd_api::etcdserverpb::{self as pb, watch_request::RequestUnion};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

const DEADLINE: Duration = Duration::from_secs(120);
const BEFORE_SEND: &str = "beforeSendWatchResponse";

/// A stream of the user `part`.
struct Watches {
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    answers: Streaming<pb::WatchResponse>,
}

impl Watches {
    async fn open(world: &World) -> Watches {
        let (requests, queue) = mpsc::unbounded_channel();
        let stream = by(Some(&world.log_in("part").await), UnboundedReceiverStream::new(queue));
        Watches { requests, answers: world.watch().watch(stream).await.expect("a stream").into_inner() }
    }

    fn create(&self, key: &str, start_revision: i64) {
        let create =
            pb::WatchCreateRequest { key: key.to_owned().into(), start_revision, ..Default::default() };
        self.send(RequestUnion::CreateRequest(create));
    }

    fn create_with_id(&self, watch_id: i64, start_revision: i64) {
        let create =
            pb::WatchCreateRequest { key: "b".into(), watch_id, start_revision, ..Default::default() };
        self.send(RequestUnion::CreateRequest(create));
    }

    fn cancel(&self, watch_id: i64) {
        self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
    }

    fn send(&self, request: RequestUnion) {
        self.requests.send(pb::WatchRequest { request_union: Some(request) }).expect("the stream is open");
    }

    async fn next(&mut self) -> pb::WatchResponse {
        let answer = tokio::time::timeout(DEADLINE, self.answers.message()).await;
        answer.expect("in time").expect("no error").expect("not the end")
    }
}

/// CPU time of the server, user and system, in hundredths of a second.
#[cfg(target_os = "linux")]
fn cpu_ticks(world: &World) -> u64 {
    oxetcd_testkit::usage::cpu_time(world.server.pid()).expect("the server runs").as_millis() as u64 / 10
}

#[tokio::test]
#[cfg(target_os = "linux")]
#[ignore = "full tier"]
async fn a_watch_costs_the_same_however_many_its_stream_has() {
    let world = World::new(&[]).await;
    let mut watches = Watches::open(&world).await;
    let mut costs = Vec::new();
    for round in 0..24 {
        let before = cpu_ticks(&world);
        for batch in 0..10 {
            for number in 0..100 {
                watches.create(&format!("b/{round}/{batch}/{number}"), 0);
            }
            for _ in 0..100 {
                let answer = watches.next().await;
                assert!(answer.created && !answer.canceled, "{answer:?}");
            }
        }
        costs.push(cpu_ticks(&world) - before);
    }
    // Scanning every earlier watcher would make each of the last rounds cost forty times the first.
    assert!(costs[20..].iter().any(|cost| *cost <= 8 * costs[0] + 20), "ticks per thousand: {costs:?}");
}

#[tokio::test]
async fn compacted_watcher_is_not_cancelled_again_on_revoke() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    world.put(Some(&root), "b").await.expect("put");
    let compaction = pb::CompactionRequest { revision: 2, physical: true };
    world.kv().compact(by(Some(&root), compaction)).await.expect("compacted");
    let mut watches = Watches::open(&world).await;
    watches.create("b", 1);
    assert!(watches.next().await.created);
    assert_eq!(watches.next().await.compact_revision, 2);
    watches.create("b", 0);
    let live = watches.next().await.watch_id;

    let revoke = pb::AuthUserRevokeRoleRequest { name: "part".into(), role: "part".into() };
    world.auth().user_revoke_role(by(Some(&root), revoke)).await.expect("revoked");
    let ended = watches.next().await;
    assert!(ended.canceled && ended.watch_id == live, "{ended:?}");
    // This refusal is queued after any other cancellations that the revocation caused.
    watches.create("b", 0);
    assert_eq!(watches.next().await.watch_id, -1);
}

/// The sending half is stopped while the id changes hands, so that it sees the end of the first watcher only
/// afterwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watcher_with_a_reused_id_ends_with_its_permission() {
    // The first watcher is cancelled while it runs, or after it has ended as compacted.
    for first_start in [0, 1] {
        let world = World::new(&[]).await;
        let root = world.log_in("root").await;
        world.put(Some(&root), "b").await.expect("put");
        let compaction = pb::CompactionRequest { revision: 2, physical: true };
        world.kv().compact(by(Some(&root), compaction)).await.expect("compacted");
        let mut watches = Watches::open(&world).await;
        watches.create("b1", 0);
        assert!(watches.next().await.created);
        let reuse = async {
            watches.create_with_id(7, first_start);
            watches.cancel(7);
            watches.create_with_id(7, 0);
            watches.create("b2", 0);
            until_watchers(&world, 3).await;
        };
        race(&world, BEFORE_SEND, async { world.put(Some(&root), "b1").await.expect("put") }, reuse).await;
        while watches.next().await.watch_id != 1 {}

        take_away(&world, &root, 0).await;
        world.put(Some(&root), "b").await.expect("put");
        let mut ended = Vec::new();
        while ended.len() < 3 {
            let response = watches.next().await;
            assert!(response.canceled, "{response:?}");
            ended.push(response.watch_id);
        }
        assert!(ended.contains(&7), "{ended:?}");
    }
}

/// Neither half has noticed the revocation when the client cancels the watcher, whose event is then still
/// queued.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancellation_releases_no_event_from_after_a_revocation() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let mut watches = Watches::open(&world).await;
    watches.create_with_id(7, 0);
    assert!(watches.next().await.created);
    let revoke_and_cancel = async {
        // The receiving half then ignores further changes for a while.
        world.add_user(Some(&root), "another").await.expect("added");
        take_away(&world, &root, 0).await;
        world.put(Some(&root), "b").await.expect("put");
        watches.cancel(7);
        until_watchers(&world, 0).await;
    };
    race(&world, BEFORE_SEND, async { world.put(Some(&root), "b").await.expect("put") }, revoke_and_cancel)
        .await;
    assert_eq!(watches.next().await.events.len(), 1, "it was written before the revocation");
    let response = watches.next().await;
    assert!(response.canceled && response.events.is_empty(), "{response:?}");
}

async fn until_watchers(world: &World, count: u32) {
    let has_count =
        async || world.server.scrape().value("etcd_debugging_mvcc_watcher_total") == f64::from(count);
    assert!(oxetcd_testkit::poll::until_async(DEADLINE, Duration::from_millis(5), has_count).await);
}
