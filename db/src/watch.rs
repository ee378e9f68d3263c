//! Watches: a stream of responses, and a blocking iterator over their events.

use crate::{
    Error, Result,
    committed::{Committed, header},
    shared::Shared,
    wait::wait,
};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use oxetcd_api::{
    EventKind,
    etcdserverpb::{WatchCreateRequest, WatchResponse},
    mvccpb::{Event, KeyValue, event::EventType},
};
use oxetcd_watch::{Parts, QueueLimit, ReplyBody, ReplyQueue, WatchReply};
use prost::Message;
use std::{
    fmt,
    sync::Arc,
    task::{Poll, ready},
    time::{Duration, Instant},
    vec,
};

/// The changes of a range of keys, each once and in order; see [`Db::watch`](crate::Db::watch).
///
/// `next` blocks until there is one. An error is the last item: [`Error::Compacted`] if the watch needs a
/// revision or a previous value that was compacted, [`Error::Closed`], or [`Error::Storage`]; those two
/// discard unread events. A slow reader delays no write and no compaction, and catches up from the engine.
pub struct Watch {
    responses: Responses,
    events: vec::IntoIter<Event>,
    end: Option<Error>,
}

pub(crate) type Responses = BoxStream<'static, Result<WatchResponse>>;

impl Watch {
    pub(crate) fn new(responses: Responses) -> Self {
        Watch { responses, events: Vec::new().into_iter(), end: None }
    }

    /// Blocks until the next change. Unlike `next`, it needs no `Option`.
    ///
    /// # Errors
    /// The one that has ended the watch, at every call.
    pub fn recv(&mut self) -> Result<Event> {
        self.next_before(None).unwrap_or_else(|| Err(self.end.clone().unwrap_or(Error::Closed)))
    }

    /// As `next`, but `None` means only that nothing has changed within `timeout`. A watch that has ended
    /// repeats its error.
    pub fn next_timeout(&mut self, timeout: Duration) -> Option<Result<Event>> {
        self.next_before(Instant::now().checked_add(timeout)).or_else(|| self.end.clone().map(Err))
    }

    fn next_before(&mut self, deadline: Option<Instant>) -> Option<Result<Event>> {
        loop {
            if let Some(event) = self.events.next() {
                return Some(Ok(event));
            }
            let error = match wait(self.responses.next(), deadline)?? {
                Ok(response) if response.canceled => Error::Compacted,
                Ok(response) => {
                    self.events = response.events.into_iter();
                    continue;
                }
                Err(error) => error,
            };
            return Some(Err(self.end.insert(error).clone()));
        }
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("end", &self.end).finish_non_exhaustive()
    }
}

impl Iterator for Watch {
    type Item = Result<Event>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_before(None)
    }
}

/// Creates a watcher. Its stream ends after an error, or after the response that reports a compaction.
pub(crate) fn responses(shared: &Shared, request: &WatchCreateRequest) -> Result<Responses> {
    let committed = shared.committed.clone();
    let queue = Arc::new(ReplyQueue::new(QueueLimit::default()));
    committed.check()?;
    let watcher = shared.hub.open(queue.clone());
    watcher.create_watcher(request).ok_or(Error::InvalidWatch)?;
    let mut stopped = committed.stopped();
    let mut taken = Vec::new();
    let mut has_ended = false;
    let mut unread: Option<Parts> = None;
    let next = move |context: &mut std::task::Context<'_>| {
        while !has_ended {
            if unread.is_none() {
                let polled = queue.poll_take(context, 1, &mut taken);
                watcher.drained();
                if polled.is_pending() {
                    ready!(stopped.as_mut().poll(context));
                }
                unread = taken.pop().map(WatchReply::into_parts);
            }
            if let Some(response) = read_response(&mut unread, &committed).transpose() {
                has_ended = !response.as_ref().is_ok_and(|response| !response.canceled);
                return Poll::Ready(Some(response));
            }
        }
        Poll::Ready(None)
    };
    Ok(stream::poll_fn(next).boxed())
}

/// Makes a response of the next part of `unread`, which becomes `None` after its last.
fn read_response(unread: &mut Option<Parts>, committed: &Committed) -> Result<Option<WatchResponse>> {
    let part = unread.as_mut().map_or(Ok(None), |parts| parts.read_next(committed));
    // A failed read has stopped the database, which keeps the cause.
    committed.check()?;
    let Some(part) = part.map_err(|_| Error::Closed)? else {
        *unread = None;
        return Ok(None);
    };
    response_of(part, committed)
}

/// `None` for a reply that has neither events nor a compaction to report.
fn response_of(reply: WatchReply, committed: &Committed) -> Result<Option<WatchResponse>> {
    let wants_previous = reply.wants_previous();
    let mut response = WatchResponse {
        header: header(reply.revision),
        fragment: reply.is_fragment(),
        ..WatchResponse::default()
    };
    let decode = |record: &bytes::Bytes| {
        KeyValue::decode(record.clone()).map_err(|error| oxetcd_mvcc::Error::Corrupt(error.to_string()))
    };
    match reply.body {
        ReplyBody::Compacted(revision) => (response.canceled, response.compact_revision) = (true, revision),
        ReplyBody::Events(events) => {
            for (event, previous) in events.iter() {
                let kind = if event.kind == EventKind::Put { EventType::Put } else { EventType::Delete };
                let kv = Some(decode(&event.kv)?);
                let prev_kv = previous.map(decode).transpose()?;
                response.events.push(Event { r#type: kind.into(), kv, prev_kv });
            }
        }
        _ => return Ok(None),
    }
    if wants_previous && let Some(event) = response.events.iter().find(|event| lacks_previous(event)) {
        let compacted = committed.with(|store| Ok(store.compacted()))?;
        // The previous value is that of the revision before the event. If that revision is not compacted, the
        // key did not exist in it: nested transactions have created and changed the key in one revision.
        if event.revision() <= compacted {
            // All events are dropped, so that no transaction is delivered in part, unless it was too large
            // for one response.
            response.events.clear();
            response.canceled = true;
            response.fragment = false;
            response.compact_revision = compacted;
        }
    }
    Ok(Some(response))
}

/// Whether `event` changes an existing key, but has no previous value.
fn lacks_previous(event: &Event) -> bool {
    let is_creation = event.kv.as_ref().is_some_and(|kv| kv.version == 1);
    event.prev_kv.is_none() && !is_creation
}
