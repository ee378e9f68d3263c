//! Adds the previous values to a stream's replies. Their size is first measured in the key index.
//!
//! * **Shared.** If they are few and the hub has room, they are read once and kept with the events, for all
//!   watchers.
//! * **Private.** Otherwise the stream reads them for itself: a small reply at once, any other as it is sent,
//!   like a large range.
//!
//! A reply usually has one event, and its previous value may cost a wait for the disk or the network. So a
//! shared lookup also reads the previous values of later replies, in the same pass over the engine. The
//! further a stream is behind, the larger its batches get. If the writers are faster even so, the lookup
//! delays them: see [`StreamLag`].

use super::later::{Feed, Message};
use crate::{
    Error,
    authz::Context,
    handles::{
        ReadPath, Remainder,
        event_reader::{EventReader, previous_len},
        read,
        response::Segment,
    },
    overload::{Client, StreamLag},
    sharing::CountedStream,
};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_admission::Account;
use oxetcd_api::{Event, KeyRange};
use oxetcd_machine::Machine;
use oxetcd_mvcc::internal::PreviousReader;
use oxetcd_watch::{EventSet, Frames, WatchReply, internal::MissingPrevious};
use std::{collections::VecDeque, sync::Arc};

/// The number of previous values that a stream reads before it yields its async worker.
const EVENTS_PER_YIELD: usize = 128;
/// A stream reads up to this many bytes on its async worker, without reserving memory for them.
const SHORT_BYTES: usize = 64 << 10;
/// The limits up to which previous values are shared: as many events as one read of the history returns, and
/// as many bytes as the largest usual value.
const SHARED_EVENTS: usize = 1024;
const SHARED_BYTES: usize = 2 << 20;

/// A stream with this many events or bytes waiting has a backlog. Without one, it may be many revisions
/// behind only because other keys are written often, and it does not delay writes.
const BACKLOG_EVENTS: usize = 128;
const BACKLOG_BYTES: usize = 1 << 20;

/// The size up to which a lookup adds the previous values of later replies.
#[derive(Clone, Copy)]
struct BatchLimit {
    events: usize,
    bytes: usize,
}

/// The limit on an async worker.
const SHORT_BATCH: BatchLimit = BatchLimit { events: EVENTS_PER_YIELD, bytes: SHORT_BYTES };
/// The limit on a thread for small reads.
const SMALL_BATCH: BatchLimit = BatchLimit { events: read::SMALL_RECORDS, bytes: SHARED_BYTES };
/// The limit on a thread for long reads: as many bytes as a stream's queue holds of events.
const LONG_BATCH: BatchLimit = BatchLimit { events: SHARED_EVENTS, bytes: 4 << 20 };

/// The messages of a reply, once its previous values are read or measured.
pub(super) type PendingLookup = BoxFuture<'static, Result<Vec<Message>, Error>>;

/// Starts the lookups of one stream, one at a time.
pub(super) struct Lookups {
    reads: Arc<ReadPath>,
    stream: Arc<CountedStream>,
    client: Client,
    account: Option<Arc<Account>>,
    /// Whether the consumer takes [`LaterEvents`](super::LaterEvents). Otherwise all values are shared.
    pub(super) is_in_parts: bool,
    /// The events with previous values since the stream last yielded.
    events_since_yield: usize,
    /// How many of the next events the last [prefetch](Lookup::prefetches) has covered.
    prefetched: usize,
    /// Decides whether a lookup may delay writes.
    pub(super) lag: Arc<StreamLag>,
}

impl Lookups {
    pub(super) fn new(reads: Arc<ReadPath>, stream: Arc<CountedStream>, context: &Context) -> Self {
        // A separate fair-queue identity, so that events do not queue behind the connection's reads.
        let client = Client::named("watch", context.client);
        Lookups {
            reads,
            stream,
            client,
            account: context.account.clone(),
            is_in_parts: false,
            events_since_yield: 0,
            prefetched: 0,
            lag: Arc::default(),
        }
    }

    /// Starts the lookup for the first of `replies`; `None` if that reply lacks no previous value. If the
    /// engine cannot read a value, the stream fails, and the client resumes after its last complete response.
    pub(super) fn begin(
        &mut self,
        replies: &VecDeque<WatchReply>,
        frames: impl FnOnce(WatchReply) -> Frames,
    ) -> Option<PendingLookup> {
        let reply = replies.front().filter(|reply| reply.wants_previous())?;
        self.events_since_yield += reply.event_count();
        let is_prefetched = self.prefetched >= reply.event_count();
        self.prefetched = self.prefetched.saturating_sub(reply.event_count());
        if !reply.lacks_previous() {
            return None;
        }
        let events = reply.events()?.clone();
        let reply = reply.clone();
        let later =
            replies.iter().skip(1).filter(|reply| reply.wants_previous()).filter_map(WatchReply::events);
        // A reply with more events reads all of its values itself.
        let later = later.take_while(|set| set.len() <= SHARED_EVENTS);
        let sets: Vec<EventSet> = std::iter::once(&events).chain(later).cloned().collect();
        let revision = first_revision(&events)?;
        // The watchers of one stream may be at different revisions.
        let oldest = sets.iter().filter_map(first_revision).min()?;
        let machine = self.reads.machine().clone();
        let prefetches = !is_prefetched && machine.store().prefetch().is_some();
        if prefetches {
            let covered = sets.iter().map(EventSet::len).sum::<usize>().min(EVENTS_PER_YIELD);
            self.prefetched = covered.saturating_sub(events.len());
        }
        let must_yield = self.events_since_yield >= EVENTS_PER_YIELD;
        self.events_since_yield %= EVENTS_PER_YIELD;
        let frames = frames(reply.clone());
        let client = self.client.clone();
        let account = self.account.clone();
        let is_in_parts = self.is_in_parts;
        let lookup = move || {
            let previous = Arc::new(machine.store().open_previous(revision));
            let all_previous = if oldest == revision {
                previous.clone()
            } else {
                Arc::new(machine.store().open_previous(oldest))
            };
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
                sets,
                all_previous,
                prefetches,
            })
        };
        let reads = self.reads.clone();
        let lag = self.lag.clone();
        let stream = self.stream.clone();
        let mut ids: Vec<i64> =
            replies.iter().filter(|it| it.wants_previous()).map(|it| it.watch_id).collect();
        let ranges = move || {
            ids.sort_unstable();
            ids.dedup();
            stream.ranges(&ids)
        };
        Some(Box::pin(async move {
            if must_yield {
                tokio::task::yield_now().await;
            }
            detached_if_pending(Box::pin(async move {
                lookup().run_with_backpressure(&reads, &lag, oldest, ranges).await
            }))
            .await
        }))
    }
}

fn first_revision(events: &EventSet) -> Option<i64> {
    Some(events.iter().next()?.0.revision.main)
}

/// Moves a lookup that has to wait to a task, which ends with this future. A stream is polled only as its
/// client reads, and must not keep a pin, a lock or a turn on a thread meanwhile.
async fn detached_if_pending(mut lookup: PendingLookup) -> Result<Vec<Message>, Error> {
    if let Some(outcome) = (&mut lookup).now_or_never() {
        return outcome;
    }
    let mut task = tokio::task::JoinSet::new();
    task.spawn(lookup);
    task.join_next().await.and_then(Result::ok).ok_or(Error::Stopped)?
}

/// A read of the previous values of one reply. If they can be shared, it also covers later replies.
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
    /// `events`, followed by the events of the later replies that want previous values.
    sets: Vec<EventSet>,
    /// The reader for `sets`. Its pin may be older than that of `previous`, which a large reply holds while
    /// it is sent.
    all_previous: Arc<PreviousReader>,
    /// Whether values that cannot be shared are first fetched into a remote engine's cache, with those of the
    /// next replies.
    prefetches: bool,
}

impl Lookup {
    /// Runs the lookup, and delays new writes in `ranges` meanwhile if lookups keep the stream behind. `oldest` is the
    /// revision of the stream's oldest waiting event.
    async fn run_with_backpressure(
        self: Arc<Self>,
        reads: &Arc<ReadPath>,
        lag: &StreamLag,
        oldest: i64,
        ranges: impl FnOnce() -> Vec<KeyRange>,
    ) -> Result<Vec<Message>, Error> {
        let began_at = self.machine.store().revision();
        let holds_writes = lag.begin_lookup(began_at - oldest) && self.has_backlog();
        let _hold = holds_writes.then(|| reads.admission().watch_backpressure.hold(ranges()));
        let messages = self.clone().run(reads).await;
        lag.end_lookup(self.machine.store().revision() - began_at);
        messages
    }

    /// Whether so many events wait that the stream's lag is not only due to writes of other keys.
    fn has_backlog(&self) -> bool {
        self.sets.iter().map(EventSet::len).sum::<usize>() >= BACKLOG_EVENTS
            || self.sets.iter().map(EventSet::size_bytes).sum::<usize>() >= BACKLOG_BYTES
    }

    async fn run(self: Arc<Self>, reads: &Arc<ReadPath>) -> Result<Vec<Message>, Error> {
        let bytes = if self.events.len() <= SHARED_EVENTS { self.lengths().sum() } else { usize::MAX };
        let (batch_events, batch_bytes) = match self.sets.len() > 1 && self.may_share(bytes) {
            true => {
                let (batch, bytes) = self.batch(bytes, BatchLimit { events: EVENTS_PER_YIELD, ..LONG_BATCH });
                (batch.len(), bytes)
            }
            false => (0, bytes),
        };
        let is_short = self.events.len() <= EVENTS_PER_YIELD && batch_bytes <= SHORT_BYTES;
        // Watchers of the same events wait for the first watcher's lookup, and then find the values shared.
        // Small lookups have a separate lock, so that they never wait for a lookup that queues behind long
        // reads.
        let _exclusive = match !is_short && self.may_share(bytes) {
            true => {
                Some(reads.admission().exclusive(("previous", self.revision, self.is_small(bytes))).await)
            }
            false => None,
        };
        if !self.reply.lacks_previous() {
            return Ok(self.complete_frames());
        }
        let read_here =
            || oxetcd_storage::internal::without_blocking(|| self.read(bytes, SHORT_BATCH, &|| {}));
        let outcome = if is_short && let Some(done) = read_here() {
            done.map_err(|error| reads.read_failed(error))
        } else {
            Box::pin(self.clone().read_on_thread(reads, bytes, batch_events)).await
        };
        Ok(match outcome? {
            LookupResult::Read(messages) => messages,
            LookupResult::Measured(reader, frames) => {
                let segments = vec![Segment::Events(reader)];
                let remainder = Remainder::new(reads, self.client.clone(), self.machine.clone(), segments);
                let charge = self.account.as_ref().map(|account| account.charge(0).into());
                Feed::in_parts(remainder, charge).divide(frames)
            }
        })
    }

    /// Reads on a background thread. A reply that is a small read never waits behind long reads: unless a
    /// thread for long reads is idle, its batch stays small too.
    async fn read_on_thread(
        self: Arc<Self>,
        reads: &Arc<ReadPath>,
        bytes: usize,
        batch_events: usize,
    ) -> Result<LookupResult, Error> {
        let client = self.client.clone();
        let turn = if !self.is_small(bytes) {
            Some(reads.admission().thread_for(&client).await)
        } else if batch_events > SMALL_BATCH.events {
            reads.admission().thread_for(&client).now_or_never()
        } else {
            None
        };
        match turn {
            Some(turn) => {
                read::with_permit(reads, turn, move |_, pause| self.read(bytes, LONG_BATCH, pause)).await
            }
            None => read::as_small_read(reads, &client, move |_| self.read(bytes, SMALL_BATCH, &|| {})).await,
        }
    }

    fn is_small(&self, bytes: usize) -> bool {
        bytes <= SMALL_BATCH.bytes && self.lengths().count() <= SMALL_BATCH.events
    }

    /// Selects the values to share, and returns them with their size. They are all values of the first reply,
    /// which take `bytes`, and the values of later replies up to `limit`.
    fn batch(&self, mut bytes: usize, limit: BatchLimit) -> (Vec<MissingPrevious<'_>>, usize) {
        let mut batch = Vec::new();
        for (number, missing) in MissingPrevious::among(&self.sets) {
            if number > 0 {
                let len = previous_len(&self.all_previous, missing.event()).unwrap_or(0);
                let grown = bytes.saturating_add(len);
                // Reading ahead is optional, so it leaves half of the hub's spare memory to other streams.
                if batch.len() >= limit.events
                    || grown > limit.bytes
                    || !self.events.can_keep_previous(2 * grown)
                {
                    break;
                }
                bytes = grown;
            }
            batch.push(missing);
        }
        (batch, bytes)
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
    fn read(&self, bytes: usize, limit: BatchLimit, pause: &dyn Fn()) -> oxetcd_mvcc::Result<LookupResult> {
        if self.may_share(bytes) {
            let (batch, _) = self.batch(bytes, limit);
            let events: Vec<&Event> = batch.iter().map(|missing| missing.event()).collect();
            for (missing, record) in batch.into_iter().zip(self.all_previous.read(&events, pause)?) {
                missing.share(record);
            }
            return Ok(LookupResult::Read(self.complete_frames()));
        }
        if self.prefetches && bytes <= SHORT_BYTES {
            let mut ahead =
                self.sets.iter().flat_map(EventSet::iter).take(EVENTS_PER_YIELD).map(|(event, _)| event);
            self.machine.store().prefetch_previous(&mut ahead)?;
        }
        let (mut reader, frames) =
            EventReader::open(self.events.clone(), self.frames.clone(), self.previous.clone(), pause);
        if reader.remaining_len > SHORT_BYTES {
            return Ok(LookupResult::Measured(Box::new(reader), frames));
        }
        Ok(LookupResult::Read(Feed::whole(reader.next_part(usize::MAX, pause)?).divide(frames)))
    }

    fn complete_frames(&self) -> Vec<Message> {
        self.frames.clone().map(|frame| (frame, None)).collect()
    }
}

enum LookupResult {
    /// The values are in memory, and the messages are ready.
    Read(Vec<Message>),
    /// The values will be read as they are sent. Each frame comes with the encoded length of its events.
    Measured(Box<EventReader>, Vec<(oxetcd_watch::Frame, usize)>),
}
