//! The commit loop: moves the applied changes from the write buffer into the engine, in the background.
//!
//! It commits every `--backend-batch-interval`, or as soon as the buffer holds `--backend-batch-limit`
//! operations. Clients do not wait for it, because their writes are already durable in the log. After each
//! commit the log may take a snapshot; it syncs the engine before it discards any entry.

use crate::{
    FatalError,
    database::Database,
    log::{CheckpointTime, Sink},
    log_client::LogClient,
    tasks::{Shutdown, Tasks},
};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use oxetcd_config::Config;
use oxetcd_machine::meta::version_parts;
use oxetcd_storage::Durability;
use std::{
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

/// A handle on the commit loop. Dropping it ends the loop after one last commit.
pub(crate) struct CommitLoop {
    wake: Sender<()>,
    limit_ops: usize,
}

struct Worker {
    database: Arc<Database>,
    log: Arc<LogClient>,
    sink: Arc<dyn Sink>,
    shutdown: Shutdown,
    /// The longest time between a change and its commit.
    interval: Duration,
}

impl CommitLoop {
    /// Starts the loop.
    ///
    /// # Errors
    /// When no thread can be started.
    pub(crate) fn start(
        database: Arc<Database>,
        log: Arc<LogClient>,
        sink: Arc<dyn Sink>,
        tasks: &Tasks,
        config: &Config,
    ) -> std::io::Result<(CommitLoop, JoinHandle<()>)> {
        let (wake, wakes) = bounded(1);
        let worker = Worker {
            database,
            log,
            sink,
            shutdown: tasks.shutdown().clone(),
            interval: config.storage.batch_interval,
        };
        let thread = tasks.essential_thread("commit", move || worker.run(&wakes))?;
        Ok((CommitLoop { wake, limit_ops: config.storage.batch_limit }, thread))
    }

    /// Wakes the loop if `pending_ops` make a full batch.
    pub(crate) fn wake_if_full(&self, pending_ops: usize) {
        if pending_ops >= self.limit_ops {
            // If the channel is full, a wake-up is already pending.
            let _ = self.wake.try_send(());
        }
    }
}

impl Worker {
    fn run(&self, wakes: &Receiver<()>) {
        loop {
            let is_last = match wakes.recv_timeout(self.interval) {
                Ok(()) | Err(RecvTimeoutError::Timeout) => false,
                // The apply loop has ended: this is the last commit. It is not synced either, and closing the
                // engine need not sync it. The log keeps its entries until a snapshot has synced the engine.
                Err(RecvTimeoutError::Disconnected) => true,
            };
            // `committing` is not a lock. It only times the commit, so that a hung disk is reported.
            if let Err(error) = self.database.committing().during(|| self.commit()) {
                // The log still has every entry that the engine lacks, so a restart loses nothing.
                self.shutdown.fail(error);
                return;
            }
            if is_last {
                return;
            }
        }
    }

    fn commit(&self) -> Result<(), FatalError> {
        let machine = self.database.machine();
        // No sync is needed: after a power loss the entries are replayed from the log. A leader's snapshot
        // may replace `machine` meanwhile. This commit then goes to the replaced engine, which is harmless,
        // because the snapshot includes all of its entries.
        machine.buffer().commit(Durability::Buffered)?;
        // The size may have changed even if this commit was empty, because hashes, snapshots and compactions
        // also commit.
        self.database.measure_if_stale(&machine)?;
        // After a downgrade, an older etcd replays the log from the newest snapshot, and panics at any entry
        // that set a newer version. So the downgrade forces one snapshot. The flag is read before that
        // snapshot is taken, so that the snapshot is certain to cover the downgrade.
        let is_downgraded = is_downgraded(&self.database);
        let needs_snapshot = is_downgraded && !self.database.is_downgrade_saved();
        let when = if needs_snapshot { CheckpointTime::Now } else { CheckpointTime::WhenDue };
        self.log.backend().checkpoint(&*self.sink, self.log.applied(), when)?;
        // `Now` saves nothing if the newest snapshot is at the applied index, and so covers the downgrade
        // already. A volatile engine saves no snapshot at all. Otherwise the snapshot's file is durable now,
        // but its WAL record is only queued for the raft loop, which handles it before a later stop request.
        self.database.set_downgrade_saved(is_downgraded);
        Ok(())
    }
}

/// Whether a downgrade is under way and has lowered the cluster version.
fn is_downgraded(database: &Database) -> bool {
    let machine = database.machine();
    machine.members().downgrade().is_some_and(|downgrade| {
        machine.members().cluster_version().as_deref().and_then(version_parts)
            == version_parts(&downgrade.target_version)
    })
}

/// Lets a stopping member finish the snapshot that a downgrade needs, while the log can still record it.
pub(crate) async fn finish_downgrade_snapshot(database: &Database, log: &LogClient, shutdown: &Shutdown) {
    let deadline = Instant::now() + log.limits().request_timeout;
    while is_downgraded(database) && !database.is_downgrade_saved() && !shutdown.is_over() {
        if Instant::now() > deadline {
            return tracing::warn!(
                "no snapshot was saved after the downgrade; start this member again before an older etcd"
            );
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
