//! Looks up the previous values of a stream's replies.
//!
//! Those of a small reply are read one by one on the async worker. Those of a large one, such as the deletion of a prefix, are a
//! large read: one pass over the engine, in the background.

use crate::{Error, handles::read, overload::Client, shared::Shared};
use futures::future::BoxFuture;
use oxetcd_transport::server::Remote;
use oxetcd_watch::{History, WatchReply};
use std::{
    collections::VecDeque,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

/// Previous values that a stream looks up before it yields its worker.
const LOOKUPS_PER_TURN: usize = 128;
/// A reply with more events is large. One that catches up on single changes never is.
const SMALL_EVENTS: usize = 1024;

/// The progress of one stream.
pub(super) struct Lookups {
    shared: Arc<Shared>,
    client: Client,
    /// The events of the first reply whose previous values were looked up.
    done: usize,
    left_in_turn: usize,
    /// How many of the next lookups were prefetched.
    prefetched: usize,
    in_background: Option<BoxFuture<'static, Result<(), Error>>>,
}

impl Lookups {
    pub(super) fn new(shared: Arc<Shared>, remote: Remote) -> Self {
        // A client of its own, so that events do not wait for the connection's reads.
        let client = Client::named("watch", remote);
        Lookups {
            shared,
            client,
            done: 0,
            left_in_turn: LOOKUPS_PER_TURN,
            prefetched: 0,
            in_background: None,
        }
    }

    /// Reports that the stream has taken new replies from its queue.
    pub(super) fn begin_batch(&mut self) {
        self.prefetched = 0;
    }

    /// Looks up the previous values of the first reply. If the engine cannot reach them, the stream fails, and the client
    /// resumes before this reply.
    pub(super) fn poll_first(
        &mut self,
        context: &mut Context<'_>,
        replies: &VecDeque<WatchReply>,
        history: &dyn History,
    ) -> Poll<Result<(), Error>> {
        let Some(reply) = replies.front().filter(|reply| reply.wants_previous()) else {
            return Poll::Ready(Ok(()));
        };
        if reply.event_count() > SMALL_EVENTS {
            return self.poll_large(context, reply);
        }
        while self.done < reply.event_count() {
            if self.left_in_turn == 0 {
                self.left_in_turn = LOOKUPS_PER_TURN;
                ready!(pin!(tokio::task::yield_now()).poll(context));
            }
            let part = self.done..reply.event_count().min(self.done + self.left_in_turn);
            if self.prefetched < part.len() {
                self.prefetch(replies)?;
                self.prefetched = LOOKUPS_PER_TURN;
            }
            self.prefetched -= part.len();
            (self.done, self.left_in_turn) = (part.end, self.left_in_turn - part.len());
            reply.look_up_previous_in(history, part);
        }
        self.done = 0;
        Poll::Ready(Ok(()))
    }

    fn poll_large(&mut self, context: &mut Context<'_>, reply: &WatchReply) -> Poll<Result<(), Error>> {
        let lookup = self.in_background.get_or_insert_with(|| {
            let (shared, client, reply) = (self.shared.clone(), self.client.clone(), reply.clone());
            Box::pin(async move {
                // Watchers of the same events wait for the first one's lookup.
                let first = reply
                    .events()
                    .and_then(|events| events.iter().next())
                    .map(|(event, _)| event.revision.main);
                let _lookup = shared.admission().exclusive(("previous", first)).await;
                if !reply.lacks_previous() {
                    return Ok(());
                }
                let lookup = read::in_background(&shared, &client, move |shared, pause| {
                    reply.look_up_previous_with(|events| {
                        shared.machine().store().previous_of_all(events, pause)
                    })
                });
                lookup.await
            })
        });
        let outcome = ready!(lookup.as_mut().poll(context));
        (self.in_background, self.prefetched) = (None, 0);
        Poll::Ready(outcome)
    }

    /// Prepares the next [`LOOKUPS_PER_TURN`] lookups, across replies.
    fn prefetch(&self, replies: &VecDeque<WatchReply>) -> Result<(), Error> {
        let wanted = replies.iter().filter(|reply| reply.wants_previous()).filter_map(WatchReply::events);
        let starts = std::iter::once(self.done).chain(std::iter::repeat(0));
        let next =
            wanted.zip(starts).flat_map(|(events, start)| events.iter_from(start)).take(LOOKUPS_PER_TURN);
        let mut missing = next.filter(|(_, previous)| previous.is_none()).map(|(event, _)| event);
        let prefetched = self.shared.machine().store().prefetch_previous(&mut missing);
        prefetched.map_err(|error| self.shared.read_failed(error))
    }
}
