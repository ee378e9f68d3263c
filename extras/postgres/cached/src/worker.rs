//! The background thread: heartbeats, and between them the leader's work in bounded pieces.

use crate::{
    Error, Reader, Status,
    leader::{Leader, Outcome},
    shared::Shared,
};
use oxetcd_datastore::{Severity, StoreError};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::{Duration, Instant},
};

/// The time between heartbeats while this member waits to hear of a flush, or has a finished compaction to
/// report.
const URGENT_INTERVAL: Duration = Duration::from_millis(20);
/// The least time between two probes for space. Each writes to the WAL of a disk that may be nearly full.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// How often a lasting failure is logged again.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

struct Worker {
    shared: Arc<Shared>,
    /// The response to the last heartbeat. A rejected write clears it, which pauses the leader's work.
    status: Option<Status>,
    leader: Option<Leader>,
    beat: u64,
    beat_at: Instant,
    reported_compaction: i64,
    is_failing: bool,
    warned_at: Instant,
    next_probe: Instant,
}

pub(crate) fn start(shared: Arc<Shared>) -> Result<(), Error> {
    let run = move || {
        let reported_compaction = shared.reader(0).compacted;
        let mut worker = Worker {
            shared: shared.clone(),
            status: None,
            leader: None,
            beat: 1,
            beat_at: Instant::now(),
            reported_compaction,
            is_failing: false,
            warned_at: Instant::now(),
            next_probe: Instant::now(),
        };
        if let Err(error) = catch_unwind(AssertUnwindSafe(|| worker.run())).unwrap_or(Err(Error::Panicked)) {
            shared.fail(error);
        }
        shared.update(|control| control.has_worker_ended = true);
    };
    std::thread::Builder::new().name("flush".into()).spawn(run).map(drop).map_err(Error::Spawn)
}

impl Worker {
    fn run(&mut self) -> Result<(), Error> {
        let shared = self.shared.clone();
        loop {
            let mut control = shared.control.lock();
            control.is_woken = false;
            let term = control.leader_term;
            let is_closed = control.is_closed;
            let has_failed = control.has_failed;
            drop(control);
            if term != self.leader.as_ref().map(Leader::term) {
                self.leader = term.map(|term| Leader::new(shared.clone(), term));
            }
            if is_closed {
                return if has_failed { Ok(()) } else { self.finish() };
            }
            let (pause, is_failing) = match self.step() {
                Ok(Outcome::Busy) => (Duration::ZERO, false),
                Ok(Outcome::Idle | Outcome::Rejected) => (self.until_heartbeat(), false),
                Err(Error::Store(error)) if error.severity != Severity::Fatal => {
                    if !self.is_failing || self.warned_at.elapsed() >= WARNING_INTERVAL {
                        self.warned_at = Instant::now();
                        tracing::warn!(%error, "a call to the database failed; retrying");
                    }
                    if let Some(leader) = &mut self.leader {
                        leader.note_failure();
                    }
                    (shared.options.retry_interval(), true)
                }
                Err(error) => return Err(error),
            };
            self.is_failing = is_failing;
            shared.changed.wait_while_for(
                &mut shared.control.lock(),
                |control| !control.is_closed && (is_failing || !control.is_woken),
                pause,
            );
        }
    }

    fn until_heartbeat(&self) -> Duration {
        let shared = &self.shared;
        let is_urgent = shared.reader(0).compacted > self.reported_compaction
            || shared.local.read().backlog_bytes() > shared.options.backlog_bytes / 2;
        let interval = shared.options.heartbeat_interval();
        if is_urgent { interval.min(URGENT_INTERVAL) } else { interval }
            .saturating_sub(self.beat_at.elapsed())
    }

    fn step(&mut self) -> Result<Outcome, Error> {
        // After a failure, the connection may lead to another server, so a heartbeat must come first. It
        // detects a lost flush, which the next flush would hide by raising the flushed index again.
        let is_new = self.is_failing || self.until_heartbeat().is_zero();
        if is_new {
            self.heartbeat()?;
            self.probe_space();
        }
        let (Some(leader), Some(status)) = (&mut self.leader, &self.status) else { return Ok(Outcome::Idle) };
        let outcome = leader.step(status, is_new)?;
        if outcome == Outcome::Rejected {
            self.status = None;
        }
        Ok(outcome)
    }

    fn heartbeat(&mut self) -> Result<(), Error> {
        self.beat += 1;
        let mut control = self.shared.control.lock();
        control.unconfirmed_since.get_or_insert_with(Instant::now);
        let flag = if control.names.is_some() { Reader::FOLLOWING } else { 0 };
        drop(control);
        let reader = self.shared.reader(self.beat | flag);
        let began = Instant::now();
        let status = self.shared.store.heartbeat(reader);
        let is_transient = |error: &StoreError| error.severity == Severity::Transient;
        // A single lost connection is not an outage. Only a second failure in a row makes reads fail fast.
        let is_unreachable = self.is_failing && status.as_ref().is_err_and(is_transient);
        self.shared.update(|control| control.is_unreachable = is_unreachable);
        let status = status?;
        self.shared.control.lock().heartbeat_time = began.elapsed();
        self.shared.accept(&status)?;
        (self.status, self.beat_at, self.reported_compaction) =
            (Some(status), Instant::now(), reader.compacted);
        Ok(())
    }

    /// Runs the requested probe for disk space. A failure does not stop the other work, because that includes
    /// the deletions which free space.
    fn probe_space(&mut self) {
        let wanted = self.shared.control.lock().probe_bytes;
        let Some(bytes) = wanted.filter(|_| Instant::now() >= self.next_probe) else { return };
        let result = self.shared.store.probe_space(bytes);
        self.next_probe = Instant::now() + PROBE_INTERVAL;
        let mut control = self.shared.control.lock();
        match result {
            Ok(()) => {
                control.probe_bytes.take_if(|wanted| *wanted == bytes);
                control.is_refused = false;
            }
            Err(error) if error.severity == Severity::Refused => {
                if !std::mem::replace(&mut control.is_refused, true) {
                    tracing::warn!(%error, bytes, "the database refuses a write of this size");
                }
            }
            // Other errors say nothing about disk space. The heartbeats report an outage.
            Err(_) => {}
        }
    }

    /// Flushes and unregisters at a clean shutdown. Neither is needed for safety.
    fn finish(&mut self) -> Result<(), Error> {
        if let Some(leader) = self.leader.as_mut().filter(|_| !self.is_failing) {
            while leader.flush(true).is_ok_and(|outcome| outcome == Outcome::Busy) {}
        }
        Ok(self.shared.store.unregister(self.shared.options.reader, self.shared.session)?)
    }
}
