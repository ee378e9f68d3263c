//! Adds the previous values to a stream's replies. The index tells their size first.
//!
//! * **Shared.** If they are few and the hub has room, they are read once and kept with the events, for all watchers.
//! * **Private.** Otherwise the stream reads them for itself: a small reply at once, any other as it is sent, like a large range.

use super::later::{Feed, Message};
use crate::{
    Error,
    authz::Context,
    handles::{
        RangeRemainder,
        event_reader::{EventReader, previous_len},
        read,
        segments::Segment,
    },
    overload::Client,
    shared::Shared,
};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_admission::Account;
use oxetcd_api::Event;
use oxetcd_machine::Machine;
use oxetcd_mvcc::PreviousReader;
use oxetcd_watch::{EventSet, Frames, WatchReply};
use std::{collections::VecDeque, sync::Arc};

/// Previous values that a stream reads before it yields its worker.
const LOOKUPS_PER_TURN: usize = 128;
/// A stream reads up to this much on its worker, and without a reservation.
const SHORT_BYTES: usize = 64 << 10;
/// The limits up to which previous values are shared: as many events as one read of the history returns, and
/// as many bytes as the largest usual value.
const SHARED_EVENTS: usize = 1024;
const SHARED_BYTES: usize = 2 << 20;

/// The messages of a reply, once its previous values are read or measured.
pub(super) type Pending = BoxFuture<'static, Result<Vec<Message>, Error>>;

/// The state of one stream.
pub(super) struct Lookups {
    shared: Arc<Shared>,
    client: Client,
    account: Option<Arc<Account>>,
    /// Whether the consumer takes [`LaterEvents`](super::LaterEvents). Otherwise all values are shared.
    pub(super) is_in_parts: bool,
    done_in_turn: usize,
    /// How many of the next lookups were prefetched.
    prefetched: usize,
}

impl Lookups {
    pub(super) fn new(shared: Arc<Shared>, context: &Context) -> Self {
        // A separate fair-queue identity, so that events do not queue behind the connection's reads.
        let client = Client::named("watch", context.client);
        Lookups {
            shared,
            client,
            account: context.account.clone(),
            is_in_parts: false,
            done_in_turn: 0,
            prefetched: 0,
        }
    }

    /// Reports that the stream has taken new replies from its queue.
    pub(super) fn begin_batch(&mut self) {
        self.prefetched = 0;
    }

    /// Makes the messages of the first of `replies`; `None` if it lacks no previous value. If the engine cannot reach one, the
    /// stream fails, and the client resumes after its last complete response.
    pub(super) fn begin(
        &mut self,
        replies: &VecDeque<WatchReply>,
        frames: impl FnOnce(WatchReply) -> Frames,
    ) -> Option<Pending> {
        let reply = replies.front().filter(|reply| reply.lacks_previous())?.clone();
        let events = reply.events()?.clone();
        let revision = events.iter().next()?.0.revision.main;
        let machine = self.shared.machine().clone();
        let ahead = if machine.store().prefetch().is_some() {
            self.plan_prefetch(replies, events.len())
        } else {
            Vec::new()
        };
        self.done_in_turn += events.len();
        let must_yield = self.done_in_turn >= LOOKUPS_PER_TURN;
        self.done_in_turn %= LOOKUPS_PER_TURN;
        let frames = frames(reply.clone());
        let (client, account, is_in_parts) = (self.client.clone(), self.account.clone(), self.is_in_parts);
        let lookup = move || {
            let previous = Arc::new(machine.store().open_previous(revision));
            Arc::new(Lookup {
                client,
                account,
                is_in_parts,
                machine,
                previous,
                reply,
                events,
                frames,
                revision,
                ahead,
            })
        };
        let shared = self.shared.clone();
        Some(Box::pin(async move {
            if must_yield {
                tokio::task::yield_now().await;
            }
            detached_if_pending(Box::pin(async move { lookup().run(&shared).await })).await
        }))
    }

    /// The events whose previous values a remote engine should fetch in one round trip, before the next `count` lookups.
    fn plan_prefetch(&mut self, replies: &VecDeque<WatchReply>, count: usize) -> Vec<Event> {
        let mut ahead = Vec::new();
        if self.prefetched < count {
            let wanted = replies.iter().filter(|reply| reply.lacks_previous()).filter_map(WatchReply::events);
            ahead.extend(
                wanted.flat_map(EventSet::iter).take(LOOKUPS_PER_TURN).map(|(event, _)| event.clone()),
            );
            self.prefetched = ahead.len();
        }
        self.prefetched = self.prefetched.saturating_sub(count);
        ahead
    }
}

/// Moves a lookup that has to wait to a task, which ends with this future. A stream is polled only as its client reads, and must
/// not keep a pin, a lock or a turn on a thread meanwhile.
async fn detached_if_pending(mut lookup: Pending) -> Result<Vec<Message>, Error> {
    if let Some(outcome) = (&mut lookup).now_or_never() {
        return outcome;
    }
    let mut task = tokio::task::JoinSet::new();
    task.spawn(lookup);
    task.join_next().await.and_then(Result::ok).ok_or(Error::Stopped)?
}

/// The previous values of one reply.
struct Lookup {
    client: Client,
    account: Option<Arc<Account>>,
    is_in_parts: bool,
    machine: Arc<Machine>,
    previous: Arc<PreviousReader>,
    reply: WatchReply,
    events: EventSet,
    frames: Frames,
    /// The revision of the first event.
    revision: i64,
    /// See [`Lookups::plan_prefetch`].
    ahead: Vec<Event>,
}

impl Lookup {
    async fn run(self: Arc<Self>, shared: &Arc<Shared>) -> Result<Vec<Message>, Error> {
        let bytes = if self.events.len() <= SHARED_EVENTS { self.lengths().sum() } else { usize::MAX };
        let is_short = self.events.len() <= LOOKUPS_PER_TURN && bytes <= SHORT_BYTES;
        // Watchers of the same events wait for the first one's lookup.
        let _exclusive = match !is_short && self.may_share(bytes) {
            true => Some(shared.admission().exclusive(("previous", self.revision)).await),
            false => None,
        };
        if !self.reply.lacks_previous() {
            return Ok(self.complete_frames());
        }
        let this = self.clone();
        let work = move |pause: &dyn Fn()| {
            if is_short {
                this.machine.store().prefetch_previous(&mut this.ahead.iter())?;
            }
            this.read(bytes, pause)
        };
        let outcome = if is_short && let Some(done) = oxetcd_storage::without_blocking(|| work(&|| {})) {
            done.map_err(|error| shared.read_failed(error))
        } else if bytes <= SHARED_BYTES && self.lengths().count() <= read::SMALL_RECORDS {
            Box::pin(read::as_small_read(shared, &self.client, move |_| work(&|| {}))).await
        } else {
            Box::pin(read::in_background(shared, &self.client, move |_, pause| work(pause))).await
        };
        Ok(match outcome? {
            Outcome::Read(messages) => messages,
            Outcome::Measured(reader, frames) => {
                let segments = vec![Segment::Events(reader)];
                let remainder =
                    RangeRemainder::new(shared, self.client.clone(), self.machine.clone(), segments);
                let charge = self.account.as_ref().map(|account| account.charge(0).into());
                Feed::in_parts(remainder, charge).divide(frames)
            }
        })
    }

    /// The length of each previous record.
    fn lengths(&self) -> impl Iterator<Item = usize> {
        self.events.iter().filter_map(|(event, _)| previous_len(&self.previous, event))
    }

    fn may_share(&self, bytes: usize) -> bool {
        !self.is_in_parts || (bytes <= SHARED_BYTES && self.events.can_keep_previous(bytes))
    }

    /// Reads the previous values, or only measures them if they are private and large. Sharing is decided
    /// only now, because other streams may have filled the hub while this one waited for a thread.
    fn read(&self, bytes: usize, pause: &dyn Fn()) -> oxetcd_mvcc::Result<Outcome> {
        if self.may_share(bytes) {
            self.reply.look_up_previous_with(|events| self.previous.read(events, pause))?;
            return Ok(Outcome::Read(self.complete_frames()));
        }
        let (mut reader, frames) =
            EventReader::open(self.events.clone(), self.frames.clone(), self.previous.clone(), pause);
        if reader.remaining_len > SHORT_BYTES {
            return Ok(Outcome::Measured(Box::new(reader), frames));
        }
        Ok(Outcome::Read(Feed::whole(reader.next_part(usize::MAX, pause)?).divide(frames)))
    }

    fn complete_frames(&self) -> Vec<Message> {
        self.frames.clone().map(|frame| (frame, None)).collect()
    }
}

enum Outcome {
    Read(Vec<Message>),
    Measured(Box<EventReader>, Vec<(oxetcd_watch::Frame, usize)>),
}
