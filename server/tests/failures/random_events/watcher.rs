//! A client that watches all keys for a whole life, as a Kubernetes controller would.
//!
//! After a lost connection it resumes at the next revision, also if the cluster was restored meanwhile. Only
//! after the error "compacted" does it list the keys again. So it holds a wrong state unless it gets every event
//! or that error. Its log also tells the other checks what the keys were at any revision.

use crate::harness::{
    ask::{ANSWER_LIMIT, connect, within},
    load::{Endpoints, Write},
    member::LIMIT,
};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion},
    mvccpb::KeyValue,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, watch_client::WatchClient};
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_stream::StreamExt;
use tonic::Status;

/// As the key and as the end of a range, this selects all keys.
const ALL: Bytes = Bytes::from_static(b"\0");
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

pub(super) type Keys = BTreeMap<Bytes, KeyValue>;

/// The revisions that the watcher has followed without an error.
struct Span {
    first: i64,
    last: i64,
    /// The keys at revision `first`.
    keys: Keys,
    /// The later changes. A deletion has the version 0.
    changes: Vec<KeyValue>,
}

pub(super) struct Watcher {
    spans: watch::Receiver<Vec<Span>>,
    _task: JoinSet<()>,
}

impl Watcher {
    pub(super) fn start(endpoints: Endpoints) -> Watcher {
        let (log, spans) = watch::channel(Vec::new());
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut follower = Follower { log, must_list: true };
            for turn in 0..usize::MAX {
                let urls = endpoints.borrow().clone();
                if let Some(url) = urls.get(turn % urls.len().max(1)) {
                    // Any member may be down, so the next one is tried.
                    let _ = follower.follow(url).await;
                }
                sleep(RECONNECT_PAUSE).await;
            }
        });
        Watcher { spans, _task: task }
    }

    /// The highest revision that it has seen.
    pub(super) fn revision(&self) -> i64 {
        last_revision(&self.spans.borrow())
    }

    /// Waits until it has seen `revision`, or a later one.
    pub(super) async fn reach(&mut self, revision: i64) {
        let reached = timeout(LIMIT, self.spans.wait_for(|spans| last_revision(spans) >= revision));
        let is_reached = reached.await.is_ok_and(|spans| spans.is_ok());
        assert!(is_reached, "the watcher is at revision {}, and not at {revision}", self.revision());
    }

    /// The keys at `revision`; `None` if a compaction has made the watcher skip it.
    pub(super) fn keys_at(&self, revision: i64) -> Option<Keys> {
        let spans = self.spans.borrow();
        let span = spans.iter().find(|span| (span.first..=span.last).contains(&revision))?;
        let mut keys = span.keys.clone();
        for change in span.changes.iter().take_while(|change| change.mod_revision <= revision) {
            match change.version {
                0 => keys.remove(&change.key),
                _ => keys.insert(change.key.clone(), change.clone()),
            };
        }
        Some(keys)
    }

    /// Asserts that an acknowledged write was the change of its revision, unless the watcher has skipped that.
    pub(super) fn assert_has_seen(&self, write: &Write) {
        let spans = self.spans.borrow();
        let span = spans.iter().find(|span| (span.first + 1..=span.last).contains(&write.revision));
        let Some(span) = span else { return };
        let change =
            &span.changes[span.changes.partition_point(|change| change.mod_revision < write.revision)];
        let value = write.value.map(|value| value.to_string()).unwrap_or_default();
        assert!(change.key == write.key && change.value == value, "{write:?} is lost: {change:?}");
    }
}

fn last_revision(spans: &[Span]) -> i64 {
    spans.last().map_or(0, |span| span.last)
}

/// Reads all keys at `revision`, or at the current one if that is 0. Also returns the current revision.
pub(super) async fn list(url: &str, revision: i64) -> Result<(Keys, i64), Status> {
    let request = RangeRequest { key: ALL, range_end: ALL, revision, ..Default::default() };
    let mut client = KvClient::new(connect(url).await?).max_decoding_message_size(usize::MAX);
    let response = within(ANSWER_LIMIT, client.range(request)).await?;
    let keys = response.kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
    Ok((keys, response.header.unwrap_or_default().revision))
}

struct Follower {
    log: watch::Sender<Vec<Span>>,
    must_list: bool,
}

impl Follower {
    /// Watches at one member, until the stream ends.
    async fn follow(&mut self, url: &str) -> Result<(), Status> {
        if self.must_list {
            let (keys, revision) = list(url, 0).await?;
            let seen = last_revision(&self.log.borrow());
            assert!(revision >= seen, "{url} is at revision {revision}, but the watcher has seen {seen}");
            let span = Span { first: revision, last: revision, keys, changes: Vec::new() };
            self.log.send_modify(|spans| spans.push(span));
            self.must_list = false;
        }
        let start_revision = last_revision(&self.log.borrow()) + 1;
        let create = WatchCreateRequest { key: ALL, range_end: ALL, start_revision, ..Default::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(request).chain(tokio_stream::pending());
        let mut client = WatchClient::new(connect(url).await?).max_decoding_message_size(usize::MAX);
        let mut responses = within(ANSWER_LIMIT, client.watch(requests)).await?;
        while let Some(response) = responses.message().await? {
            if response.canceled {
                self.must_list = response.compact_revision > 0;
                break;
            }
            let changes: Vec<KeyValue> = response.events.into_iter().filter_map(|event| event.kv).collect();
            self.log.send_modify(|spans| {
                let span = spans.last_mut().expect("the keys were listed");
                // Every revision changes a key, and its changes arrive in one response.
                for revision in changes.chunk_by(|a, b| a.mod_revision == b.mod_revision) {
                    assert_eq!(revision[0].mod_revision, span.last + 1, "{url} skips or repeats a revision");
                    span.last += 1;
                }
                span.changes.extend(changes);
            });
        }
        Ok(())
    }
}
