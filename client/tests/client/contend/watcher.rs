//! A client that watches the contest: from now or from the past, for a while, and again.

use super::{board::Board, vigil::insist};
use crate::members::PATIENCE;
use oxetcd_api::{
    etcdserverpb::{RangeRequest, WatchCreateRequest},
    mvccpb::Event,
};
use oxetcd_client::Client;
use prost::Message as _;
use rand::{random_bool, random_range};
use std::{
    hash::{DefaultHasher, Hasher as _},
    sync::Arc,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// What one watch received, to be compared with the history.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Received {
    pub(super) first_revision: i64,
    pub(super) last_revision: i64,
    pub(super) events: usize,
    digest: u64,
}

impl Received {
    /// `None` without events.
    pub(super) fn of(events: &[Event]) -> Option<Received> {
        let mut hasher = DefaultHasher::new();
        for event in events {
            hasher.write(&event.encode_to_vec());
        }
        let first_revision = revision(events.first()?);
        let last_revision = revision(events.last()?);
        Some(Received { first_revision, last_revision, events: events.len(), digest: hasher.finish() })
    }
}

pub(super) fn revision(event: &Event) -> i64 {
    event.kv.as_ref().expect("every event is about a key").mod_revision
}

/// Watches until the contest is over, or a watch breaks its promise.
pub(super) async fn watch(endpoints: Vec<String>, board: Arc<Board>) {
    let client = crate::members::client(endpoints.clone()).await;
    while board.wants_watches() {
        match timeout(PATIENCE, once(&client)).await.unwrap_or_else(|_| Err("stalled".to_owned())) {
            Ok(events) => board.watched(Received::of(&events)),
            Err(what) => return board.violated(format!("a watch at {endpoints:?} {what}")),
        }
    }
}

async fn current_revision(client: &Client) -> i64 {
    insist(|| client.range(RangeRequest::key("a"))).await.header.expect("answers have headers").revision
}

async fn once(client: &Client) -> Result<Vec<Event>, String> {
    // Revision 1 is the empty store.
    let past = (current_revision(client).await - random_range(0..30)).max(2);
    let start_revision = if random_bool(0.5) { past } else { 0 };
    let request = WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix("contend") };
    // A watch that is dropped before its confirmation must not be mistaken for the next watch.
    drop(random_bool(0.3).then(|| client.watch(WatchCreateRequest::key("a"))));
    let mut watch = client.watch(request);
    let created = watch.created().await.map_err(|error| format!("was refused: {error}"))?;
    let from = if start_revision == 0 { created.revision + 1 } else { start_revision };
    sleep(Duration::from_millis(random_range(0..3000))).await;
    let until = current_revision(client).await;
    let mut events = Vec::new();
    while events.last().map_or(from - 1, revision) < until {
        let Ok(update) = timeout(Duration::from_millis(random_range(0..50)), watch.next()).await else {
            continue;
        };
        let update = update.ok_or("ended without a reason")?;
        if let Some(error) = update.error {
            return Err(format!("ended: {error}"));
        }
        events.extend(update.response.events);
    }
    match events.first().map(revision) {
        Some(first) if first > from || first < start_revision => Err(format!("from {from} began at {first}")),
        _ => Ok(events),
    }
}
