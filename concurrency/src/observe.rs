//! Observes an election.
//!
//! Two states alternate. With no known leader: look it up, and if there is none, watch the prefix for the
//! first candidate. With a leader: watch its key for new values and for deletion. Leaders that were
//! short-lived may be missed; the last one never is.

use crate::{Error, Kv, ops};
use bytes::Bytes;
use futures::{
    Stream, StreamExt,
    stream::{self, BoxStream},
};
use oxetcd_api::{
    etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse},
    mvccpb::KeyValue,
};
use std::{
    collections::VecDeque,
    fmt,
    pin::Pin,
    task::{Context, Poll},
};

/// A value that a leader published.
#[derive(Clone, Debug, PartialEq)]
pub struct Proclamation {
    /// The header of the response that reported it.
    pub header: ResponseHeader,
    /// The leader's key and value.
    pub kv: KeyValue,
}

/// The leaders' values, in order; also a [`Stream`], which never ends.
pub struct Observer<K: Kv> {
    queue: Bytes,
    values: BoxStream<'static, Result<Proclamation, Error<K::Error>>>,
}

impl<K: Kv> Observer<K> {
    pub(crate) fn new(kv: K, queue: Bytes) -> Self {
        let state = ObserverState { kv, queue: queue.clone(), leader: None, ready: VecDeque::new() };
        let values = stream::unfold(state, |mut state| async move { Some((state.next().await, state)) });
        Observer { queue, values: values.boxed() }
    }

    /// The next proclamation, starting with the current leader's, if any. Waits while there is no leader.
    /// Cancel-safe.
    ///
    /// # Errors
    /// Any error of the store. The next call starts over.
    pub async fn next(&mut self) -> Result<Proclamation, Error<K::Error>> {
        self.values.next().await.unwrap_or(Err(Error::WatchLost))
    }
}

impl<K: Kv> Stream for Observer<K> {
    type Item = Result<Proclamation, Error<K::Error>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.values.poll_next_unpin(context)
    }
}

struct ObserverState<K: Kv> {
    kv: K,
    queue: Bytes,
    /// Changes of the leader's key, once there is one.
    leader: Option<BoxStream<'static, Result<WatchResponse, K::Error>>>,
    /// Values that were received, and not yet returned.
    ready: VecDeque<Proclamation>,
}

impl<K: Kv> ObserverState<K> {
    async fn next(&mut self) -> Result<Proclamation, Error<K::Error>> {
        loop {
            if let Some(ready) = self.ready.pop_front() {
                return Ok(ready);
            }
            match self.leader.as_mut() {
                None => self.find_leader().await?,
                Some(changes) => match changes.next().await {
                    Some(Ok(change)) => self.record(change),
                    end => {
                        self.leader = None;
                        return Err(end.and_then(Result::err).map_or(Error::WatchLost, Error::Store));
                    }
                },
            }
        }
    }

    /// Looks up the leader, or waits until there is one.
    async fn find_leader(&mut self) -> Result<(), Error<K::Error>> {
        let found = self.kv.range(ops::first(&self.queue)).await?;
        let header = found.header.unwrap_or_default();
        let first = match found.kvs.into_iter().next() {
            Some(kv) => Some(Proclamation { header, kv }),
            None => self.wait_for_first(header.revision + 1).await?,
        };
        let Some(first) = first else { return Ok(()) };
        let request = WatchCreateRequest {
            key: first.kv.key.clone(),
            start_revision: first.header.revision + 1,
            ..WatchCreateRequest::default()
        };
        self.leader = Some(self.kv.watch(request));
        self.ready.push_back(first);
        Ok(())
    }

    /// The first candidate at revision `from` or later; `None` if that history is compacted.
    async fn wait_for_first(&mut self, from: i64) -> Result<Option<Proclamation>, Error<K::Error>> {
        let request =
            WatchCreateRequest { start_revision: from, ..WatchCreateRequest::prefix(self.queue.clone()) };
        let mut changes = self.kv.watch(request);
        while let Some(change) = changes.next().await {
            let change = change?;
            if change.compact_revision != 0 {
                return Ok(None);
            }
            let header = change.header.unwrap_or_default();
            let put = change.events.into_iter().find(|event| event.is_put());
            if let Some(kv) = put.and_then(|event| event.kv) {
                // A response's header has the revision of its last event; use this event's, so that later
                // ones are not missed.
                return Ok(Some(Proclamation {
                    header: ResponseHeader { revision: kv.mod_revision, ..header },
                    kv,
                }));
            }
        }
        Err(Error::WatchLost)
    }

    /// Queues the leader's new values. After a deletion or a compaction, the leader has to be looked up
    /// again.
    fn record(&mut self, change: WatchResponse) {
        let header = change.header.unwrap_or_default();
        for event in change.events {
            if event.is_delete() {
                self.leader = None;
                return;
            }
            self.ready.extend(event.kv.map(|kv| Proclamation { header, kv }));
        }
        if change.compact_revision != 0 {
            self.leader = None;
        }
    }
}

impl<K: Kv> fmt::Debug for Observer<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer").field("queue", &self.queue).finish_non_exhaustive()
    }
}
