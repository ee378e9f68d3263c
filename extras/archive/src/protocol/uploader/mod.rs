//! Uploads the member's *tail*, the applied entries that are not yet in the archive, to the store.
//!
//! The archive holds *bases*, which are snapshots of the database, and *segments*, which are runs of log
//! entries. A *chain* is a series of segments without a gap, together with their bases. Its *head* is its
//! newest segment, which an empty *marker* object names. A *history* is all the chains of a cluster since its
//! bootstrap or restore.
//!
//! Every member runs an uploader. It is *linked* if the store has a head whose last entry is in the member's
//! tail, so that the member can continue that chain. It is *active* if it uploads: as the leader, or as a
//! follower when nobody else has for a while, as when the leader is an official etcd or cannot reach the
//! store. Two active members only make duplicates.
//!
//! A round has these steps, and a member that is not active normally ends after the first:
//!
//! 1. List the markers, follow the furthest head of this member's log, and release the entries up to it
//!    ([`chain`]).
//! 2. If not linked, catch up with the cluster and look again. Failing that, begin a new chain.
//! 3. Start the upload of a base if one is due ([`jobs`]).
//! 4. Upload the tail: each segment, then its marker, then a listing that must show the marker.
//!
//! The *age* is the time since the oldest change that the member does not know to be restorable. Invariant:
//! the age is zero only if one listing has shown a complete base and the segments from it to a head of this
//! chain, and another listing has shown the marker of the head that covers the last change.

mod chain;
mod jobs;
mod listing;

use super::{
    SECOND,
    check::MIN_SEGMENT_BYTES,
    host::{Host, Keys, Settings},
    markers::Markers,
    objects::{Object, Objects},
    tail::{self, StoreClock},
};
use crate::{
    error::Error,
    format::{HistoryId, Mark, Segment},
};
use chain::HeldView;
use jobs::Jobs;
use listing::FullListings;

/// The size at which a segment is full, and is uploaded without waiting for the interval.
const SEGMENT_BYTES: usize = 8 << 20;
/// The size of the tail at which any member acts, well before entries are dropped.
const URGENT_BYTES: usize = tail::LIMIT_BYTES / 2;
/// The fixed part of a follower's wait before it takes over, which matters if the interval is short.
const TAKEOVER_GRACE_US: i64 = 2 * SECOND;
/// The least time between two warnings.
const WARN_EVERY_US: i64 = 30 * SECOND;

/// How a round has ended, if without an error.
enum Outcome {
    /// This member has uploaded whatever was due.
    Uploaded,
    /// The uploads are left to another member, or to a later round.
    Deferred,
}

/// The part of the log that waits in the tail.
struct Backlog {
    /// The age of the oldest change; `None` if no change waits.
    age_us: Option<i64>,
    bytes: usize,
}

/// One member's uploader. Points in time are by the monotonic clock, unless their name says otherwise.
pub(crate) struct Uploader<H: Host> {
    host: H,
    settings: Settings,
    started_wall_us: i64,
    /// The view for the first base of a chain, kept until that is uploaded.
    held: Option<HeldView<H::View>>,
    /// This member's history, known even if the store refuses its head.
    history: Option<HistoryId>,
    /// The newest segment known to hold this member's log.
    head: Option<Segment>,
    /// The latest listing of the markers.
    markers: Markers,
    full_listings: FullListings,
    /// When another member's upload was last seen.
    log_progress_at: i64,
    /// Whether this member uploads, as the leader or in its place.
    is_active: bool,
    /// Whether this member has finished a round in its current leadership.
    has_led: bool,
    is_stopping: bool,
    /// How long a follower waits for others to upload. Randomized, so that followers do not take over
    /// together.
    takeover_delay_us: i64,
    next_round: i64,
    next_announcement: i64,
    /// When a failure was last logged. An upload clears it, and so does the beginning of a stop.
    warned_at: Option<i64>,
    jobs: Jobs<H::Task>,
}

impl<H: Host> Uploader<H> {
    /// Creates the uploader, and takes the view for a first base at once, so that every later revision can be
    /// restored.
    pub(crate) fn new(host: H, settings: Settings) -> Self {
        let interval_us = settings.interval_us;
        let now = host.now();
        host.tail().confirm(now);
        Uploader {
            settings,
            started_wall_us: now.wall_us,
            held: HeldView::take(&host).ok(),
            history: None,
            head: None,
            markers: Markers::default(),
            full_listings: FullListings::new(now.monotonic_us),
            log_progress_at: now.monotonic_us,
            is_active: false,
            has_led: false,
            is_stopping: false,
            takeover_delay_us: interval_us * 2
                + interval_us / 256 * i64::from(host.random() % 256)
                + TAKEOVER_GRACE_US,
            next_round: 0,
            next_announcement: 0,
            warned_at: None,
            jobs: Jobs::new(now.monotonic_us),
            host,
        }
    }

    /// The time between two steps.
    pub(crate) fn tick_us(&self) -> i64 {
        (self.settings.interval_us / 10).clamp(1000, 50_000)
    }

    /// Collects finished jobs, and runs a round and retention if they are due. Call it once a tick.
    pub(crate) async fn step(&mut self) {
        let is_leader = self.host.is_leader();
        if is_leader {
            if !self.is_active {
                // The previous leader may have uploaded to another history.
                self.full_listings.request();
            }
            self.is_active = true;
        } else {
            self.has_led = false;
        }
        self.collect_jobs();
        // A new leader does not wait for the interval: its predecessor may have left a backlog.
        let is_new_leader = is_leader && !self.has_led;
        if self.now() >= self.next_round && (is_new_leader || self.is_round_due()) {
            let result = self.round().await;
            self.has_led = is_leader && result.is_ok();
            if let Err(error) = result {
                self.next_round = self.now() + self.retry_delay_us(&error);
                self.report(&error);
            }
        }
        self.expire_view();
        if let Err(error) = self.start_retention() {
            self.report(&error);
        }
    }

    /// Counts a panic that has interrupted a step, and forgets what that step may have left half updated. The
    /// next round finds the head in the store again, and the tail still has the entries after it.
    pub(crate) fn restart(&mut self, panic: &Error) {
        self.host.tail().health.failures += 1;
        tracing::error!(error = %panic, "restarting the archive's uploader; please report this bug");
        self.head = None;
        self.jobs = Jobs::new(self.now());
        self.require_check();
    }

    /// The pause after a failed round. It is longer if the store accepts objects without listing them,
    /// because each attempt leaves more objects there.
    fn retry_delay_us(&self, error: &Error) -> i64 {
        match error {
            Error::NotListed(_) => self.check_period_us(),
            _ => self.settings.interval_us.min(SECOND),
        }
    }

    /// Uploads the rest of the tail at a stop, and a base if the chain lacks one. Call it after the last
    /// entry is applied, until it returns true. After a failure no further round is run, so that the member
    /// can exit.
    pub(crate) async fn finish(&mut self) -> bool {
        if !self.is_stopping {
            self.is_stopping = true;
            self.warned_at = None;
            self.is_active |= self.host.is_leader();
            self.jobs.prepare_stop();
        }
        self.collect_jobs();
        let has_failed = self.warned_at.is_some();
        let must_verify = self.is_active && !self.is_verified();
        // Only a round starts the check or the base that verification needs.
        let must_start_job = must_verify && !self.jobs.is_writing() && !self.jobs.is_checking();
        if !has_failed && (self.has_backlog() || must_start_job) {
            match self.round().await {
                Ok(Outcome::Uploaded) => return false,
                Ok(Outcome::Deferred) => {}
                Err(error) => self.report(&error),
            }
        }
        let must_wait = self.jobs.is_writing() || (must_verify && self.jobs.is_checking());
        !must_wait
    }

    fn now(&self) -> i64 {
        self.host.now().monotonic_us
    }

    /// Whether a check has passed, and nothing has cast doubt on the chain since.
    fn is_verified(&self) -> bool {
        self.host.tail().health.unverified_since.is_none()
    }

    /// Counts a failure, and logs it at a limited rate. A cancellation is neither counted nor logged, but
    /// still sets `warned_at`, which ends the rounds of [`Uploader::finish`].
    fn report(&mut self, error: &Error) {
        let is_failure = !matches!(error, Error::Cancelled);
        if is_failure {
            self.host.tail().health.failures += 1;
        }
        let is_warning_due = self.warned_at.is_none_or(|at| self.now() - at > WARN_EVERY_US);
        if is_warning_due {
            self.warned_at = Some(self.now());
            if is_failure {
                tracing::warn!(%error, "failed to update the archive");
            }
        }
    }

    fn backlog(&self) -> Backlog {
        let now = self.now();
        let tail = self.host.tail();
        Backlog { age_us: tail.pending_since().map(|since| now - since), bytes: tail.bytes() }
    }

    /// Whether the tail is worth a segment. Entries that change nothing cause an upload only to free memory
    /// or to reach a base, so an idle cluster writes next to nothing.
    fn has_backlog(&self) -> bool {
        let Backlog { age_us, bytes } = self.backlog();
        age_us.is_some() || bytes >= SEGMENT_BYTES || self.is_behind_base()
    }

    fn is_round_due(&self) -> bool {
        let has_base_work = self.is_active && (self.is_base_due() || self.is_behind_base());
        self.is_log_due() || self.is_first_link_due() || self.is_check_due() || has_base_work
    }

    /// Whether the backlog is old or large enough for a round.
    fn is_log_due(&self) -> bool {
        let interval_us = self.settings.interval_us;
        let Backlog { age_us, bytes } = self.backlog();
        let Some(age_us) = age_us else { return bytes >= URGENT_BYTES };
        if self.is_active {
            // By the next tick the change would have waited for the whole interval.
            age_us + self.tick_us() >= interval_us || bytes >= SEGMENT_BYTES
        } else {
            // A follower looks a little later, when the leader's marker should be there.
            age_us >= interval_us + interval_us / 4 || bytes >= 2 * SEGMENT_BYTES
        }
    }

    /// Whether a member without a head should look for one now: it holds a view, which ties up space in the
    /// engine, or has no pending change that would cause a round later.
    fn is_first_link_due(&self) -> bool {
        self.head.is_none() && (self.held.is_some() || self.backlog().age_us.is_none())
    }

    /// Whether the backlog is overdue, and no other member has been seen to upload for as long as a follower
    /// waits.
    fn is_log_neglected(&self) -> bool {
        let Backlog { age_us, bytes } = self.backlog();
        let is_overdue =
            age_us.is_some_and(|age_us| age_us >= self.takeover_delay_us) || bytes >= URGENT_BYTES;
        is_overdue && self.now() - self.log_progress_at >= self.takeover_delay_us
    }

    /// Whether a base is needed, and no other member seems to upload one. The wait is longer than for the
    /// log, because a base takes longer and only checks show its progress.
    fn is_base_neglected(&self) -> bool {
        let lacks_base = self.head.is_none() || self.jobs.lacks_base;
        let delay_us = 4 * self.takeover_delay_us + self.check_period_us();
        lacks_base && self.now() - self.jobs.base_progress_at >= delay_us
    }

    /// Runs the steps in the module's header.
    async fn round(&mut self) -> Result<Outcome, Error> {
        self.announce_if_unanchored().await;
        self.refresh_markers().await?;
        let mut is_linked = self.follow().await?;
        self.start_check()?;
        if !self.is_stopping && (self.is_log_neglected() || self.is_base_neglected()) {
            self.is_active = true;
        }
        if let Some(head) = self.head {
            self.check_keys(Some(head.history))?;
        }
        // A stopping follower flushes its tail too, since the whole cluster may be stopping. It begins no
        // chain.
        let may_flush = self.is_stopping && is_linked && self.chain_fits_keys();
        if !self.is_active && !may_flush {
            return Ok(self.defer());
        }
        if !is_linked {
            // The member may merely lag behind the head. Once it has caught up, a head that is still ahead of
            // it belongs to another cluster.
            if !self.catch_up().await? {
                self.is_active = self.host.is_leader();
                return Ok(self.defer());
            }
            // A follower that now finds another member's upload stops being active.
            is_linked = self.follow().await?;
            self.is_active = self.is_active || self.host.is_leader();
            if !self.is_active {
                return Ok(self.defer());
            }
        }
        if !is_linked || !self.chain_fits_keys() {
            self.begin_chain(is_linked).await?;
        }
        self.start_base()?;
        self.upload_backlog().await?;
        Ok(Outcome::Uploaded)
    }

    /// Ends a round without uploads, and delays the next so that a waiting member does not list at every
    /// tick.
    fn defer(&mut self) -> Outcome {
        self.next_round = self.now() + (self.settings.interval_us / 2).min(SECOND);
        Outcome::Deferred
    }

    /// Proposes an entry if the tail has no anchor, as after a snapshot from the leader. Only an entry with a
    /// request id lets the tail start again, and an idle cluster may never log one.
    async fn announce_if_unanchored(&mut self) {
        let is_unanchored = self.host.tail().start().is_none();
        if is_unanchored && self.now() >= self.next_announcement && !self.is_stopping {
            self.next_announcement = self.now() + self.takeover_delay_us;
            self.host.announce().await;
        }
    }

    /// Waits for the entries committed so far. Returns whether the tail has reached them, which needs a
    /// quorum.
    async fn catch_up(&self) -> Result<bool, Error> {
        let Some(applied) = self.host.catch_up().await? else { return Ok(false) };
        Ok(self.host.tail().last().is_some_and(|last| last.index >= applied))
    }

    /// Uploads and publishes the tail up to its present end. Later entries wait, so that a round ends under
    /// load too.
    async fn upload_backlog(&mut self) -> Result<(), Error> {
        let Some(end) = self.host.tail().last() else { return Ok(()) };
        let mut has_uploaded = false;
        while let Some(head) = self.head
            && self.has_backlog()
            && let Some(segment) = self.upload_segment(head, end.index).await?
        {
            self.publish(segment).await?;
            has_uploaded = true;
        }
        if has_uploaded && self.warned_at.take().is_some() {
            tracing::info!("the archive accepts uploads again");
        }
        Ok(())
    }

    /// Uploads one segment that continues `head`, up to the index `end` at most. Returns `None` if the tail
    /// has no such records.
    async fn upload_segment(&mut self, head: Segment, end: u64) -> Result<Option<Segment>, Error> {
        // Records are compared with the store's clock, which the member learns by writing a marker.
        if self.host.tail().store_clock.is_none() && head.last.index < end {
            match self.put_marker(head).await {
                // A write-once store refuses to replace the marker. The next new marker gives the clock.
                Err(error) if H::Store::is_permanent_refusal(&error) => {
                    tracing::debug!(%error, "cannot read the store's clock")
                }
                other => other?,
            }
        }
        let records = self.host.tail().records_after(head.last, end, SEGMENT_BYTES);
        if records.is_empty() {
            return Ok(None);
        }
        let last = records.iter().fold(head.last, Mark::advance);
        debug_assert_eq!(
            last.index,
            head.last.index + records.len() as u64,
            "a segment continues its head without a gap"
        );
        debug_assert!(last.index <= end, "a segment ends where its caller has asked, or before");
        let witness = self.host.witness(last.revision, self.settings.keys == Keys::None)?;
        let base = self.jobs.known_base(&head).unwrap_or(0);
        let segment = Segment { after: head.last, last, base, witness, ..head };
        let (segment, bytes) = self.host.put_segment(segment, records).await?;
        self.jobs.count_log_bytes(bytes.max(MIN_SEGMENT_BYTES));
        Ok(Some(segment))
    }

    /// Writes the marker of `head`, and confirms that a listing shows it: a restore finds only listed
    /// objects. The marker's modification time also gives the store's clock.
    async fn put_marker(&mut self, head: Segment) -> Result<(), Error> {
        let before = self.host.now();
        self.host.store().put_head(head).await?;
        self.markers.list_newest(self.host.store(), head.history, head.last.index).await?;
        if let Some(marker) = self.markers.stored(head.history).iter().find(|marker| marker.object == head) {
            let clock = StoreClock::new(marker.modified_us, before, self.host.now());
            self.host.tail().store_clock = Some(clock);
            return Ok(());
        }
        // Another member may have published a later head already, and deleted this marker.
        let is_superseded = self.markers.end_index(head.history).is_some_and(|end| end > head.last.index);
        if is_superseded { Ok(()) } else { Err(Error::NotListed(head.head_name())) }
    }

    /// Makes `head` the head of its history, and releases the entries that it covers.
    async fn publish(&mut self, head: Segment) -> Result<(), Error> {
        self.put_marker(head).await?;
        // If the previous marker is gone, the store may have been emptied or swapped since the round began.
        if let Some(previous) = self.head
            && !self.markers.of(head.history).any(|marker| marker == previous)
        {
            self.require_check();
        }
        self.advance(head);
        self.delete_old_markers(head).await;
        Ok(())
    }

    /// Deletes the markers before `head`. The newest of them stays, so that a listing that is not atomic
    /// finds at least one marker. A failure does not stop the uploads.
    async fn delete_old_markers(&mut self, head: Segment) {
        let is_older = |marker: &Segment| marker.last.index < head.last.index;
        let mut old: Vec<_> = self.markers.of(head.history).filter(is_older).map(Object::Head).collect();
        old.pop();
        if !old.is_empty()
            && let Err(error) = self.host.store().delete(&old).await
        {
            self.report(&error);
        }
    }
}
