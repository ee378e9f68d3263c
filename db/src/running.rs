//! Starts a database's threads, and closes it on request or when its last clone is dropped.

use crate::{Error, Result, Retention, meta, retention_thread, shared::Shared};
use oxetcd_storage::Engine;
use oxetcd_watch::CatchUp;
use parking_lot::Mutex;
use std::{
    sync::{Arc, OnceLock},
    thread::{self, JoinHandle},
};

/// Reads of the history between two checks for a stop.
const CATCH_UP_ROUNDS: usize = 16;

pub(crate) struct Running {
    pub(crate) shared: Arc<Shared>,
    pub(crate) engine_name: &'static str,
    /// Held while a snapshot is saved, because its checkpoint keeps the engine open.
    pub(crate) saves: Mutex<()>,
    /// Taken by the close.
    engine: Mutex<Option<Arc<dyn Engine>>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    closed: OnceLock<Result<()>>,
}

impl Running {
    pub(crate) fn start(engine: Arc<dyn Engine>, retention: Retention) -> Result<Self> {
        let mut running = Running {
            shared: Arc::new(Shared::open(&engine, retention)?),
            engine_name: engine.name(),
            saves: Mutex::default(),
            engine: Mutex::new(Some(engine)),
            threads: Mutex::default(),
            closed: OnceLock::new(),
        };
        running.spawn("commit", |shared| {
            shared.queue.run();
            Ok(())
        })?;
        running.spawn("lease", |shared| {
            shared.deadlines.run(|expired| drop(shared.queue.submit(move |write| write.expire(&expired))))
        })?;
        running.spawn("watch", serve_lagging_watchers)?;
        if retention != Retention::All {
            // Compact now: the first write may need the space, and a short-lived program may exit right after
            // that write.
            retention_thread::enforce(retention, &running.shared)?;
            running.spawn("compact", move |shared| retention_thread::run(retention, shared))?;
        }
        running.shared.access.finish_open();
        Ok(running)
    }

    /// Starts a thread whose `work` returns when the database has stopped.
    fn spawn(&mut self, name: &str, work: impl FnOnce(&Shared) -> Result<()> + Send + 'static) -> Result<()> {
        let shared = self.shared.clone();
        let run = move || drop(shared.committed.stop_on_panic(|| work(&shared)));
        let thread = thread::Builder::new().name(format!("oxetcd-{name}")).spawn(run);
        self.threads.get_mut().push(thread.map_err(|error| Error::Thread(error.into()))?);
        Ok(())
    }

    /// Closes the database. Further calls wait for the first, and return its outcome.
    pub(crate) fn close(&self) -> Result<()> {
        let close = || {
            let outcome = self.stop_writing();
            self.shared.deadlines.changed.raise();
            self.shared.lagging.raise();
            // Do not join the current thread. A background thread gets here if it drops a waker whose task
            // owned the last clone of the `Db`.
            for other in
                self.threads.lock().drain(..).filter(|other| other.thread().id() != thread::current().id())
            {
                _ = other.join();
            }
            // Waits for the snapshot that is being saved.
            drop(self.saves.lock());
            // Release the engine explicitly, because handles may outlive the `Db`.
            self.shared.committed.close();
            outcome
        };
        self.closed.get_or_init(close).clone()
    }

    /// Refuses further calls, and stores the state of the leases. After an error they get their full TTL, as
    /// after a crash.
    fn stop_writing(&self) -> Result<()> {
        let Shared { access, committed, deadlines, queue, .. } = &*self.shared;
        let engine = self.engine.lock().take().ok_or(Error::Closed)?;
        // A short run can end before the lease thread has had a turn.
        let expiry = queue.write_alone(|write| {
            let expired = deadlines.remaining_ms().into_iter().filter(|(_, remaining_ms)| *remaining_ms == 0);
            write.expire(&expired.map(|(id, _)| id).collect::<Vec<_>>())
        });
        queue.close().and(expiry)?;
        if !access.is_active() {
            return Ok(());
        }
        committed.stop_on_panic(|| {
            Ok(meta::store_lease_times(&*engine, self.shared.revision(), &deadlines.remaining_ms())?)
        })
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

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.close();
    }
}
