//! The threads and tasks of one member, and their shutdown.
//!
//! Many tasks hold the member's state, and through it the engine. They all run on a runtime of the member's own, so that
//! shutting it down releases files and sockets, even while the caller's runtime is blocked in `drop`.

use oxetcd_node::state::Shared;
use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};
use tokio::runtime::{Builder, Handle, Runtime};

/// How long a member that ends waits for work that cannot be cancelled: a defragmentation, a disk that hangs.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Ends everything of a member when it is dropped.
pub(crate) struct MemberRuntime {
    pub(super) handle: Handle,
    runtime: Option<Runtime>,
    /// Set once the loops run.
    pub(super) shared: Option<Arc<Shared>>,
    /// The loops that are not joined yet.
    pub(super) threads: Vec<JoinHandle<()>>,
}

impl MemberRuntime {
    /// Without a number of `workers` there is one per core.
    pub(crate) fn new(workers: Option<usize>) -> Result<Self, String> {
        let mut builder = Builder::new_multi_thread();
        if let Some(workers) = workers {
            builder.worker_threads(workers);
        }
        let runtime =
            builder.enable_all().build().map_err(|error| format!("cannot start the runtime: {error}"))?;
        Ok(MemberRuntime {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            shared: None,
            threads: Vec::new(),
        })
    }
}

/// Polls `work` in the caller's task. The tasks, sockets and timers that it makes belong to `runtime`.
pub(super) async fn within<T>(runtime: Handle, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| {
        let _entered = runtime.enter();
        work.as_mut().poll(context)
    })
    .await
}

impl Drop for MemberRuntime {
    fn drop(&mut self) {
        let Some(runtime) = self.runtime.take() else { return };
        let (shared, threads) = (self.shared.take(), std::mem::take(&mut self.threads));
        if let Some(shared) = &shared {
            shared.stop_loops();
        }
        // Tokio does not allow waiting for a runtime inside a task.
        let ((give, take), (done, closed)) = (mpsc::channel(), mpsc::channel());
        let closer = move || take.recv().map(|runtime| done.send(close(runtime, shared, threads)));
        match thread::Builder::new().name("close".into()).spawn(closer) {
            Ok(_) => drop(give.send(runtime)),
            Err(_) => runtime.shutdown_background(),
        }
        if closed.recv_timeout(CLOSE_TIMEOUT) != Ok(true) {
            tracing::warn!("the member has stopped, but unfinished work may still hold its files");
        }
    }
}

/// Returns whether the engine was released.
fn close(runtime: Runtime, shared: Option<Arc<Shared>>, threads: Vec<JoinHandle<()>>) -> bool {
    for thread in threads {
        // A loop that panics has logged it.
        let _ = thread.join();
    }
    let buffer = shared.map(|shared| {
        shared.shutdown.stop();
        shared.peers.stop();
        shared.machine.load().buffer().clone()
    });
    drop(runtime);
    let (Some(mut buffer), began) = (buffer, Instant::now()) else { return true };
    // Threads that catch up watchers, send snapshots or read large ranges end by themselves now.
    while let Err(in_use) = Arc::try_unwrap(buffer) {
        if began.elapsed() > CLOSE_TIMEOUT {
            return false;
        }
        buffer = in_use;
        thread::sleep(Duration::from_millis(1));
    }
    true
}
