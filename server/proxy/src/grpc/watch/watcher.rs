//! One watcher of a client: served by its group, or by a dedicated upstream watch while it is behind.

use super::{
    NO_WATCH_ID,
    backlog::Held,
    group::{Groups, Key, Subscription, first_revision, last_revision},
    progress::{Progress, Round},
    responses::Responses,
};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{
        RangeRequest, ResponseHeader, WatchCreateRequest, WatchResponse, watch_create_request::FilterType,
    },
    mvccpb::event::EventType,
};
use oxetcd_client::{Code, Error, ErrorKind, Namespace, Watch, Watcher as UpstreamStream};
use prost::Message;
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::{Mutex, MutexGuard, OwnedSemaphorePermit};
use tonic::Status;

/// How long a new watcher waits for a linearizable read. Without a quorum it then opens anyway, as it would
/// at a member.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends a watcher's responses to its client.
pub(super) struct Sink {
    id: i64,
    responses: Responses,
    progress: Arc<Progress>,
}

impl Sink {
    pub(super) fn new(id: i64, responses: Responses, progress: Arc<Progress>) -> Self {
        progress.add(id);
        Sink { id, responses, progress }
    }

    /// Sends the created response. `false` when the client has disconnected.
    async fn created(&self, header: ResponseHeader) -> bool {
        self.send(WatchResponse { header: Some(header), created: true, ..Default::default() }).await
    }

    /// Records a member's response to a progress request, and answers the client once all its watchers have
    /// reported.
    async fn report_progress(&self, header: ResponseHeader) -> Round {
        if !self.progress.is_pending() {
            return Round::Open;
        }
        // Reserves room first, so that no event of another watcher is queued between the decision and the
        // response.
        let Some(room) = self.responses.reserve(0).await else { return Round::Open };
        self.progress.report(self.id, header.revision, |revision| {
            let header = Some(ResponseHeader { revision, ..header });
            // Sending fails if the client has disconnected, which the next event notices.
            self.responses
                .send_into(room, WatchResponse { header, watch_id: NO_WATCH_ID, ..Default::default() });
        })
    }

    /// `false` when the client has disconnected.
    async fn send(&self, mut response: WatchResponse) -> bool {
        response.watch_id = self.id;
        self.responses.send(response).await
    }

    /// As [`Sink::send`], for events or a notification.
    fn send_into(&self, room: OwnedSemaphorePermit, mut response: WatchResponse) -> bool {
        response.watch_id = self.id;
        self.progress.sent(self.id, last_revision(&response));
        self.responses.send_into(room, response)
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.progress.remove(self.id);
    }
}

/// A client's own upstream watch stream, opened on first use: most clients never need it.
pub(super) struct DedicatedStream {
    keys: Namespace,
    stream: OnceLock<UpstreamStream>,
    /// Held by the one watcher that is reading events again which were dropped for lack of memory.
    turn: Mutex<()>,
}

impl DedicatedStream {
    pub(super) fn new(keys: &Namespace) -> Self {
        DedicatedStream { keys: keys.clone(), stream: OnceLock::new(), turn: Mutex::new(()) }
    }

    /// Requests progress on this stream, and for the upstream watches of some `groups` on the shared one.
    pub(super) fn request_progress(&self, groups: Vec<u64>) {
        if let Some(stream) = self.stream.get() {
            stream.request_progress();
        }
        self.keys.client().request_progress_for(Some(groups));
    }

    fn open(&self) -> &UpstreamStream {
        self.stream.get_or_init(|| self.keys.watcher().with_backpressure())
    }
}

/// A watcher and the handles that it needs.
pub(super) struct Watcher {
    pub(super) keys: Arc<Namespace>,
    /// Used outside a group.
    pub(super) dedicated: Arc<DedicatedStream>,
    pub(super) groups: Arc<Groups>,
    pub(super) token: Option<Vec<u8>>,
    pub(super) requires_leader: bool,
    /// Whether the client would take a cancellation for a normal end.
    pub(super) drops_reasons: bool,
    pub(super) sink: Sink,
    pub(super) create: WatchCreateRequest,
}

/// Where a watcher's events come from.
pub(super) struct Source {
    subscription: Subscription,
    /// Set while the watcher is behind its group. Boxed, since most never are.
    dedicated: Option<Box<Watch>>,
    /// The first revision whose events it has not been sent.
    next: i64,
    /// Whether its catch-up has ended with a progress notification, which the group need not repeat.
    is_notified: bool,
}

impl Watcher {
    /// Confirms the watch to the client, or refuses it (`None`).
    pub(super) async fn start(&self) -> Option<Source> {
        match self.source().await {
            Ok((header, source)) => self.sink.created(header).await.then_some(source),
            Err(error) => {
                self.refuse(&error).await;
                None
            }
        }
    }

    async fn source(&self) -> Result<(ResponseHeader, Source), Error> {
        let key = Key {
            key: self.create.key.clone(),
            range_end: self.create.range_end.clone(),
            token: self.token.clone(),
            requires_leader: self.requires_leader,
        };
        let start = self.create.start_revision;
        if start != 0 {
            let dedicated = self.open_dedicated(start);
            let mut header = dedicated.created().await?;
            // A new group begins at the current revision, which our members leave out of a catch-up's header.
            let subscription = match self.groups.join_existing(&key) {
                Some(subscription) => subscription,
                None if header.revision >= start.max(2) => self.groups.join(key, &self.keys, header.revision),
                None => {
                    let now = self.current_header(true).await.unwrap_or(header).revision;
                    self.groups.join(key, &self.keys, now.max(1))
                }
            };
            header.revision = header.revision.min((start - 1).max(1));
            return Ok((
                header,
                Source { subscription, dedicated: Some(dedicated), next: start, is_notified: false },
            ));
        }
        // Joins before the reads, so that a busy group does not pass the watcher's first revision meanwhile.
        let joined = self.groups.join_existing(&key);
        let mut header = self.current_header(true).await?;
        // Unless a group serves the watcher, it reads the history from this revision on. The revision must
        // therefore not come from a lagging member.
        if joined.as_ref().is_none_or(|joined| joined.from > header.revision + 1) {
            match tokio::time::timeout(QUORUM_TIMEOUT, self.current_header(false)).await {
                Ok(Ok(confirmed)) => header = confirmed,
                _ => header.revision = joined.as_ref().map_or(header.revision, |joined| joined.from - 1),
            }
        }
        let now = header.revision;
        let next = header.revision + 1;
        let mut subscription = joined.unwrap_or_else(|| self.groups.join(key, &self.keys, now));
        // From `now`, as a group's watch is.
        let dedicated = (!subscription.covers(next)).then(|| self.open_dedicated(now));
        Ok((header, Source { subscription, dedicated, next, is_notified: false }))
    }

    /// Opens a dedicated upstream watch. It has no filters and asks for progress notifications, because every
    /// event and notification shows how far the watcher has caught up.
    fn open_dedicated(&self, start_revision: i64) -> Box<Watch> {
        let filters = Vec::new();
        let progress_notify = true;
        let create = WatchCreateRequest { start_revision, filters, progress_notify, ..self.create.clone() };
        Box::new(self.dedicated.open().watch(create))
    }

    /// Serves the watcher until its watch ends, or it is aborted.
    pub(super) async fn run(&self, mut source: Source) {
        self.sink.progress.set_asker(self.sink.id, source.subscription.asker());
        self.repeat_progress_request(&source);
        while let Some(update) = self.next_update(&mut source).await {
            if !self.relay(update, &mut source.next).await {
                return;
            }
        }
    }

    /// The next update from the group if that has all events that the watcher needs, or else from its
    /// dedicated watch.
    async fn next_update(&self, source: &mut Source) -> Option<Arc<Held>> {
        let mut turn = None;
        loop {
            if let Some(watch) = &mut source.dedicated {
                if !source.subscription.covers(source.next) {
                    // Waits for room first: taking an update makes the upstream watch read another, of up to
                    // a megabyte.
                    self.sink.responses.has_room().await;
                    let update = Held::new(watch.next().await?, &self.groups.held_bytes);
                    let next = source.next.max(last_revision(&update.response) + 1);
                    if turn.is_none() && next > source.next && update.is_excessive() {
                        // The revisions before it had no events, and may be compacted.
                        source.next = source.next.max(first_revision(&update.response));
                        drop(update);
                        turn = Some(self.reopen_in_turn(source).await);
                        continue;
                    }
                    source.is_notified = is_notification(&update);
                    return Some(update);
                }
                source.dedicated = None;
                turn = None;
                self.repeat_progress_request(source);
            }
            // Ignores a compaction that ends the group's watch but keeps the revisions that this watcher
            // needs.
            let applies = |update: &Arc<Held>| !(1..=source.next).contains(&update.response.compact_revision);
            if let Some(update) = source.subscription.next().await.filter(applies) {
                if is_notification(&update)
                    && std::mem::take(&mut source.is_notified)
                    && last_revision(&update.response) < source.next
                {
                    continue;
                }
                return Some(update);
            }
            if let Some(from) = source.subscription.dropped_from(source.next) {
                source.next = from;
                turn = Some(self.reopen_in_turn(source).await);
            } else {
                source.dedicated = Some(self.open_dedicated(source.next));
            }
        }
    }

    /// Opens a dedicated watch for events that were dropped for lack of memory. A client's watchers do that one at a
    /// time, and only when the client has room, or they would all hold their copies again. The caller keeps the turn
    /// until the first update, which comes at once because there are events.
    async fn reopen_in_turn(&self, source: &mut Source) -> MutexGuard<'_, ()> {
        source.dedicated = None;
        let turn = self.dedicated.turn.lock().await;
        self.sink.responses.has_room().await;
        source.dedicated = Some(self.open_dedicated(source.next));
        turn
    }

    /// Sends a pending progress request upstream again, because the client may have made it before the
    /// watcher began to read from its present source.
    fn repeat_progress_request(&self, source: &Source) {
        if self.sink.progress.is_pending() {
            self.dedicated.request_progress(source.subscription.asker().ask().into_iter().collect());
        }
    }

    /// Reads the watcher's keys, which checks its permission. The header has the current revision.
    async fn current_header(&self, serializable: bool) -> Result<ResponseHeader, Error> {
        let (key, range_end) = match self.create.key.is_empty() {
            true => (Bytes::from_static(b"\0"), Bytes::from_static(b"\0")),
            false => (self.create.key.clone(), self.create.range_end.clone()),
        };
        let limit = 1;
        let count_only = true;
        let range = RangeRequest { key, range_end, limit, count_only, serializable, ..Default::default() };
        Ok(self.keys.range(range).await?.header.unwrap_or_default())
    }

    async fn refuse(&self, error: &Error) {
        // Clients never retry a rejected watch, but they reopen a broken stream.
        if matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded) {
            return self.sink.responses.fail(Status::unavailable(error.message()));
        }
        let watch_id = NO_WATCH_ID;
        let created = true;
        let canceled = true;
        let refusal =
            WatchResponse { watch_id, created, canceled, cancel_reason: reason(error), ..Default::default() };
        self.sink.responses.send(refusal).await;
    }

    /// Sends what an update holds from revision `next` on, and advances that. `false` if the watch has ended.
    async fn relay(&self, update: Arc<Held>, next: &mut i64) -> bool {
        if let Some(error) = &update.error {
            Box::pin(self.end(update.response.clone(), error)).await;
            return false;
        }
        let from = *next;
        let last = last_revision(&update.response);
        *next = from.max(last + 1);
        if update.response.watch_id == NO_WATCH_ID && update.is_progress() {
            let header = update.response.header.unwrap_or_default();
            // The member may be behind the watcher's start revision.
            if header.revision + 1 >= from && self.sink.report_progress(header).await == Round::Repeat {
                self.dedicated.request_progress(self.sink.progress.ask_groups());
            }
            return true;
        }
        // A progress revision below the events already sent would make a reconnecting client receive them
        // twice.
        if last + 1 < from {
            return true;
        }
        // Waits for room first, so that the watchers of a slow client do not each hold a copy.
        let Some(room) = self.sink.responses.reserve(update.response.encoded_len()).await else {
            return false;
        };
        self.filter(&update.response, from).is_none_or(|response| self.sink.send_into(room, response))
    }

    /// Filters a response for this watcher; `None` if nothing remains.
    fn filter(&self, response: &WatchResponse, from: i64) -> Option<WatchResponse> {
        if response.events.is_empty() {
            return (self.create.progress_notify || response.canceled).then(|| response.clone());
        }
        let unwanted = |kind: EventType| {
            let filter = match kind {
                EventType::Put => FilterType::Noput,
                EventType::Delete => FilterType::Nodelete,
            };
            self.create.filters.contains(&(filter as i32))
        };
        let mut filtered = response.clone();
        // Clients may resume after the header's revision, which etcd sends ahead of a long catch-up.
        filtered.header.get_or_insert_default().revision = last_revision(response);
        filtered.events.retain(|event| {
            event.kv.as_ref().is_some_and(|kv| kv.mod_revision >= from) && !unwanted(event.r#type())
        });
        if !self.create.prev_kv {
            for event in &mut filtered.events {
                event.prev_kv = None;
            }
        }
        (!filtered.events.is_empty()).then_some(filtered)
    }

    /// Reports the error that ended the watch.
    async fn end(&self, mut response: WatchResponse, error: &Error) {
        // Without a leader the whole stream ends, as it does at a member.
        if error.code() == Code::Unavailable && error.kind() == Some(ErrorKind::NoLeader) {
            return self.sink.responses.fail(crate::grpc::upstream::status(error));
        }
        // The upstream watch was reopened with a token that no longer serves. Only the client can log in
        // again, and it does so when its stream breaks, as it would have at the member.
        let needs_login = matches!(
            error.kind(),
            Some(ErrorKind::InvalidAuthToken | ErrorKind::AuthOldRevision | ErrorKind::UserEmpty)
        );
        if needs_login || self.drops_reasons && response.compact_revision == 0 {
            return self.sink.responses.fail(Status::unavailable(reason(error)));
        }
        response.canceled = true;
        response.header.get_or_insert_default().revision = 0;
        if response.cancel_reason.is_empty() && response.compact_revision == 0 {
            response.cancel_reason = reason(error);
        }
        self.sink.send(response).await;
    }
}

/// Whether `update` is a watch's own progress notification, and not the response to a request.
fn is_notification(update: &Held) -> bool {
    update.is_progress() && update.response.watch_id != NO_WATCH_ID
}

/// The cancel reason as a member words it. Clients compare it literally, for example to log in again.
fn reason(error: &Error) -> String {
    match error {
        Error::WatchCanceled(reason) => reason.clone(),
        _ => format!("rpc error: code = {:?} desc = {}", error.code(), error.message()),
    }
}
