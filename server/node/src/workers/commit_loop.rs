//! The commit loop: moves the open write batch into the engine, in the background.
//!
//! It runs every batch interval, or as soon as the batch is full. After each commit the log may take a checkpoint.

use crate::{
    FatalError,
    database::Database,
    log::Sink,
    log_client::LogClient,
    tasks::{Shutdown, Tasks},
};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use oxetcd_machine::meta::version_parts;
use oxetcd_storage::Durability;
use std::{
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

/// Limits on one commit's batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitLimits {
    /// Longest time between a change and its commit.
    pub(crate) interval: Duration,
    /// The most operations per commit.
    pub(crate) ops: usize,
}

/// A handle on the commit loop.
pub(crate) struct CommitLoop {
    wake: Sender<()>,
    limit_ops: usize,
}

struct Worker {
    database: Arc<Database>,
    log: Arc<LogClient>,
    sink: Arc<dyn Sink>,
    shutdown: Shutdown,
    limits: CommitLimits,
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
        limits: CommitLimits,
    ) -> std::io::Result<(CommitLoop, JoinHandle<()>)> {
        let (wake, wakes) = bounded(1);
        let worker = Worker { database, log, sink, shutdown: tasks.shutdown().clone(), limits };
        let thread = tasks.essential_thread("commit", move || worker.run(&wakes))?;
        Ok((CommitLoop { wake, limit_ops: limits.ops }, thread))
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
            let over = match wakes.recv_timeout(self.limits.interval) {
                Ok(()) | Err(RecvTimeoutError::Timeout) => false,
                // The apply loop has ended: this is the last commit.
                Err(RecvTimeoutError::Disconnected) => true,
            };
            if let Err(error) = self.database.committing().during(|| self.commit()) {
                self.shutdown.fail(error);
                return;
            }
            if over {
                return;
            }
        }
    }

    fn commit(&self) -> Result<(), FatalError> {
        let machine = self.database.machine();
        // No sync is needed: after a power loss the entries are replayed from the log.
        machine.buffer().commit(Durability::Buffered)?;
        // Hashes, snapshots and compactions commit too.
        self.database.measure_if_stale(&machine)?;
        // An older etcd replays the log from the newest snapshot, and panics at the entry that set a newer version.
        let is_downgraded = is_downgraded(&self.database);
        let force = is_downgraded && !self.database.is_downgrade_saved();
        self.log.backend().checkpoint(&*self.sink, force)?;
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
