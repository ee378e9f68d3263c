//! The uploader's background work: checks on every member, and bases and retention on the one that uploads.

use super::Uploader;
use crate::{
    error::Error,
    format::Segment,
    protocol::{
        Rule, SECOND,
        check::{Check, Checked, Newest},
        host::{Done, Host, Job},
        retention::Retention,
    },
};

/// A base is due when the log after the last one exceeds both this and twice its size, which bounds the time of a restore.
const LOG_BYTES_PER_BASE: u64 = 256 << 20;
const MAX_RETRY_DELAY_US: i64 = 60 * SECOND;
const MAX_CHECK_PERIOD_US: i64 = 60 * SECOND;
const MAX_RETENTION_PERIOD_US: i64 = 3600 * SECOND;
/// The pause after a check is at least this many times as long as the check, which reads a whole folder on some stores.
const CHECK_PAUSE_FACTOR: i64 = 4;

pub(super) struct Jobs<Task> {
    /// The base from which the last check found the head restorable.
    newest: Option<Newest>,
    /// Whether the head is known not to be restorable.
    pub(super) lacks_base: bool,
    /// When the chain's base was last seen to grow, or was lost.
    pub(super) progress_seen: i64,
    parts_seen: usize,
    /// The last head whose marker was missing.
    doubted: Option<Segment>,
    base: Option<Task>,
    /// The index of the last base that this member started in this chain.
    started: u64,
    /// Whether that base is uploaded, and no check has looked for it yet.
    is_unchecked: bool,
    next_base: i64,
    retry_delay_us: i64,
    /// With the time at which it began.
    check: Option<(Task, i64)>,
    verified_at: i64,
    next_check: i64,
    retention: Option<Task>,
    next_retention: i64,
    /// The newest time of a marker by the store's clock, and when it was first seen.
    store_time: Option<(i64, i64)>,
}

impl<Task> Jobs<Task> {
    pub(super) fn new(now: i64) -> Self {
        Jobs {
            newest: None,
            lacks_base: false,
            progress_seen: now,
            parts_seen: 0,
            doubted: None,
            base: None,
            started: 0,
            is_unchecked: false,
            next_base: 0,
            retry_delay_us: 0,
            check: None,
            verified_at: 0,
            next_check: 0,
            retention: None,
            next_retention: 0,
            store_time: None,
        }
    }

    /// The index of the newest base in the chain of `head`; 0 for none.
    pub(super) fn base_index(&self, head: &Segment) -> u64 {
        self.newest.map_or(head.base, |newest| newest.mark.index.max(head.base))
    }

    pub(super) fn has_base(&self) -> bool {
        self.newest.is_some()
    }

    pub(super) fn logged(&mut self, bytes: u64) {
        self.newest.iter_mut().for_each(|newest| newest.log_bytes += bytes);
    }

    /// At a stop: cancels a base that the log can do without, and ends the delays.
    pub(super) fn hurry(&mut self) {
        self.base.take_if(|_| self.newest.is_some());
        (self.next_base, self.next_check) = (0, 0);
    }

    /// Whether a stop has to wait for a job.
    pub(super) fn is_needed(&self, needs_check: bool) -> bool {
        self.base.is_some() || self.retention.is_some() || needs_check && self.check.is_some()
    }
}

impl<H: Host> Uploader<H> {
    pub(super) fn check_period_us(&self) -> i64 {
        (12 * self.settings.interval_us).clamp(SECOND, MAX_CHECK_PERIOD_US)
    }

    /// Forgets what was known of the previous chain. Its base is still finished, for the revisions that only it holds.
    pub(super) fn enter_chain(&mut self) {
        if Rule::SeeInListing.holds() {
            self.doubt();
        }
        let (now, jobs) = (self.now(), &mut self.jobs);
        (jobs.newest, jobs.lacks_base, jobs.is_unchecked) = (None, false, false);
        (jobs.started, jobs.parts_seen, jobs.progress_seen) = (0, 0, now);
    }

    /// Counts the archive as behind until a new check has passed.
    pub(super) fn doubt(&mut self) {
        (self.jobs.check, self.jobs.next_check) = (None, 0);
        let (now, mut tail) = (self.now(), self.host.tail());
        let since = tail.pending_since().unwrap_or(now);
        tail.health.unverified_since.get_or_insert(since);
    }

    pub(super) fn doubt_once(&mut self, head: Segment) {
        if self.jobs.doubted.replace(head) != Some(head) {
            self.doubt();
        }
    }

    /// Notes that the head cannot be restored. A head may tell that its chain `had_base`, though this process has never seen it.
    pub(super) fn lost(&mut self, had_base: bool) {
        let is_news = !std::mem::replace(&mut self.jobs.lacks_base, true);
        if self.jobs.newest.take().is_some() || is_news && had_base {
            tracing::warn!(
                "objects are missing from the archive; its newest state cannot be restored until it has a new base snapshot"
            );
            self.jobs.progress_seen = self.now();
            let health = &mut self.host.tail().health;
            (health.losses, health.unverified_since) = (health.losses + 1, Some(self.jobs.verified_at));
        }
    }

    /// Until the log reaches a new base, there is a gap before it.
    pub(super) fn is_behind_base(&self) -> bool {
        self.head.is_some_and(|head| head.last.index < self.jobs.started)
    }

    pub(super) fn is_check_due(&self) -> bool {
        self.head.is_some() && self.jobs.check.is_none() && self.now() >= self.jobs.next_check
    }

    pub(super) fn start_check(&mut self) -> Result<(), Error> {
        if let Some(head) = self.head.filter(|_| self.is_check_due()) {
            let check = Check { head, base: self.jobs.base_index(&head) };
            self.jobs.check = Some((self.host.spawn(Job::Check(check))?, self.now()));
        }
        Ok(())
    }

    pub(super) fn is_base_due(&self) -> bool {
        let (Some(head), jobs) = (self.head, &self.jobs) else { return false };
        let retention_us = Some(self.settings.retention_us).filter(|retention_us| *retention_us > 0);
        let period_us = self.settings.base_interval_us.min(retention_us.unwrap_or(i64::MAX));
        let is_outdated = |Newest { mark, bytes, log_bytes }| {
            // By the head's time, so that an idle cluster takes none. A base with a stamp in the future is replaced too.
            let is_old = (head.last.time_us - mark.time_us).abs() >= period_us;
            head.last.index > mark.index && (is_old || log_bytes > LOG_BYTES_PER_BASE.max(2 * bytes))
        };
        let is_due = jobs.lacks_base || !self.is_stopping && jobs.newest.is_some_and(is_outdated);
        is_due && jobs.base.is_none() && !jobs.is_unchecked && self.now() >= jobs.next_base
    }

    pub(super) fn start_base(&mut self) -> Result<(), Error> {
        let Some(head) = self.head.filter(|_| self.is_active && self.is_base_due()) else { return Ok(()) };
        let held = self.held.as_ref().map(|held| (held.mark, held.view.clone()));
        let (mark, view) = held.map_or_else(|| self.host.view(), Ok)?;
        self.jobs.base = Some(self.host.spawn(Job::Base { head, mark, view })?);
        self.jobs.started = mark.index;
        Ok(())
    }

    pub(super) fn start_retention(&mut self) -> Result<(), Error> {
        let (now, retention_us, jobs) = (self.host.now(), self.settings.retention_us, &mut self.jobs);
        let is_due = retention_us > 0 && jobs.retention.is_none() && now.monotonic_us >= jobs.next_retention;
        let Some(history) = self.history.filter(|_| self.is_active && is_due) else { return Ok(()) };
        let modified_us = self.markers.stored(history).iter().map(|marker| marker.modified_us).max();
        let Some(modified_us) = modified_us else { return Ok(()) };
        // The store's clock has run on since it stamped that marker. So a store that refuses all writes still has a time.
        let known = jobs.store_time.filter(|(known_us, _)| *known_us == modified_us);
        let (_, seen) = *jobs.store_time.insert(known.unwrap_or((modified_us, now.monotonic_us)));
        let (store_us, head) =
            (modified_us + now.monotonic_us - seen, self.head.filter(|head| head.history == history));
        jobs.next_retention =
            now.monotonic_us + (retention_us / 4).clamp(SECOND / 10, MAX_RETENTION_PERIOD_US);
        let retention = Retention { history, head, retention_us, wall_us: now.wall_us, store_us };
        jobs.retention = Some(self.host.spawn(Job::Retention(retention))?);
        Ok(())
    }

    pub(super) fn collect_jobs(&mut self) {
        if let Some(result) = self.jobs.base.as_ref().and_then(|task| self.host.poll(task)) {
            self.jobs.base = None;
            match result {
                // It belongs to an earlier chain.
                Ok(_) if self.jobs.started == 0 => {}
                Ok(_) => {
                    (self.held, self.jobs.is_unchecked, self.jobs.check, self.jobs.next_check) =
                        (None, true, None, 0)
                }
                Err(error) => self.base_failed(&error),
            }
        }
        if let Some((task, began)) = &self.jobs.check
            && let (Some(result), began) = (self.host.poll(task), *began)
        {
            self.jobs.check = None;
            match result {
                Ok(Done::Check(checked)) => self.checked(checked, began),
                Ok(_) => {}
                Err(error) => self.report(&error),
            }
            let pause_us = match self.host.tail().health.unverified_since {
                Some(_) if self.is_stopping => 0,
                Some(_) => self.settings.interval_us.min(5 * SECOND),
                None if Rule::CheckPeriodically.holds() => self.check_period_us(),
                None => i64::MAX / 2,
            };
            let paced_us =
                if self.jobs.newest.is_some() { CHECK_PAUSE_FACTOR * (self.now() - began) } else { 0 };
            self.jobs.next_check = self.now() + pause_us.max(paced_us.min(2 * MAX_CHECK_PERIOD_US));
        }
        if let Some(result) = self.jobs.retention.as_ref().and_then(|task| self.host.poll(task)) {
            self.jobs.retention = None;
            if let Err(error) = result {
                self.report(&error);
            }
        }
    }

    fn base_failed(&mut self, error: &Error) {
        let delay_us = (2 * self.jobs.retry_delay_us).max(self.settings.interval_us).min(MAX_RETRY_DELAY_US);
        (self.jobs.next_base, self.jobs.retry_delay_us) = (self.now() + delay_us, delay_us);
        self.report(error);
    }

    fn checked(&mut self, Checked { base, parts, had_base }: Checked, began: i64) {
        let Some(head) = self.head else { return };
        if std::mem::replace(&mut self.jobs.parts_seen, parts) != parts {
            self.jobs.progress_seen = self.now();
        }
        if std::mem::take(&mut self.jobs.is_unchecked) {
            match base.filter(|base| base.mark.index >= self.jobs.started) {
                Some(Newest { mark, bytes, .. }) => {
                    tracing::info!(revision = mark.revision, bytes, "archived a base snapshot");
                    self.jobs.retry_delay_us = 0;
                }
                None => self.base_failed(&Error::NotListed(head.history.base_at(self.jobs.started))),
            }
        }
        if base.is_none() {
            return self.lost(had_base);
        }
        (self.jobs.newest, self.jobs.lacks_base, self.jobs.verified_at) = (base, false, began);
        self.held.take_if(|_| self.settings.keys.fit(&head));
        let health = &mut self.host.tail().health;
        (health.unverified_since, health.revision) = (None, head.last.revision);
    }
}
