//! Group commit: writes that wait at the same time share one sync.
//!
//! * **A lone blocking write commits on its own thread**, which saves two thread switches. All other writes,
//!   and every future, wait in a queue for the commit thread.
//! * **Every outcome waits for the commit**, even an error or a failed comparison. It may depend on an
//!   earlier write of the group, which a crash would lose.
//! * **The commit thread gathers writes.** Threads that write in a loop submit their next write just after
//!   the next commit has begun. They would form two alternating groups, at half the rate. The commit thread
//!   therefore waits for as many writes as it saw last time, but only for a small part of a commit's
//!   duration. A single writer never waits.

use crate::{
    Error, Result,
    committed::Committed,
    wait::block_on,
    writer::{Write, Writer},
};
use futures::channel::oneshot;
use parking_lot::{Condvar, Mutex};
use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

/// A group ends at either limit, which bounds the wait of its first write.
const GROUP_WRITES: usize = 1000;
const GROUP_BYTES: usize = 4 << 20;
/// Gathering takes at most a quarter of the last commit's duration, and at most this.
const GATHER_MAX: Duration = Duration::from_millis(5);

/// Applies a write; an error ends its group. Dropping it, or its reply, reports the database's failure to the
/// caller.
type Job = Box<dyn FnOnce(&mut Write<'_>) -> Result<Reply> + Send>;
/// Sends a write's outcome to its caller.
type Reply = Box<dyn FnOnce()>;

pub(crate) struct Queue {
    committed: Arc<Committed>,
    /// Locked before `waiting`.
    writer: Mutex<Writer>,
    waiting: Mutex<Waiting>,
    arrived: Condvar,
}

#[derive(Default)]
struct Waiting {
    jobs: VecDeque<Job>,
    /// Writes that were in the last group, or waited at its end.
    expected: usize,
    gather_until: Option<Instant>,
}

impl Waiting {
    /// The deadline until which a group of `writes` writes should wait for more; `None` if it should commit
    /// now.
    fn gathering(&self, writes: usize) -> Option<Instant> {
        self.gather_until.filter(|until| writes < self.expected && Instant::now() < *until)
    }
}

impl Queue {
    pub(crate) fn new(writer: Writer) -> Self {
        let committed = writer.committed.clone();
        Queue { committed, writer: Mutex::new(writer), waiting: Mutex::default(), arrived: Condvar::new() }
    }

    /// Runs `change`, and blocks until it is committed.
    pub(crate) fn write<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Write<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let is_alone = || {
            let waiting = self.waiting.lock();
            waiting.jobs.is_empty() && waiting.gathering(1).is_none()
        };
        if is_alone()
            && let Some(mut writer) = self.writer.try_lock()
        {
            return writer.commit(change);
        }
        block_on(self.submit(change))
    }

    /// Runs `change` as a commit of its own, ahead of the queue. It sees no uncommitted write.
    pub(crate) fn write_alone<T>(&self, change: impl FnOnce(&mut Write<'_>) -> Result<T>) -> Result<T> {
        self.writer.lock().commit(change)
    }

    /// Queues `change` without blocking. It runs even if the future is dropped.
    pub(crate) fn submit<T, F>(&self, change: F) -> impl Future<Output = Result<T>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&mut Write<'_>) -> Result<T> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let job: Job = Box::new(move |write| match change(write) {
            Err(error @ Error::Storage(_)) => Err(error),
            outcome => Ok(Box::new(move || drop(sender.send(outcome)))),
        });
        let mut waiting = self.waiting.lock();
        // Checked under the lock, so that no job arrives after the commit thread has dropped the last ones.
        if self.committed.check().is_ok() {
            waiting.jobs.push_back(job);
            if waiting.jobs.len() == 1 || waiting.jobs.len() >= waiting.expected {
                self.arrived.notify_one();
            }
        }
        let committed = self.committed.clone();
        async move {
            match receiver.await {
                Ok(outcome) => outcome,
                // A job is dropped only when the database is stopping. The cause may not be recorded yet, so
                // this waits for it.
                Err(oneshot::Canceled) => {
                    committed.stopped().await;
                    committed.check().and(Err(Error::Closed))
                }
            }
        }
    }

    /// Stops the database between two commits, so that a write which fails as closed has changed nothing.
    /// Fails if it had stopped before.
    pub(crate) fn close(&self) -> Result<()> {
        let mut writer = self.writer.lock();
        writer.compactor.abandon();
        let was_running = self.committed.check();
        self.committed.stop(Error::Closed);
        let _waiting = self.waiting.lock();
        self.arrived.notify_one();
        was_running
    }

    /// The commit thread. It ends when the database has stopped.
    pub(crate) fn run(&self) {
        _ = self.committed.stop_on_panic::<()>(|| {
            loop {
                self.wait_for_group()?;
                for reply in self.commit_group()? {
                    reply();
                }
            }
        });
        // Dropped outside the lock, because that wakes their callers.
        let refused = std::mem::take(&mut self.waiting.lock().jobs);
        drop(refused);
    }

    fn wait_for_group(&self) -> Result<()> {
        let mut waiting = self.waiting.lock();
        while waiting.jobs.is_empty() {
            self.committed.check()?;
            self.arrived.wait(&mut waiting);
        }
        while let Some(until) = waiting.gathering(waiting.jobs.len()) {
            self.arrived.wait_until(&mut waiting, until);
        }
        Ok(())
    }

    fn commit_group(&self) -> Result<Vec<Reply>> {
        let mut writer = self.writer.lock();
        let began = Instant::now();
        let replies = writer.commit(|write| {
            let mut replies = Vec::new();
            while replies.len() < GROUP_WRITES && write.store.buffer().pending().bytes < GROUP_BYTES {
                let Some(job) = self.waiting.lock().jobs.pop_front() else { break };
                replies.push(job(write)?);
            }
            Ok(replies)
        })?;
        let mut waiting = self.waiting.lock();
        waiting.expected = (replies.len() + waiting.jobs.len()).min(GROUP_WRITES);
        waiting.gather_until = Some(Instant::now() + (began.elapsed() / 4).min(GATHER_MAX));
        Ok(replies)
    }
}
