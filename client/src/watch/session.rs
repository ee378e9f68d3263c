//! The state machine of a watch stream, without I/O.
//!
//! Watches are created one at a time, because a create response does not identify its request. Each watch
//! keeps its [`Position`], so after a reconnect it resumes exactly where the stream ended: no event is lost
//! or duplicated.

use crate::{Error, ErrorKind, WatchUpdate};
use oxetcd_api::{
    etcdserverpb::{
        ResponseHeader, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
        WatchResponse, watch_request::RequestUnion,
    },
    mvccpb::Event,
};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

/// The watch id of responses that concern no watch, or all.
const NO_ID: i64 = -1;

/// An output of the state machine.
#[derive(Debug, PartialEq)]
pub(super) enum Action {
    /// Send this to the server.
    Send(WatchRequest),
    /// The watch with that key is confirmed.
    Confirm(u64, ResponseHeader),
    /// Deliver this to the watch with that key.
    Deliver(u64, WatchUpdate),
    /// The watch with that key has ended.
    End(u64),
}

/// All watches of a stream.
#[derive(Default)]
pub(super) struct Session {
    watches: BTreeMap<u64, Entry>,
    /// Keys of watches that the server does not know yet, in order of creation; the first has been requested.
    starting: VecDeque<u64>,
    keys: HashMap<i64, u64>,
    /// A progress request is due once no watch is starting.
    progress_wanted: bool,
    audience: Audience,
    /// Whether the server confirms every catch-up with the revision before its start, as ours does. That shows
    /// when a watch is confirmed so although it was rewound. Such a revision is then no reason to rewind.
    confirms_before_start: bool,
    /// The fragments received so far of a fragmented response.
    partial: Option<WatchResponse>,
}

/// The watches that get the response to a progress request.
#[derive(Default)]
enum Audience {
    /// Nobody has asked. A proxy may pass on the responses to other clients' requests, which all watches get.
    #[default]
    Unknown,
    /// These have asked since the last response. It costs nothing for the others.
    Only(BTreeSet<u64>),
    /// Somebody has asked for the whole stream, and may get any later response.
    All,
}

struct Entry {
    /// The latest create request.
    request: WatchCreateRequest,
    /// Whether the caller has asked for progress notifications.
    wants_progress: bool,
    position: Position,
    /// The watch's id on this stream, once the server has assigned one.
    id: Option<i64>,
    /// The watch is cancelled on the server, because its queue is full.
    paused: bool,
}

impl Entry {
    fn create_request(&mut self, start_revision: i64) -> Action {
        self.request.start_revision = start_revision;
        Action::Send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(self.request.clone())) })
    }
}

impl Session {
    /// A new watch.
    pub(super) fn create(&mut self, key: u64, mut request: WatchCreateRequest) -> Option<Action> {
        request.watch_id = 0;
        // Notifications keep an idle watch ahead of compactions, and let a degraded member redirect its
        // stream.
        let wants_progress = std::mem::replace(&mut request.progress_notify, true);
        let position = Position::new(request.start_revision);
        self.watches.insert(key, Entry { request, wants_progress, position, id: None, paused: false });
        self.start(key)
    }

    fn start(&mut self, key: u64) -> Option<Action> {
        self.starting.push_back(key);
        if self.starting.len() == 1 { self.next_create() } else { None }
    }

    /// Cancels a watch.
    pub(super) fn cancel(&mut self, key: u64) -> Option<Action> {
        // A watch that is requested but unconfirmed is cancelled when its id is known.
        let id = self.watches.remove(&key)?.id?;
        self.keys.remove(&id);
        Some(cancel_request(id))
    }

    /// Pauses a watch whose queue is full. Its in-flight events are dropped, and resent when it resumes.
    pub(super) fn pause(&mut self, key: u64) -> Option<Action> {
        let entry = self.watches.get_mut(&key)?;
        entry.paused = true;
        entry.position.cancel();
        let id = entry.id.take()?;
        self.keys.remove(&id);
        Some(cancel_request(id))
    }

    /// Resumes a paused watch.
    pub(super) fn resume(&mut self, key: u64) -> Option<Action> {
        let entry = self.watches.get_mut(&key).filter(|entry| entry.paused)?;
        entry.paused = false;
        // It may have been paused while it was starting.
        if self.starting.contains(&key) { None } else { self.start(key) }
    }

    /// Requests progress for the watches with `keys`, or else for all, once the server has confirmed them.
    pub(super) fn progress(&mut self, keys: Option<Vec<u64>>) -> Option<Action> {
        match (keys, &mut self.audience) {
            (None, audience) | (_, audience @ Audience::All) => *audience = Audience::All,
            (Some(keys), Audience::Only(asking)) => asking.extend(keys),
            (Some(keys), audience) => *audience = Audience::Only(keys.into_iter().collect()),
        }
        self.progress_wanted = true;
        if self.starting.is_empty() { self.next_create() } else { None }
    }

    /// Resets the state for a new stream, and returns the first request.
    pub(super) fn connected(&mut self) -> Option<Action> {
        self.keys.clear();
        self.confirms_before_start = false;
        self.partial = None;
        for entry in self.watches.values_mut() {
            entry.id = None;
            entry.position.disconnect();
        }
        let wanted = self.watches.iter().filter(|(_, entry)| !entry.paused);
        self.starting = wanted.map(|(key, _)| *key).collect();
        self.next_create()
    }

    /// Ends all watches with an error.
    pub(super) fn fail(&mut self, error: &Error) -> Vec<Action> {
        let watches = std::mem::take(&mut self.watches);
        self.starting.clear();
        self.keys.clear();
        watches.into_keys().flat_map(|key| refused(key, error.clone())).collect()
    }

    /// Handles a response.
    pub(super) fn received(&mut self, response: WatchResponse) -> Vec<Action> {
        if response.created {
            return self.created(response);
        }
        if response.canceled && response.compact_revision == 0 {
            self.partial = None;
            let Some(key) = self.forget(response.watch_id) else { return Vec::new() };
            if response.cancel_reason.is_empty() {
                return vec![Action::End(key)];
            }
            let error = Some(Error::from_reason(&response.cancel_reason));
            return vec![Action::Deliver(key, WatchUpdate { response, error }), Action::End(key)];
        }
        let Some(response) = self.defragment(response) else { return Vec::new() };
        let mut update = WatchUpdate { error: end_of(&response), response };
        let id = update.response.watch_id;
        if id == NO_ID && update.is_progress() {
            return self.progressed(&update);
        }
        let Some(&key) = self.keys.get(&id) else { return Vec::new() };
        if update.error.is_some() {
            return self.compacted(key, update);
        }
        let Some(entry) = self.watches.get_mut(&key) else { return Vec::new() };
        let is_wanted = entry.wants_progress || !update.is_progress();
        let is_new = entry.position.advance(&mut update.response);
        if is_new && is_wanted { vec![Action::Deliver(key, update)] } else { Vec::new() }
    }

    /// Ends a compacted watch, or creates it again if it has missed nothing.
    fn compacted(&mut self, key: u64, update: WatchUpdate) -> Vec<Action> {
        let Some(entry) = self.watches.get_mut(&key) else { return Vec::new() };
        let WatchResponse { watch_id, compact_revision, .. } = update.response;
        entry.id = None;
        self.keys.remove(&watch_id);
        // A server keeps a compacted watcher until it is cancelled, and etcd ignores progress requests
        // meanwhile.
        let cancel = cancel_request(watch_id);
        if compact_revision > entry.request.start_revision && entry.position.skip_compacted(compact_revision)
        {
            // A caller that tracks the position, as the proxy does, must learn that it has moved.
            let header = Some(ResponseHeader {
                revision: entry.position.next() - 1,
                ..update.response.header.unwrap_or_default()
            });
            let response = WatchResponse { header, watch_id, ..WatchResponse::default() };
            let progress =
                entry.wants_progress.then_some(Action::Deliver(key, WatchUpdate { response, error: None }));
            return progress.into_iter().chain([cancel]).chain(self.start(key)).collect();
        }
        self.watches.remove(&key);
        vec![Action::Deliver(key, update), Action::End(key), cancel]
    }

    fn created(&mut self, response: WatchResponse) -> Vec<Action> {
        self.partial = None;
        let mut actions = Vec::new();
        if let Some(key) = self.starting.pop_front() {
            let id = response.watch_id;
            let header = response.header.unwrap_or_default();
            let refusal = id == NO_ID || (response.canceled && !response.cancel_reason.is_empty());
            match self.watches.get_mut(&key) {
                Some(_) if refusal => {
                    self.watches.remove(&key);
                    actions.extend(refused(key, Error::from_reason(&response.cancel_reason)));
                }
                Some(entry) if !entry.paused => {
                    let start = entry.request.start_revision;
                    let is_just_before = header.revision + 1 == start;
                    self.confirms_before_start |= is_just_before && start < entry.position.next();
                    if !(is_just_before && self.confirms_before_start)
                        && entry.position.rewind(start, header.revision)
                    {
                        self.starting.push_front(key);
                        return vec![cancel_request(id), entry.create_request(header.revision)];
                    }
                    entry.id = Some(id);
                    entry.position.confirm(header.revision);
                    self.keys.insert(id, key);
                    actions.push(Action::Confirm(key, header));
                }
                None if refusal => {}
                // Cancelled or paused while it was being created.
                _ => actions.push(cancel_request(id)),
            }
        }
        actions.extend(self.next_create());
        actions
    }

    /// Reassembles a fragmented response; `None` until the last fragment.
    fn defragment(&mut self, mut response: WatchResponse) -> Option<WatchResponse> {
        if let Some(mut whole) = self.partial.take().filter(|whole| whole.watch_id == response.watch_id) {
            whole.events.append(&mut response.events);
            whole.fragment = response.fragment;
            response = whole;
        }
        if response.fragment {
            self.partial = Some(response);
            return None;
        }
        Some(response)
    }

    /// Delivers the response to a progress request.
    fn progressed(&mut self, update: &WatchUpdate) -> Vec<Action> {
        let revision = update.response.header.map_or(0, |header| header.revision);
        let mut actions = Vec::new();
        let keys: Vec<u64> = match &mut self.audience {
            Audience::Only(asking) => std::mem::take(asking).into_iter().collect(),
            Audience::Unknown | Audience::All => self.watches.keys().copied().collect(),
        };
        for key in keys {
            let entry = self.watches.get_mut(&key).filter(|entry| entry.id.is_some());
            if entry.is_some_and(|entry| entry.position.report(revision)) {
                actions.push(Action::Deliver(key, update.clone()));
            }
        }
        actions
    }

    fn forget(&mut self, id: i64) -> Option<u64> {
        let key = self.keys.remove(&id)?;
        self.watches.remove(&key);
        Some(key)
    }

    fn next_create(&mut self) -> Option<Action> {
        while let Some(key) = self.starting.front() {
            if let Some(entry) = self.watches.get_mut(key) {
                return Some(entry.create_request(entry.position.next()));
            }
            self.starting.pop_front();
        }
        let request = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        std::mem::take(&mut self.progress_wanted)
            .then_some(Action::Send(WatchRequest { request_union: request }))
    }
}

fn cancel_request(watch_id: i64) -> Action {
    let request = Some(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    Action::Send(WatchRequest { request_union: request })
}

/// The error of a response that ends its watch.
fn end_of(response: &WatchResponse) -> Option<Error> {
    if response.compact_revision != 0 {
        return Some(Error::of_kind(ErrorKind::Compacted));
    }
    response.canceled.then(|| Error::of_kind(ErrorKind::FutureRevision))
}

/// Ends a watch with an error and a synthetic response.
fn refused(key: u64, error: Error) -> [Action; 2] {
    let header = Some(ResponseHeader::default());
    let response = WatchResponse { header, canceled: true, ..WatchResponse::default() };
    [Action::Deliver(key, WatchUpdate { response, error: Some(error) }), Action::End(key)]
}

// The revision at which a watch resumes.
//
// Events and a watch's own progress notifications arrive in order, and advance it. The response to a
// progress request does not: etcd 3.5.1, for one, sends it at once, ahead of events that are still queued.
// It counts only when the revisions that it covers have been compacted, where the watch would otherwise end.
// So an idle watch survives a compaction.

/// How far a watch has come.
#[derive(Default)]
pub(super) struct Position {
    /// The first revision whose events may not have been delivered; 0 until a watch without a start revision
    /// is confirmed.
    next: i64,
    /// The revision of the confirmation, if the watch has no start revision.
    created: Option<i64>,
    is_confirmed: bool,
    /// Responses about earlier revisions are dropped, because the watch was rewound from this one.
    rewound_from: i64,
    reports: Reports,
}

/// The revisions in responses to progress requests; 0 for none.
#[derive(Default)]
struct Reports {
    latest: i64,
    /// An event has shown that the server sent `latest` ahead of queued events, so the next progress response
    /// is not trusted either.
    was_early: bool,
    /// A progress revision that is trusted unless an event or a compaction follows it on this stream.
    tentative: i64,
    /// A progress revision that is trusted, because its stream ended without a later event or compaction.
    settled: i64,
}

impl Position {
    pub(super) fn new(start_revision: i64) -> Self {
        Position { next: start_revision, ..Position::default() }
    }

    /// The start revision of the next create request.
    pub(super) fn next(&self) -> i64 {
        self.next
    }

    /// Records a confirmation at `revision`.
    pub(super) fn confirm(&mut self, revision: i64) {
        self.is_confirmed = true;
        if self.next == 0 {
            // Not the next revision: a server may read its revision after registering the watch, so the first
            // event may have that revision.
            (self.next, self.created) = (revision, Some(revision));
        }
    }

    /// Rewinds a watch that resumes at a server whose `revision` is below `start_revision`. Returns whether
    /// it must be created again, at `revision`.
    ///
    /// A server ignores the progress requests of a whole stream while one of its watches starts in the
    /// future. That would last until the next write, and after a restore from a snapshot far longer.
    pub(super) fn rewind(&mut self, start_revision: i64, revision: i64) -> bool {
        let rewinds = self.is_confirmed && (1..start_revision).contains(&revision);
        if rewinds {
            self.rewound_from = self.next;
        }
        rewinds
    }

    /// Advances past events or a progress notification of this watch, and removes the events that a rewind
    /// has repeated. Returns whether anything is left to deliver.
    pub(super) fn advance(&mut self, response: &mut WatchResponse) -> bool {
        let Some(last) = response.events.last().map(Event::revision) else {
            let revision = response.header.map_or(0, |header| header.revision);
            // Never decrease it: a watch on a future revision may get progress notifications.
            self.next = self.next.max(revision + 1);
            return revision + 1 >= self.rewound_from;
        };
        response.events.retain(|event| event.revision() >= self.rewound_from);
        let Some(first) = response.events.first().map(Event::revision) else { return false };
        self.next = self.next.max(last + 1);
        let latest = self.reports.latest;
        self.reports =
            Reports { latest, was_early: self.reports.was_early || first <= latest, ..Reports::default() };
        true
    }

    /// Records the response to a progress request. Returns whether to deliver it.
    pub(super) fn report(&mut self, revision: i64) -> bool {
        // The servers that respond early confirm a watch at exactly the revision before its first event.
        if let Some(created) = self.created.filter(|created| *created <= revision) {
            self.next = self.next.max(created + 1);
        }
        self.reports.latest = revision;
        if !std::mem::take(&mut self.reports.was_early) {
            self.reports.tentative = revision;
        }
        revision + 1 >= self.rewound_from
    }

    /// Records that the server's watcher was cancelled, so that the responses in flight are dropped unseen.
    pub(super) fn cancel(&mut self) {
        self.reports.tentative = 0;
    }

    /// Records that the stream has ended.
    pub(super) fn disconnect(&mut self) {
        self.reports.settled = self.reports.settled.max(std::mem::take(&mut self.reports.tentative));
    }

    /// Moves to `compact_revision` if the watch has no undelivered events before it. Returns whether it has
    /// none.
    pub(super) fn skip_compacted(&mut self, compact_revision: i64) -> bool {
        self.cancel();
        let is_complete = compact_revision <= self.next.max(self.reports.settled + 1);
        if is_complete {
            self.next = self.next.max(compact_revision);
        }
        is_complete
    }
}

#[cfg(test)]
#[path = "session_tests.rs"]
mod tests;
