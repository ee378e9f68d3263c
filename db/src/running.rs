//! Starts a database's threads, and closes it when its last clone is dropped.

use crate::{Error, Result, Retention, meta, shared::Shared};
use oxetcd_storage::Engine;
use oxetcd_watch::CatchUp;
use std::{
    sync::Arc,
    thread::{self, JoinHandle},
};

/// Reads of the history between two checks for a stop.
const CATCH_UP_ROUNDS: usize = 16;

pub(crate) struct Running {
    pub(crate) shared: Arc<Shared>,
    pub(crate) engine: Arc<dyn Engine>,
    threads: Vec<JoinHandle<()>>,
}

impl Running {
    pub(crate) fn start(engine: Arc<dyn Engine>, retention: Retention) -> Result<Self> {
        let mut running = Running { shared: Arc::new(Shared::open(&engine)?), engine, threads: Vec::new() };
        running.spawn("commit", |shared| {
            shared.queue.run();
            Ok(())
        })?;
        running.spawn("lease", |shared| {
            shared.deadlines.run(|expired| drop(shared.queue.submit(move |write| write.expire(&expired))))
        })?;
        running.spawn("watch", serve_lagging_watchers)?;
        if retention != Retention::All {
            // Compact now: the first write may need the space, and a short-lived program may exit right after that
            // write.
            retention.enforce(&running.shared)?;
            running.spawn("compact", move |shared| retention.run(shared))?;
        }
        Ok(running)
    }

    /// Starts a thread whose `work` returns when the database has stopped.
    fn spawn(&mut self, name: &str, work: impl FnOnce(&Shared) -> Result<()> + Send + 'static) -> Result<()> {
        let shared = self.shared.clone();
        let run = move || drop(shared.committed.stop_on_panic(|| work(&shared)));
        let thread = thread::Builder::new().name(format!("oxetcd-{name}")).spawn(run);
        self.threads.push(thread.map_err(|error| Error::Thread(error.into()))?);
        Ok(())
    }
}

fn serve_lagging_watchers(shared: &Shared) -> Result<()> {
    loop {
        shared.committed.check()?;
        if shared.hub.catch_up(CATCH_UP_ROUNDS) == CatchUp::Idle {
            shared.lagging.wait(None);
        }
    }
}

/// Closes the database. Errors cannot be reported here; after one, leases get their full TTL, as after a crash.
impl Drop for Running {
    fn drop(&mut self) {
        let Shared { committed, deadlines, queue, lagging, compacting, .. } = &*self.shared;
        // A short run can end before the lease thread has had a turn.
        _ = queue.write_alone(|write| {
            let expired = deadlines.remaining_ms().into_iter().filter(|(_, remaining_ms)| *remaining_ms == 0);
            write.expire(&expired.map(|(id, _)| id).collect::<Vec<_>>())
        });
        if queue.close() {
            let store =
                || meta::store_lease_times(&*self.engine, self.shared.revision(), &deadlines.remaining_ms());
            _ = committed.stop_on_panic(|| Ok(store()?));
        }
        deadlines.changed.raise();
        lagging.raise();
        // Do not join the current thread. A background thread gets here if it drops a waker whose task owned the last
        // clone of the `Db`.
        for other in self.threads.drain(..).filter(|other| other.thread().id() != thread::current().id()) {
            _ = other.join();
        }
        // Release the engine explicitly: the compaction and the store both hold it, and handles may outlive the `Db`.
        compacting.lock().take();
        committed.close();
    }
}
