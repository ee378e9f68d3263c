//! The member's *timeline*: a sampled map between time and revision.
//!
//! The time at which a member applies an entry says little, because the member may lag by hours. So twice a
//! second it passes a read barrier, and then notes its revision. That revision was committed before the
//! barrier ended, and every later revision after the barrier began.
//!
//! An unknown time is better than a wrong one. Without a quorum there are no samples, and the revisions of
//! that period get no time. When the clock is stepped, it was wrong either before or afterwards, so the member
//! drops all samples.
//!
//! The module `authors` adds who made each change.

mod authors;
mod file;
mod refusal;
mod route;
mod samples;

use authors::Authors;
use file::TimelineFile;
use oxetcd_machine::Machine;
use oxetcd_node::{
    FatalError, Host,
    extra::{Audience, Extra, Observer, Route},
    unix_nanos,
};
use parking_lot::Mutex;
use samples::{CLOCK_STEP_MS, RevisionAt, Sample, Samples, TOLERANCE_MS};
use serde::Serialize;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::MissedTickBehavior};

/// The time between samples. It is well below the tolerance.
const INTERVAL: Duration = Duration::from_millis(500);

/// The answer of `GET /timeline`. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Serialize)]
struct Times {
    /// The member's clock.
    now_ms: i64,
    /// The revision at the requested time.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<RevisionAt>,
    /// For each requested revision, a time at most two seconds after its commit; `None` if that is unknown.
    times_ms: Vec<Option<i64>>,
}

/// The extra; see the crate's header.
pub struct Timeline {
    samples: watch::Sender<Samples>,
    /// `None` on an external database. This field comes before `host`, so that the file is closed by the
    /// time that the engine is released.
    file: Mutex<Option<TimelineFile>>,
    authors: Arc<Authors>,
    host: Host,
}

impl Extra for Timeline {
    fn observe<'a>(&'a self, machine: &'a Machine) -> Option<Box<dyn Observer + 'a>> {
        self.authors.observe(machine)
    }

    fn before_snapshot(&self) {
        self.authors.before_snapshot();
    }

    fn start(self: Arc<Self>) -> Result<(), FatalError> {
        self.authors.clone().start()?;
        self.load();
        self.host.clone().monitor("timeline", move || self.clone().run());
        Ok(())
    }

    /// Notes the last applied revision, and saves all samples and authors.
    fn stop(&self) {
        self.authors.stop();
        // The last barrier also holds for the revisions that were applied after it.
        let last = self.samples.borrow().last();
        if let Some(last) = last {
            self.sample(last.newest_until_ms);
            self.save(true);
        }
    }

    fn routes(self: Arc<Self>) -> Vec<Route> {
        let mut routes = self.authors.clone().routes();
        routes.push(Route::new(Audience::Clients, route::PATH, self, route::answer));
        routes
    }
}

impl Timeline {
    /// The timeline of a member that has not applied an entry yet. It reads a file.
    pub fn new(host: &Host) -> Self {
        Timeline {
            samples: watch::Sender::default(),
            file: Mutex::default(),
            authors: Arc::new(Authors::load(host)),
            host: host.clone(),
        }
    }

    /// Reads the samples of earlier runs. It blocks.
    fn load(&self) {
        let Some(snap_dir) = self.host.snap_dir() else { return };
        let node = self.host.node();
        match TimelineFile::open(snap_dir, node.cluster_id(), node.member_id()) {
            Ok((file, samples)) => {
                *self.file.lock() = Some(file);
                self.samples.send_replace(samples);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot open member/timeline; a restart loses the times of revisions")
            }
        }
    }

    /// Takes samples until the member stops.
    async fn run(self: Arc<Self>) {
        let mut timer = tokio::time::interval(INTERVAL);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut previous = (Instant::now(), now_ms());
        loop {
            timer.tick().await;
            // A barrier would fail, and count as a failed read.
            if self.host.node().progress().leader.is_none() {
                continue;
            }
            let asked_ms = now_ms();
            if self.host.read_barrier().await.is_err() {
                continue;
            }
            let expected_ms = previous.1 + previous.0.elapsed().as_millis() as i64;
            previous = (Instant::now(), now_ms());
            if (previous.1 - expected_ms).abs() > CLOCK_STEP_MS {
                self.samples.send_replace(Samples::default());
                self.note_dropped_samples();
                continue;
            }
            self.sample(asked_ms);
            let timeline = self.clone();
            oxetcd_node::extra::blocking(move || timeline.save(false)).await;
        }
    }

    /// Notes the current revision. The member has passed a barrier that began at `asked_ms`.
    fn sample(&self, asked_ms: i64) {
        let machine = self.host.machine();
        let revision = machine.store().revision();
        // The clock is read after the revision, so that it is an upper bound on the commit's time.
        let sample = Sample { revision, committed_by_ms: now_ms(), newest_until_ms: asked_ms };
        let mut is_consistent = true;
        self.samples.send_modify(|samples| {
            is_consistent = samples.add(sample);
            samples.compact(machine.store().compacted());
        });
        if !is_consistent {
            self.note_dropped_samples();
        }
    }

    fn note_dropped_samples(&self) {
        tracing::warn!(
            "the clock has jumped or the data were replaced; earlier revisions have no time any more"
        );
        if let Some(file) = &mut *self.file.lock() {
            file.invalidate();
        }
    }

    fn save(&self, is_final: bool) {
        if let Some(file) = &mut *self.file.lock()
            && let Err(error) = file.save(&self.samples.borrow(), is_final)
        {
            // The next save rewrites the file. Other parts of the member report a full or failing disk.
            tracing::debug!(%error, "cannot save the times of revisions");
        }
    }

    /// Looks up the revision at `at_ms`, and the times of `revisions`. A question about something newer than
    /// the last sample first waits for the next sample.
    async fn times(&self, at_ms: Option<i64>, revisions: &[i64]) -> Times {
        let asked_ms = now_ms();
        let newest = revisions.iter().copied().max();
        let is_covered = |last: Sample| {
            last.newest_until_ms > asked_ms
                || at_ms <= Some(last.newest_until_ms) && newest <= Some(last.revision)
        };
        let mut samples = self.samples.subscribe();
        let covered = samples.wait_for(|samples| samples.last().is_some_and(is_covered));
        let _ = tokio::time::timeout(Duration::from_millis(TOLERANCE_MS.unsigned_abs()), covered).await;
        let samples = self.samples.borrow();
        Times {
            now_ms: now_ms(),
            at: at_ms.map(|at_ms| samples.revision_at(at_ms)),
            times_ms: revisions.iter().map(|revision| samples.time_of(*revision)).collect(),
        }
    }
}

fn now_ms() -> i64 {
    unix_nanos() / 1_000_000
}
