//! The thread that drains the tail.
//!
//! Each round lists the head markers, which name the newest segment of each history, and releases the entries up to its own.
//! The leader then uploads the rest. A follower does so only if nobody else has for a while, as when the leader is an official
//! member or cannot reach the store. Bases and retention run in the background, so that they do not delay the log.

mod jobs;

use super::{Context, Source, View, lineage, tail};
use crate::{
    error::Error,
    format::{self, HEADS, HistoryId, Mark, Segment, Sum},
};
use bytes::Bytes;
use jobs::Jobs;
use prost::Message;
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering, mpsc},
    time::{Duration, Instant},
};

/// A segment is uploaded before its time when this much is waiting.
const SEGMENT_BYTES: usize = 8 << 20;
/// Added to the intervals after which a follower takes over.
const TAKEOVER_GRACE: Duration = Duration::from_secs(2);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The least time between two warnings.
const WARN_EVERY: Duration = Duration::from_secs(30);

pub(super) struct Uploader {
    context: Arc<Context>,
    source: Arc<dyn Source>,
    started_us: i64,
    /// The view for the first base, from before the member served.
    first_view: Option<View>,
    /// The newest segment known to hold this member's log.
    head: Option<Segment>,
    /// The head markers of its history, oldest first.
    markers: Vec<Segment>,
    /// When another member's upload was last seen.
    progress_seen: Instant,
    /// Whether this member uploads, as the leader or in its place.
    is_active: bool,
    /// Differs between members, so that followers do not take over together.
    patience: Duration,
    next_round: Instant,
    warned: Option<Instant>,
    jobs: Jobs,
}

impl Uploader {
    pub(super) fn new(context: Arc<Context>, source: Arc<dyn Source>) -> Uploader {
        let (interval, now) = (context.options.interval, Instant::now());
        Uploader {
            started_us: context.clock.now_us(),
            first_view: source.is_leader().then(|| source.view().ok()).flatten(),
            head: None,
            markers: Vec::new(),
            progress_seen: now,
            is_active: false,
            patience: interval.mul_f64(2.0 + fastrand::f64()) + TAKEOVER_GRACE,
            next_round: now,
            warned: None,
            jobs: Jobs::new(context.clone(), source.clone()),
            context,
            source,
        }
    }

    /// Runs until `stopping` disconnects, then uploads the rest.
    pub(super) fn run(mut self, stopping: &mpsc::Receiver<()>) {
        let interval = self.context.options.interval;
        let tick = (interval / 10).clamp(Duration::from_millis(1), Duration::from_millis(50));
        let mut was_leader = false;
        loop {
            let is_leader = self.source.is_leader();
            was_leader &= is_leader;
            if Instant::now() >= self.next_round {
                let done = match is_leader && !was_leader || self.is_due(tick) {
                    true => self.round(is_leader, false),
                    false => Ok(()),
                };
                was_leader = is_leader && done.is_ok();
                self.first_view = None;
                if let Err(error) = done {
                    self.report(&error);
                    self.next_round = Instant::now() + interval.min(Duration::from_secs(1));
                }
            }
            if let Err(error) = self.jobs.poll(self.head.filter(|_| self.is_active)) {
                self.report(&error);
            }
            if stopping.recv_timeout(tick) != Err(mpsc::RecvTimeoutError::Timeout) {
                break;
            }
        }
        self.warned = None;
        if let Err(error) = self.finish() {
            self.report(&error);
        }
    }

    fn finish(&mut self) -> Result<(), Error> {
        if self.context.tail.lock().pending_since().is_some() {
            self.round(self.source.is_leader(), true)?;
        }
        self.jobs.finish(self.head.filter(|_| self.is_active))
    }

    fn report(&mut self, error: &Error) {
        if matches!(error, Error::Cancelled) {
            return;
        }
        self.context.failures.fetch_add(1, Ordering::Relaxed);
        if self.warned.is_none_or(|warned| warned.elapsed() > WARN_EVERY) {
            self.warned = Some(Instant::now());
            tracing::warn!(%error, "failed to update the archive");
        }
    }

    /// The age of the oldest change in the tail, and the tail's size.
    fn backlog(&self) -> (Option<Duration>, usize) {
        let tail = self.context.tail.lock();
        (tail.pending_since().map(|since| since.elapsed()), tail.bytes())
    }

    fn is_due(&self, tick: Duration) -> bool {
        let interval = self.context.options.interval;
        // Until the log reaches a new base, there is a gap before it.
        let is_behind_base = self.head.is_some_and(|head| head.last.index < self.jobs.base_index);
        match self.backlog() {
            (None, bytes) => bytes >= tail::LIMIT_BYTES / 2,
            (Some(age), bytes) if self.is_active => {
                is_behind_base || age + tick >= interval || bytes >= SEGMENT_BYTES
            }
            (Some(age), bytes) => age >= interval + interval / 4 || bytes >= 2 * SEGMENT_BYTES,
        }
    }

    fn round(&mut self, is_leader: bool, is_last: bool) -> Result<(), Error> {
        let heads = self.list_heads()?;
        let mut is_linked = self.follow(&heads);
        let (age, bytes) = self.backlog();
        let is_neglected = age.is_some_and(|age| age >= self.patience) || bytes >= tail::LIMIT_BYTES / 2;
        self.is_active |= is_leader || is_neglected && self.progress_seen.elapsed() >= self.patience;
        if !(self.is_active || is_last && is_linked) {
            self.next_round =
                Instant::now() + (self.context.options.interval / 2).min(Duration::from_secs(1));
            return Ok(());
        }
        if !is_linked {
            // After this, a head that is still ahead of this member belongs to another cluster.
            if !self.catch_up()? {
                self.is_active = is_leader;
                self.next_round = Instant::now() + self.context.options.interval.min(Duration::from_secs(1));
                return Ok(());
            }
            is_linked = self.follow(&heads);
            if !is_linked {
                self.begin_chain(&heads)?;
            }
        }
        let end = self.context.tail.lock().last().map_or(0, |last| last.index);
        while (self.backlog().0.is_some() || self.backlog().1 >= SEGMENT_BYTES) && self.upload(end)? {}
        if self.warned.take().is_some() {
            tracing::info!("the archive accepts uploads again");
        }
        Ok(())
    }

    /// The head of each history that could be this member's.
    fn list_heads(&mut self) -> Result<Vec<Segment>, Error> {
        self.context.store.prepare()?;
        let listed = self.context.store.list(HEADS)?;
        self.markers = listed.iter().filter_map(|object| Segment::parse_head(&object.name)).collect();
        self.markers.retain(|marker| marker.history.cluster_id == self.source.cluster_id());
        self.markers.sort_by_key(|marker| marker.last.index);
        let newest: BTreeMap<_, _> = self.markers.iter().map(|marker| (marker.history, *marker)).collect();
        let is_abandoned = |head: &Segment| {
            let is_own = self.head.is_some_and(|own| own.history == head.history);
            self.context.options.is_forced && !is_own && head.last.time_us < self.started_us
        };
        Ok(newest.into_values().filter(|head| !is_abandoned(head)).collect())
    }

    /// Releases the entries that the archive has. Returns whether the tail now starts at the head.
    fn follow(&mut self, heads: &[Segment]) -> bool {
        // A listing may lag behind this member's own uploads.
        let lags = |own: &Segment| {
            heads.iter().any(|head| head.chain == own.chain && head.last.index <= own.last.index)
        };
        let heads: Vec<_> = heads.iter().copied().chain(self.head.filter(lags)).collect();
        let Some(head) = lineage::continuable(&heads, &self.context.tail.lock()) else { return false };
        if self.head != Some(head) {
            (self.is_active, self.progress_seen) = (self.source.is_leader(), Instant::now());
        }
        self.advance(head);
        true
    }

    fn advance(&mut self, head: Segment) {
        self.head = Some(head);
        self.context.tail.lock().release(head.last.index);
        self.context.revision.store(head.last.revision, Ordering::Relaxed);
    }

    /// Whether the tail holds all entries that were committed before this call.
    fn catch_up(&self) -> Result<bool, Error> {
        match self.context.store.wait(CATCH_UP_TIMEOUT, self.source.catch_up()) {
            Ok(Some(applied)) => {
                Ok(self.context.tail.lock().last().is_some_and(|last| last.index >= applied))
            }
            Ok(None) | Err(Error::Timeout { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Starts over from a new base, because the log cannot be continued.
    fn begin_chain(&mut self, heads: &[Segment]) -> Result<(), Error> {
        let (mark, view) = self.jobs.view(self.first_view.take())?;
        let start = self.context.tail.lock().start().map_or((0, 0), |start| (start.index, start.revision));
        let machine = self.source.machine();
        let ancestor = lineage::ancestor(heads, start, self.head.map(|head| head.history), &machine);
        let new = HistoryId { cluster_id: self.source.cluster_id(), nonce: fastrand::u32(..) };
        let history = ancestor.unwrap_or(new);
        let witness = lineage::witness(&machine, mark.revision, self.context.options.recipients.is_empty())?;
        let chain = fastrand::u32(..);
        let head = Segment { history, chain, after: mark, last: mark, base: 0, witness, sum: Sum::default() };
        let pending_since = self.context.tail.lock().pending_since();
        self.publish(head)?;
        let (url, is_new) = (self.context.store.url(), ancestor.is_none());
        tracing::info!(url, %history, "new-history" = is_new, revision = mark.revision, "archiving from a new base snapshot");
        self.jobs.begin_chain(head, view, pending_since)
    }

    /// Uploads the next segment, unless the head has reached `end`. Returns whether it did.
    fn upload(&mut self, end: u64) -> Result<bool, Error> {
        let Some(head) = self.head.filter(|head| head.last.index < end) else { return Ok(false) };
        let Some(records) = self.context.tail.lock().after(head.last, SEGMENT_BYTES) else {
            return Ok(false);
        };
        let mut plain = Vec::with_capacity(records.iter().map(|record| record.encoded_len() + 5).sum());
        for record in &records {
            record.encode_length_delimited(&mut plain).expect("a vector grows");
        }
        let last = records.iter().fold(head.last, Mark::advance);
        drop(records);
        let has_value = self.context.options.recipients.is_empty();
        let witness = lineage::witness(&self.source.machine(), last.revision, has_value)?;
        let segment = Segment { after: head.last, last, base: self.jobs.base_of(head), witness, ..head };
        let (sum, stored) = format::encode(&segment.stem(), &plain, &self.context.options.recipients)?;
        let (segment, bytes) = (Segment { sum, ..segment }, stored.len() as u64);
        self.context.store.put(&segment.name(), stored)?;
        self.publish(segment)?;
        self.jobs.logged(bytes);
        Ok(true)
    }

    /// Makes `head` the head of its history.
    fn publish(&mut self, head: Segment) -> Result<(), Error> {
        self.context.store.put(&head.head_name(), Bytes::new())?;
        self.advance(head);
        self.markers.retain(|marker| marker.history == head.history && marker.last.index < head.last.index);
        // The previous one stays, so that a listing that is not atomic finds at least one.
        let old = self
            .markers
            .drain(..self.markers.len().saturating_sub(1))
            .map(|marker| marker.head_name())
            .collect();
        self.markers.push(head);
        if let Err(error) = self.context.store.delete(old) {
            self.report(&error);
        }
        Ok(())
    }
}
