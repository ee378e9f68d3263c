//! Releases a member's threads and files without an async runtime.

use crate::startup::Components;
use parking_lot::Mutex;
use std::{
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The member's threads that have not been joined yet.
#[derive(Clone)]
pub(super) struct Threads(Arc<Mutex<Vec<JoinHandle<()>>>>);

impl Threads {
    pub(super) fn new(threads: Vec<JoinHandle<()>>) -> Self {
        Threads(Arc::new(Mutex::new(threads)))
    }

    /// Joins all of them. One that has panicked has failed the member.
    pub(super) fn join(&self) {
        let threads = std::mem::take(&mut *self.0.lock());
        for thread in threads {
            drop(thread.join());
        }
    }
}

/// Ends a member at any point, without losing an acknowledged write.
pub struct Closer {
    pub(super) member: Arc<Components>,
    pub(super) threads: Threads,
}

impl Closer {
    /// Asks the member's threads to stop. Does not block.
    pub fn request_stop(&self) {
        self.member.log.backend().stop();
    }

    /// Joins the threads, calls `end_tasks`, which must drop the member's tasks and every
    /// [`Node`](crate::Node), and waits up to `timeout` for the engine's last user. Returns whether the
    /// engine is closed.
    pub fn close(self, end_tasks: impl FnOnce(), timeout: Duration) -> bool {
        self.request_stop();
        let Closer { member, threads } = self;
        threads.join();
        member.tasks.shutdown().stop();
        member.cluster.transport().stop();
        let mut buffer = member.database.machine().buffer().clone();
        // The buffer is released with the last holder of the database, which closes its directory first.
        drop(member);
        end_tasks();
        let began = Instant::now();
        // Threads that catch up watchers, send snapshots or read large ranges end by themselves now.
        while let Err(in_use) = Arc::try_unwrap(buffer) {
            if began.elapsed() > timeout {
                return false;
            }
            buffer = in_use;
            thread::sleep(Duration::from_millis(1));
        }
        true
    }
}
