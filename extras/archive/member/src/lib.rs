//! `--archive-url`: connects a member to its [`Archiver`], which uploads the entries that the member applies.

mod config;
mod metrics;
mod prepared;
mod source;

pub use config::{ArchiveConfig, FLAGS};
pub use metrics::ArchiveMetrics;
pub use prepared::PreparedArchive;

use bytes::Bytes;
use oxetcd_archive::{Archiver, Batch};
use oxetcd_config::Config;
use oxetcd_machine::{Effects, Machine, Outcome, meta::Applied};
use oxetcd_node::{
    FatalError, Host,
    extra::{Extra, Observer},
    log::DecidedChange,
};
use parking_lot::Mutex;
use source::MemberSource;
use std::{mem::DropGuard, path::PathBuf, sync::Arc, time::Duration};
use tokio::time::MissedTickBehavior;

/// The file in `member/snap` that keeps the entries that are not uploaded yet, while the member is stopped.
pub const TAIL_FILE: &str = "archive.tail";
/// The time between two read barriers. It is well below the tolerance of the times in the archive.
const BARRIER_INTERVAL: Duration = Duration::from_millis(500);

/// The archive of a running member.
pub struct MemberArchive {
    archiver: Arc<Archiver>,
    /// `None` for a member on a database, which starts from the state there, not from where it stopped.
    tail_file: Option<PathBuf>,
    host: Host,
}

impl MemberArchive {
    /// Continues from the entries that the last run could not upload. `config` must be that of the opened member,
    /// which knows whether `--force-new-cluster` took effect.
    pub fn new(archive: PreparedArchive, config: &Config, metrics: ArchiveMetrics, host: &Host) -> Self {
        let PreparedArchive { store, mut options, unreadable } = archive;
        if let Some(error) = unreadable {
            tracing::error!(%error, "cannot read the archive's recipients; this member uploads nothing");
        }
        options.is_forced = config.member.force_new_cluster;
        let archiver = Arc::new(Archiver::new(store, options));
        let tail_file = config.member.dir().snap().join(TAIL_FILE);
        archiver.load(&tail_file, &host.machine());
        let tail_file = config.delegated.log.is_none().then_some(tail_file);
        let sampled = Mutex::new(Arc::downgrade(&archiver));
        metrics.enabled.set(1);
        host.node().metrics().on_scrape(move |_| {
            // The lock keeps two scrapes from counting the same failures.
            let sampled = sampled.lock();
            let Some(status) = sampled.upgrade().map(|archiver| archiver.status()) else { return };
            metrics.age.set(status.age.as_secs_f64());
            metrics.revision.set(status.revision);
            metrics.highest_revision.set(status.highest_revision);
            metrics.failures.inc_by(status.failures.saturating_sub(metrics.failures.get()));
            metrics.losses.inc_by(status.losses.saturating_sub(metrics.losses.get()));
        });
        MemberArchive { archiver, tail_file, host: host.clone() }
    }

    /// Bounds the times at which entries were committed. The time at which this member applies an entry says
    /// little, because the member may lag by hours.
    async fn pass_barriers(self: Arc<Self>) {
        let mut timer = tokio::time::interval(BARRIER_INTERVAL);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            timer.tick().await;
            // A barrier would fail, and count as a failed read.
            if self.host.node().progress().leader.is_none() {
                continue;
            }
            let confirm = self.archiver.begin_barrier();
            if self.host.read_barrier().await.is_ok() {
                confirm();
            }
        }
    }
}

impl Extra for MemberArchive {
    fn observe<'a>(&'a self, machine: &'a Machine) -> Option<Box<dyn Observer + 'a>> {
        Some(Box::new(Archived(self.archiver.batch(machine))))
    }

    /// This member cannot upload the entries that the snapshot replaces, and must note that before any reader sees
    /// the new state, or it would report that state as backed up. The note need not be durable, because after a
    /// restart the archive counts as unverified.
    fn before_snapshot(&self) {
        self.archiver.skip();
    }

    fn start(self: Arc<Self>) -> Result<(), FatalError> {
        // The uploader holds the member's database, so it must end with the member's tasks.
        let abort = DropGuard::new(self.archiver.clone(), |archiver| archiver.abort());
        let this = self.clone();
        self.host.monitor("archive-barriers", move || this.clone().pass_barriers());
        self.archiver.start(Arc::new(MemberSource(self.host.clone()))).map_err(prepared::fatal)?;
        self.host.essential("archive", async move {
            let _abort = abort;
            std::future::pending().await
        });
        Ok(())
    }

    /// Uploads the remaining entries, and saves those that could not be uploaded.
    fn stop(&self) {
        self.archiver.finish();
        if let Some(file) = &self.tail_file {
            self.archiver.save(file, &self.host.machine());
        }
    }
}

struct Archived<'a>(Batch<'a>);

impl Observer for Archived<'_> {
    fn entry(&mut self, at: Applied, data: &Bytes, id: u64, outcome: &Outcome, effects: &Effects) {
        self.0.entry(at, data, id, outcome, effects);
    }

    fn change(&mut self, at: Applied, change: &DecidedChange) {
        self.0.conf_change(at, change.verdict.as_ref().ok(), &change.conf_state);
    }

    fn finish(self: Box<Self>) {
        self.0.finish();
    }
}
