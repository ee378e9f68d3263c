//! The uploader's background work: checks on every member, and bases and retention on an active one. At most
//! one job of each kind runs at a time.
//!
//! Checks and bases form a loop that repairs the archive. A check that finds no route to the head makes a
//! base due. An uploaded base makes a check due. Only a passed check marks the chain as verified, and so lets
//! the age reach zero; a successful upload never does.

use super::{Uploader, listing::FullListings};
use crate::{
    error::Error,
    format::Segment,
    protocol::{
        Rule, SECOND,
        check::{Check, Checked, VerifiedBase},
        host::{Done, Host, Job, Settings},
        retention::Retention,
    },
};

/// A base is due when the log after the last one exceeds both this and twice that base's size, which bounds
/// the time of a restore.
const LOG_BYTES_PER_BASE: u64 = 256 << 20;
const MAX_RETRY_DELAY_US: i64 = 60 * SECOND;
const MAX_CHECK_PERIOD_US: i64 = 60 * SECOND;
const MAX_RETENTION_PERIOD_US: i64 = 3600 * SECOND;
/// The pause after a check is at least this many times as long as the check, which reads a whole directory on
/// some stores.
const CHECK_PAUSE_FACTOR: i64 = 4;

/// The running jobs, their schedules, and what they have shown of the current chain.
pub(super) struct Jobs<Task> {
    /// The base from which the last check found the head restorable.
    verified_base: Option<VerifiedBase>,
    /// When the last passed check began. After a loss, the age counts from here.
    verified_at: i64,
    /// Whether the head is known not to be restorable. False while that is unknown.
    pub(super) lacks_base: bool,
    /// When the chain was entered, or its bases were last seen to change. A follower's takeover counts from
    /// here.
    pub(super) base_progress_at: i64,
    /// The number of base parts that the last check listed.
    parts_seen: usize,
    /// The last head whose marker was missing.
    unlisted_head: Option<Segment>,

    base: Option<Task>,
    /// The index of the last base that this member started in this chain.
    started_base: Option<u64>,
    /// The index of a base that this member has uploaded, until a check has looked for it.
    unchecked_base: Option<u64>,
    next_base: i64,
    /// The current backoff after failed bases.
    retry_delay_us: i64,

    check: Option<RunningCheck<Task>>,
    next_check: i64,

    retention: Option<Task>,
    next_retention: i64,
    newest_marker: Option<MarkerTime>,
}

struct RunningCheck<Task> {
    task: Task,
    began_at: i64,
}

/// A marker's modification time by the store's clock, and when this member first noted that time.
#[derive(Clone, Copy)]
struct MarkerTime {
    modified_us: i64,
    seen_at: i64,
}

impl<Task> Jobs<Task> {
    pub(super) fn new(now: i64) -> Self {
        Jobs {
            verified_base: None,
            verified_at: 0,
            lacks_base: false,
            base_progress_at: now,
            parts_seen: 0,
            unlisted_head: None,
            base: None,
            started_base: None,
            unchecked_base: None,
            next_base: 0,
            retry_delay_us: 0,
            check: None,
            next_check: 0,
            retention: None,
            next_retention: 0,
            newest_marker: None,
        }
    }

    /// The index of the newest base in `head`'s chain, according to the last check or to `head`'s name.
    pub(super) fn known_base(&self, head: &Segment) -> Option<u64> {
        let verified = self.verified_base.map(|base| base.mark.index);
        let named = (head.base != 0).then_some(head.base);
        verified.max(named)
    }

    pub(super) fn has_verified_base(&self) -> bool {
        self.verified_base.is_some()
    }

    /// Adds an uploaded segment to the size of the log after the base.
    pub(super) fn count_log_bytes(&mut self, bytes: u64) {
        if let Some(base) = &mut self.verified_base {
            base.log_bytes += bytes;
        }
    }

    /// Cancels a base that the chain can do without, and lets the next base and check start at once.
    pub(super) fn prepare_stop(&mut self) {
        if self.has_verified_base() {
            self.base = None;
        }
        self.next_base = 0;
        self.next_check = 0;
    }

    /// Whether a job runs that changes the store: a base or retention.
    pub(super) fn is_writing(&self) -> bool {
        self.base.is_some() || self.retention.is_some()
    }

    pub(super) fn is_checking(&self) -> bool {
        self.check.is_some()
    }

    /// Makes a new check due at once. A running check is cancelled, because its listing may be outdated.
    fn restart_check(&mut self) {
        self.check = None;
        self.next_check = 0;
    }

    /// Returns a time that the store's clock has passed: the newest marker's `modified_us`, plus the time
    /// since that was first noted. This needs no write, so objects also expire in a store that is full.
    fn estimate_store_time(&mut self, modified_us: i64, now: i64) -> i64 {
        let seen_at = match self.newest_marker {
            Some(known) if known.modified_us == modified_us => known.seen_at,
            _ => now,
        };
        self.newest_marker = Some(MarkerTime { modified_us, seen_at });
        modified_us + now - seen_at
    }
}

impl<H: Host> Uploader<H> {
    /// The usual time between two checks of a verified chain.
    pub(super) fn check_period_us(&self) -> i64 {
        (12 * self.settings.interval_us).clamp(SECOND, MAX_CHECK_PERIOD_US)
    }

    /// Forgets what was known of the previous chain. A running upload of that chain's base continues, for the
    /// revisions that only that chain holds.
    pub(super) fn enter_chain(&mut self) {
        if Rule::SeeInListing.holds() {
            self.require_check();
        }
        self.jobs.verified_base = None;
        self.jobs.lacks_base = false;
        self.jobs.started_base = None;
        self.jobs.unchecked_base = None;
        self.jobs.parts_seen = 0;
        self.full_listings = FullListings::new(self.now());
        self.jobs.base_progress_at = self.now();
    }

    /// Marks the chain as unverified, and restarts its check. The archive's reported age stays above zero
    /// until the check passes.
    pub(super) fn require_check(&mut self) {
        self.jobs.restart_check();
        let now = self.now();
        let mut tail = self.host.tail();
        let since = tail.pending_since().unwrap_or(now);
        tail.health.unverified_since.get_or_insert(since);
    }

    /// Requires one check for a `head` whose marker is missing. Doing so in every round would keep cancelling
    /// that check.
    pub(super) fn require_check_once(&mut self, head: Segment) {
        if self.jobs.unlisted_head != Some(head) {
            self.jobs.unlisted_head = Some(head);
            self.require_check();
        }
    }

    /// Notes that the head cannot be restored, which makes a base due.
    ///
    /// That is normal in a new chain. It is reported as a loss, once, if this process has verified a base
    /// before, or if a head's name says that the chain `had_base`.
    pub(super) fn note_unrestorable(&mut self, had_base: bool) {
        let is_new_loss = self.jobs.has_verified_base() || (had_base && !self.jobs.lacks_base);
        self.jobs.verified_base = None;
        self.jobs.lacks_base = true;
        if is_new_loss {
            tracing::warn!(
                "objects are missing from the archive; its newest state cannot be restored until it has a new base snapshot"
            );
            self.jobs.base_progress_at = self.now();
            let health = &mut self.host.tail().health;
            health.losses += 1;
            health.unverified_since = Some(self.jobs.verified_at);
        }
    }

    /// Whether the archived log ends before the base that this member has started, which leaves a gap before
    /// that base.
    pub(super) fn is_behind_base(&self) -> bool {
        let Some(base_index) = self.jobs.started_base else { return false };
        self.head.is_some_and(|head| head.last.index < base_index)
    }

    pub(super) fn is_check_due(&self) -> bool {
        self.head.is_some() && !self.jobs.is_checking() && self.now() >= self.jobs.next_check
    }

    /// Starts a check of the head, if one is due.
    pub(super) fn start_check(&mut self) -> Result<(), Error> {
        if let Some(head) = self.head
            && self.is_check_due()
        {
            let task =
                self.host.spawn(Job::Check(Check { head, known_base: self.jobs.known_base(&head) }))?;
            self.jobs.check = Some(RunningCheck { task, began_at: self.now() });
        }
        Ok(())
    }

    /// Whether to upload a base now. A stopping member uploads only a base that the chain lacks.
    pub(super) fn is_base_due(&self) -> bool {
        let Some(head) = self.head else { return false };
        let is_wanted = self.jobs.lacks_base || (!self.is_stopping && self.is_base_outdated(&head));
        let is_under_way = self.jobs.base.is_some() || self.jobs.unchecked_base.is_some();
        is_wanted && !is_under_way && self.now() >= self.jobs.next_base
    }

    /// Whether the log from the verified base to `head` covers too much time or too many bytes.
    fn is_base_outdated(&self, head: &Segment) -> bool {
        let Some(VerifiedBase { mark, bytes, log_bytes }) = self.jobs.verified_base else { return false };
        // The head's time stands in for the clock, so that an idle cluster takes no bases. A base whose
        // timestamp is far in the future is replaced too.
        let is_old = (head.last.time_us - mark.time_us).abs() >= self.base_period_us();
        let is_log_long = log_bytes > LOG_BYTES_PER_BASE.max(2 * bytes);
        head.last.index > mark.index && (is_old || is_log_long)
    }

    /// The time between bases. It is at most the retention, which can delete only up to a base.
    fn base_period_us(&self) -> i64 {
        let Settings { base_interval_us, retention_us, .. } = self.settings;
        if retention_us > 0 { base_interval_us.min(retention_us) } else { base_interval_us }
    }

    /// Starts the upload of a base, if one is due. A held view stays held, so that a failed upload can be
    /// repeated.
    pub(super) fn start_base(&mut self) -> Result<(), Error> {
        let Some(head) = self.head else { return Ok(()) };
        if !self.is_active || !self.is_base_due() {
            return Ok(());
        }
        let (mark, view) = match &self.held {
            Some(held) => (held.mark, held.view.clone()),
            None => self.host.view()?,
        };
        debug_assert!(self.jobs.base.is_none(), "one base is uploaded at a time");
        self.jobs.base = Some(self.host.spawn(Job::Base { head, mark, view })?);
        self.jobs.started_base = Some(mark.index);
        Ok(())
    }

    /// Starts retention, if it is due. It needs no head, since a full store may have refused this member's
    /// marker.
    pub(super) fn start_retention(&mut self) -> Result<(), Error> {
        let now = self.host.now();
        let retention_us = self.settings.retention_us;
        let is_due =
            retention_us > 0 && self.jobs.retention.is_none() && now.monotonic_us >= self.jobs.next_retention;
        if !self.is_active || !is_due {
            return Ok(());
        }
        let Some(history) = self.history else { return Ok(()) };
        let marker_times = self.markers.stored(history).iter().map(|marker| marker.modified_us);
        let Some(modified_us) = marker_times.max() else { return Ok(()) };
        let retention = Retention {
            history,
            head: self.head.filter(|head| head.history == history),
            retention_us,
            wall_us: now.wall_us,
            store_us: self.jobs.estimate_store_time(modified_us, now.monotonic_us),
        };
        let period_us = (retention_us / 4).clamp(SECOND / 10, MAX_RETENTION_PERIOD_US);
        self.jobs.next_retention = now.monotonic_us + period_us;
        self.jobs.retention = Some(self.host.spawn(Job::Retention(retention))?);
        Ok(())
    }

    /// Handles the jobs that have ended. The base comes first, because it cancels a check that may not have
    /// seen it.
    pub(super) fn collect_jobs(&mut self) {
        self.collect_base();
        self.collect_check();
        self.collect_retention();
    }

    fn collect_base(&mut self) {
        let Some(task) = &self.jobs.base else { return };
        let Some(result) = self.host.poll(task) else { return };
        self.jobs.base = None;
        let is_of_current_chain = self.jobs.started_base.is_some();
        match result {
            Ok(_) if is_of_current_chain => {
                self.held = None;
                self.jobs.unchecked_base = self.jobs.started_base;
                self.jobs.restart_check();
            }
            Ok(_) => {}
            Err(error) => self.on_base_failed(&error),
        }
    }

    fn collect_check(&mut self) {
        let Some(check) = &self.jobs.check else { return };
        let Some(result) = self.host.poll(&check.task) else { return };
        let began_at = check.began_at;
        self.jobs.check = None;
        match result {
            Ok(Done::Check(checked)) => self.on_checked(checked, began_at),
            Ok(_) => {}
            Err(error) => self.report(&error),
        }
        let pause_us = self.check_pause_us(self.now() - began_at);
        self.jobs.next_check = self.now() + pause_us;
    }

    fn collect_retention(&mut self) {
        let Some(task) = &self.jobs.retention else { return };
        let Some(result) = self.host.poll(task) else { return };
        self.jobs.retention = None;
        if let Err(error) = result {
            self.report(&error);
        }
    }

    /// The pause after a check that took `duration_us`. It is short while the chain is unverified, because
    /// the age grows until a check passes.
    fn check_pause_us(&self, duration_us: i64) -> i64 {
        let pause_us = if self.is_verified() {
            if Rule::CheckPeriodically.holds() { self.check_period_us() } else { i64::MAX / 2 }
        } else if self.is_stopping {
            0
        } else {
            self.settings.interval_us.min(5 * SECOND)
        };
        let throttle_us = if self.jobs.has_verified_base() { CHECK_PAUSE_FACTOR * duration_us } else { 0 };
        pause_us.max(throttle_us.min(2 * MAX_CHECK_PERIOD_US))
    }

    /// Reports the failure, and delays the next base with exponential backoff.
    fn on_base_failed(&mut self, error: &Error) {
        let delay_us = (2 * self.jobs.retry_delay_us).max(self.settings.interval_us).min(MAX_RETRY_DELAY_US);
        self.jobs.retry_delay_us = delay_us;
        self.jobs.next_base = self.now() + delay_us;
        self.report(error);
    }

    fn on_checked(&mut self, Checked { base, parts, had_base }: Checked, began_at: i64) {
        let Some(head) = self.head else { return };
        if self.jobs.parts_seen != parts {
            self.jobs.parts_seen = parts;
            self.jobs.base_progress_at = self.now();
        }
        // This member's upload has succeeded only if the check found that base, or a newer one.
        if let Some(uploaded) = self.jobs.unchecked_base.take() {
            match base {
                Some(VerifiedBase { mark, bytes, .. }) if mark.index >= uploaded => {
                    tracing::info!(revision = mark.revision, bytes, "archived a base snapshot");
                    self.jobs.retry_delay_us = 0;
                }
                _ => self.on_base_failed(&Error::NotListed(head.history.base_at(uploaded))),
            }
        }
        match base {
            Some(base) => self.note_verified(&head, base, began_at),
            None => self.note_unrestorable(had_base),
        }
    }

    /// Marks the chain as verified. `head` may be later than the head that was checked: each segment since
    /// then continues the one before, and so extends the route.
    fn note_verified(&mut self, head: &Segment, base: VerifiedBase, check_began_at: i64) {
        self.jobs.verified_base = Some(base);
        self.jobs.verified_at = check_began_at;
        self.jobs.lacks_base = false;
        // A member with other recipients may still need its view, for a chain of its own.
        if self.settings.keys.fit(head) {
            self.held = None;
        }
        let health = &mut self.host.tail().health;
        health.unverified_since = None;
        health.revision = head.last.revision;
    }
}
