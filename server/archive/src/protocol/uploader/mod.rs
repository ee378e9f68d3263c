//! Drains the tail.
//!
//! Each round lists the head markers, which name the newest segment of each history, and releases the entries up to its own.
//! The leader then uploads the rest. A follower does so only if nobody else has for a while, as when the leader is an official
//! member or cannot reach the store.
//!
//! Invariant: the age is zero only if a listing has shown a route from a complete base to a head of this chain, and another has
//! shown the marker of the head that covers the last change.

mod chain;
mod jobs;

use super::{
    Rule, SECOND,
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

/// A segment is uploaded before its time when this much is waiting.
const SEGMENT_BYTES: usize = 8 << 20;
/// Added to the intervals after which a follower takes over.
const TAKEOVER_GRACE_US: i64 = 2 * SECOND;
/// The least time between two warnings.
const WARN_EVERY_US: i64 = 30 * SECOND;

/// Its times are those of the monotonic clock.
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
    markers: Markers,
    /// When another member's upload was last seen.
    progress_seen: i64,
    /// Whether this member uploads, as the leader or in its place.
    is_active: bool,
    /// Whether it has finished a round in its current leadership.
    has_led: bool,
    is_stopping: bool,
    /// Differs between members, so that followers do not take over together.
    patience_us: i64,
    next_round: i64,
    next_announcement: i64,
    warned: Option<i64>,
    jobs: Jobs<H::Task>,
}

impl<H: Host> Uploader<H> {
    /// Takes the view for a first base, so that every later revision can be restored.
    pub(crate) fn new(host: H, settings: Settings) -> Self {
        let (interval_us, now) = (settings.interval_us, host.now());
        host.tail().confirm(now);
        Uploader {
            settings,
            started_wall_us: now.wall_us,
            held: HeldView::take(&host).ok(),
            history: None,
            head: None,
            markers: Markers::default(),
            progress_seen: now.monotonic_us,
            is_active: false,
            has_led: false,
            is_stopping: false,
            patience_us: interval_us * 2
                + interval_us / 256 * i64::from(host.random() % 256)
                + TAKEOVER_GRACE_US,
            next_round: 0,
            next_announcement: 0,
            warned: None,
            jobs: Jobs::new(now.monotonic_us),
            host,
        }
    }

    /// The time between two steps.
    pub(crate) fn tick_us(&self) -> i64 {
        (self.settings.interval_us / 10).clamp(1000, 50_000)
    }

    /// Does what is due.
    pub(crate) async fn step(&mut self) {
        let is_leader = self.host.is_leader();
        self.is_active |= is_leader;
        self.has_led &= is_leader;
        self.collect_jobs();
        if self.now() >= self.next_round && (is_leader && !self.has_led || self.is_due()) {
            let done = self.round().await;
            self.has_led = is_leader && done.is_ok();
            if let Err(error) = done {
                // Each attempt leaves objects in a store that does not list them.
                let delay_us = match error {
                    Error::NotListed(_) => self.check_period_us(),
                    _ => self.settings.interval_us.min(SECOND),
                };
                self.next_round = self.now() + delay_us;
                self.report(&error);
            }
        }
        self.expire_view();
        if let Err(error) = self.start_retention() {
            self.report(&error);
        }
    }

    /// Uploads the rest after the last entry, with a base if the log is useless without. Call it until it returns true.
    pub(crate) async fn finish(&mut self) -> bool {
        if !std::mem::replace(&mut self.is_stopping, true) {
            self.warned = None;
            self.is_active |= self.host.is_leader();
            self.jobs.hurry();
        }
        self.collect_jobs();
        let is_unverified = self.is_active && self.host.tail().health.unverified_since.is_some();
        let has_work = self.has_backlog() || is_unverified && !self.jobs.is_needed(true);
        if self.warned.is_none() && has_work {
            match self.round().await {
                Ok(true) => return false,
                Ok(false) => {}
                Err(error) => self.report(&error),
            }
        }
        !self.jobs.is_needed(is_unverified)
    }

    fn now(&self) -> i64 {
        self.host.now().monotonic_us
    }

    fn report(&mut self, error: &Error) {
        if !matches!(error, Error::Cancelled) {
            self.host.tail().health.failures += 1;
        }
        if self.warned.is_none_or(|warned| self.now() - warned > WARN_EVERY_US) {
            self.warned = Some(self.now());
            if !matches!(error, Error::Cancelled) {
                tracing::warn!(%error, "failed to update the archive");
            }
        }
    }

    /// The age of the oldest change in the tail, and the tail's size.
    fn backlog(&self) -> (Option<i64>, usize) {
        let (now, tail) = (self.now(), self.host.tail());
        (tail.pending_since().map(|since| now - since), tail.bytes())
    }

    fn has_backlog(&self) -> bool {
        let (age_us, bytes) = self.backlog();
        age_us.is_some() || bytes >= SEGMENT_BYTES || self.is_behind_base()
    }

    fn is_due(&self) -> bool {
        let interval_us = self.settings.interval_us;
        let is_log_due = match self.backlog() {
            (None, bytes) => bytes >= tail::LIMIT_BYTES / 2,
            (Some(age_us), bytes) if self.is_active => {
                age_us + self.tick_us() >= interval_us || bytes >= SEGMENT_BYTES
            }
            (Some(age_us), bytes) => age_us >= interval_us + interval_us / 4 || bytes >= 2 * SEGMENT_BYTES,
        };
        let is_unlinked = self.head.is_none() && (self.held.is_some() || self.backlog().0.is_none());
        is_log_due
            || is_unlinked
            || self.is_check_due()
            || self.is_active && (self.is_base_due() || self.is_behind_base())
    }

    /// Whether no other member seems to upload the log, or the base that it lacks.
    fn is_neglected(&self) -> bool {
        let ((age_us, bytes), quiet_us) = (self.backlog(), self.now() - self.progress_seen);
        let is_waiting =
            age_us.is_some_and(|age_us| age_us >= self.patience_us) || bytes >= tail::LIMIT_BYTES / 2;
        let lacks_base = self.head.is_none() || self.jobs.lacks_base;
        is_waiting && quiet_us >= self.patience_us
            || lacks_base
                && self.now() - self.jobs.progress_seen >= 4 * self.patience_us + self.check_period_us()
    }

    /// Returns false if it had to leave the work to others, or to a later round.
    async fn round(&mut self) -> Result<bool, Error> {
        // After a snapshot from the leader, only an entry with a request id lets the tail start again.
        if self.host.tail().start().is_none() && self.now() >= self.next_announcement && !self.is_stopping {
            self.next_announcement = self.now() + self.patience_us;
            self.host.announce().await;
        }
        // An outage does not show that the others neglect the archive.
        self.markers = Markers::list(self.host.store()).await.inspect_err(|_| {
            (self.progress_seen, self.jobs.progress_seen) = (self.now(), self.now());
        })?;
        let mut is_linked = self.follow().await?;
        self.start_check()?;
        self.is_active |= !self.is_stopping && self.is_neglected();
        if let Some(head) = self.head {
            self.check_keys(Some(head.history))?;
        }
        let fits = |uploader: &Self| {
            uploader.head.is_some_and(|head| uploader.settings.keys.fit(&head)) || !Rule::ChainPerKeys.holds()
        };
        let mut may_upload = self.is_active || self.is_stopping && is_linked && fits(self);
        if may_upload && !is_linked {
            // After this, a head that is still ahead of this member belongs to another cluster.
            let applied = self.host.catch_up().await?;
            may_upload =
                self.host.tail().last().zip(applied).is_some_and(|(last, applied)| last.index >= applied);
            is_linked = may_upload && self.follow().await?;
            self.is_active = may_upload && self.is_active || self.host.is_leader();
            may_upload &= self.is_active;
        }
        if !may_upload {
            self.next_round = self.now() + (self.settings.interval_us / 2).min(SECOND);
            return Ok(false);
        }
        if !is_linked || !fits(self) {
            self.begin_chain(is_linked).await?;
        }
        self.start_base()?;
        let end = self.host.tail().last().map_or(0, |last| last.index);
        let mut has_uploaded = false;
        while let Some(head) = self.head.filter(|_| self.has_backlog())
            && let Some(segment) = self.upload(head, end).await?
        {
            self.publish(segment).await?;
            has_uploaded = true;
        }
        if has_uploaded && self.warned.take().is_some() {
            tracing::info!("the archive accepts uploads again");
        }
        Ok(true)
    }

    /// Uploads the segment after `head`, unless that has reached `end`.
    async fn upload(&mut self, head: Segment, end: u64) -> Result<Option<Segment>, Error> {
        if self.host.tail().store_clock.is_none() && head.last.index < end {
            self.put_marker(head).await?;
        }
        let records = self.host.tail().after(head.last, end, SEGMENT_BYTES);
        if records.is_empty() {
            return Ok(None);
        }
        let last = records.iter().fold(head.last, Mark::advance);
        let witness = self.host.witness(last.revision, self.settings.keys == Keys::None)?;
        let segment = Segment { after: head.last, last, base: self.jobs.base_index(&head), witness, ..head };
        let (segment, bytes) = self.host.put_segment(segment, records).await?;
        self.jobs.logged(bytes.max(MIN_SEGMENT_BYTES));
        Ok(Some(segment))
    }

    /// Writes a marker and finds it in a listing, which also tells the store's time.
    async fn put_marker(&mut self, head: Segment) -> Result<(), Error> {
        let before = self.host.now();
        self.host.store().put_head(head).await?;
        self.markers = Markers::list(self.host.store()).await?;
        let markers = self.markers.stored(head.history);
        let modified_us = match markers.iter().find(|marker| marker.object == head) {
            Some(own) => own.modified_us,
            // Another member has passed it, and deleted it.
            None if markers.last().is_some_and(|other| other.object.last.index > head.last.index) => {
                return Ok(());
            }
            None => return Err(Error::NotListed(head.head_name())),
        };
        self.host.tail().store_clock = Some(StoreClock::new(modified_us, before, self.host.now()));
        Ok(())
    }

    /// Makes `head` the head of its history.
    async fn publish(&mut self, head: Segment) -> Result<(), Error> {
        self.put_marker(head).await?;
        // The store may have become another one since the round began.
        if self.head.is_some_and(|previous| self.markers.of(head.history).all(|marker| marker != previous)) {
            self.doubt();
        }
        self.advance(head);
        let mut old: Vec<_> = self
            .markers
            .of(head.history)
            .filter(|marker| marker.last.index < head.last.index)
            .map(Object::Head)
            .collect();
        // The previous one stays, so that a listing that is not atomic finds at least one.
        old.pop();
        if !old.is_empty()
            && let Err(error) = self.host.store().delete(&old).await
        {
            self.report(&error);
        }
        Ok(())
    }
}
