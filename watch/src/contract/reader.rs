//! A slow client that checks every response: the events of its range from its start on, each once and in
//! order, whole revisions at a time, under a header after whose revision the client could resume.

use super::model::Model;
use crate::{Header, Hub, QueueLimit, ReplyQueue, Stream};
use oxetcd_api::{
    Event, EventKind, KeyRange,
    etcdserverpb::{WatchCreateRequest, WatchResponse, watch_create_request::FilterType},
    mvccpb::{KeyValue, event::EventType},
    testing::{Mismatch, holds, same},
};
use prost::Message;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

pub(super) type Check = Result<(), Mismatch>;

const HEADER: Header = Header { cluster_id: 1, member_id: 2, raft_term: 3 };
const FRAGMENT_BYTES: usize = 60;

/// One watcher's request, and its position in the event history.
struct Expected {
    request: WatchCreateRequest,
    /// The watcher has received all events before this revision, and the first `within` events of this
    /// revision.
    next: i64,
    within: usize,
    /// The revision in the header of its last response with events.
    header_revision: i64,
    /// Whether that response was a fragment.
    is_in_fragments: bool,
}

impl Expected {
    /// Events not received yet, up to revision `last`.
    fn missing(&self, model: &Model, last: i64) -> VecDeque<Event> {
        let range = KeyRange::new(self.request.key.clone(), self.request.range_end.clone());
        let is_wanted = |event: &&Event| {
            let filter = if event.kind == EventKind::Put { FilterType::Noput } else { FilterType::Nodelete };
            event.revision.main <= last && !self.request.filters.contains(&filter.into())
        };
        model.events(&range, self.next).filter(is_wanted).skip(self.within).cloned().collect()
    }

    fn receive(&mut self, model: &Model, compacted: i64, response: &WatchResponse) -> Check {
        let mut missing = self.missing(model, i64::MAX);
        let mut last = 0;
        for found in &response.events {
            let event = missing.pop_front();
            let expected =
                event.as_ref().map(|event| (event.kind == EventKind::Delete, event.key_value().ok()));
            same(
                "a watcher's next event",
                Some((found.r#type() == EventType::Delete, found.kv.clone())),
                expected,
            )?;
            let Some(event) = event else { break };
            last = event.revision.main;
            // A compaction may have removed the previous value.
            if found.prev_kv.is_some() || last > compacted {
                let previous = model.previous(&event.key, last).filter(|_| self.request.prev_kv);
                same("a previous value", &found.prev_kv, &previous.map(KeyValue::decode).transpose()?)?;
            }
            (self.next, self.within) = (last, if last == self.next { self.within + 1 } else { 1 });
        }
        let revision = response.header.unwrap_or_default().revision;
        holds("a header is not older than its events", revision >= last)?;
        let previous = std::mem::replace(&mut self.header_revision, revision);
        if std::mem::replace(&mut self.is_in_fragments, response.fragment) {
            same("the header of a later fragment", revision, previous)?;
        } else {
            holds("the headers of a watcher's responses rise", revision > previous)?;
        }
        if response.fragment {
            return holds("fragments come only on request", self.request.fragment);
        }
        (self.next, self.within) = (last + 1, 0);
        self.check_header(model, revision)
    }

    /// Some clients resume after the revision in the last header, whatever the kind of its response.
    fn check_header(&self, model: &Model, revision: i64) -> Check {
        same("an unsent event that a header covers", self.missing(model, revision).front(), None)
    }
}

/// One stream, and its watchers according to its replies.
pub(super) struct Reader {
    pub(super) stream: Stream,
    pub(super) queue: Arc<ReplyQueue>,
    /// Created, but the reply is not read yet.
    asked: VecDeque<(i64, Expected)>,
    watchers: BTreeMap<i64, Expected>,
}

impl Reader {
    pub(super) fn new(hub: &Arc<Hub>) -> Reader {
        let queue = Arc::new(ReplyQueue::new(QueueLimit { replies: 2, size_bytes: 400 }));
        Reader { stream: hub.open(queue.clone()), queue, asked: VecDeque::new(), watchers: BTreeMap::new() }
    }

    pub(super) fn create(&mut self, model: &Model, request: WatchCreateRequest) -> Check {
        let id = self.stream.create_watcher(&request).ok_or(Mismatch::new("a valid watcher was refused"))?;
        let next = if request.start_revision == 0 { model.revision() + 1 } else { request.start_revision };
        let expected = Expected { request, next, within: 0, header_revision: 0, is_in_fragments: false };
        self.asked.push_back((id, expected));
        Ok(())
    }

    /// Takes up to `max` replies, and checks them as decoded from their bytes.
    pub(super) fn take(&mut self, model: &Model, max: usize) -> Check {
        let mut replies = Vec::new();
        self.queue.take(max, &mut replies);
        self.stream.drained();
        let mut parts = Vec::new();
        for reply in replies {
            let mut unread = reply.into_parts();
            while let Some(part) = unread.read_next(self.stream.history())? {
                parts.push(part);
            }
        }
        for part in parts {
            for frame in part.into_frames(HEADER, FRAGMENT_BYTES) {
                let mut bytes = Vec::new();
                frame.encode(&mut bytes);
                same("a frame's length", frame.encoded_len(), bytes.len())?;
                let response = WatchResponse::decode(&bytes[..])?;
                self.receive(model, &response)?;
                same("a frame's encoding", bytes, response.encode_to_vec())?;
            }
        }
        Ok(())
    }

    fn receive(&mut self, model: &Model, response: &WatchResponse) -> Check {
        let id = response.watch_id;
        let revision = response.header.unwrap_or_default().revision;
        let unknown = || Mismatch::new(format!("a reply for the unknown watcher {id}"));
        if response.created {
            let (asked, expected) = self.asked.pop_front().ok_or_else(unknown)?;
            same("a new watcher", (id, response.canceled), (asked, false))?;
            expected.check_header(model, revision)?;
            holds("ids are unique", self.watchers.insert(id, expected).is_none())
        } else if response.canceled {
            let gone = self.watchers.remove(&id);
            gone.iter().try_for_each(|watcher| watcher.check_header(model, revision))?;
            let is_due =
                response.compact_revision == 0 || gone.ok_or_else(unknown)?.next < response.compact_revision;
            holds("a compaction ends only watchers that are behind it", is_due)
        } else if !response.events.is_empty() {
            let compacted = self.stream.history().compacted_revision();
            self.watchers.get_mut(&id).ok_or_else(unknown)?.receive(model, compacted, response)
        } else {
            for (_, watcher) in self.watchers.iter().filter(|(other, _)| id == -1 || **other == id) {
                watcher.check_header(model, revision)?;
                holds("progress does not move a start back", watcher.request.start_revision <= revision + 1)?;
            }
            holds("progress is for a live watcher", id == -1 || self.watchers.contains_key(&id))
        }
    }

    /// Checks a reader that has caught up and taken everything.
    pub(super) fn finish(&self, model: &Model) -> Check {
        holds("every creation gets a reply", self.asked.is_empty())?;
        for watcher in self.watchers.values() {
            same("the event that a watcher still lacks", watcher.missing(model, i64::MAX).front(), None)?;
        }
        // Progress is due at once, unless a watcher starts beyond the next revision.
        let is_due =
            self.watchers.values().all(|watcher| watcher.request.start_revision <= model.revision() + 1);
        self.stream.request_progress();
        same(
            "the number of progress replies",
            self.queue.len(),
            usize::from(is_due && !self.watchers.is_empty()),
        )
    }
}
