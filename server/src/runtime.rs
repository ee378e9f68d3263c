//! The threads and tasks of one member, and their shutdown.
//!
//! Many tasks hold the member's state, and through it the engine. They all run on a runtime of the member's
//! own, so that shutting it down releases files and sockets, even while the caller's runtime is blocked in
//! `drop`.
//!
//! A second runtime, `control`, carries the peers' connections and the member's own tasks, such as lease
//! expiry. No client's request runs on it, so heartbeats and votes never queue behind one. A third,
//! `renewals`, does the same for streams of lease renewals, which must not delay heartbeats either.

use crate::Error;
use oxetcd_node::Closer;
use std::{future::poll_fn, pin::pin, sync::mpsc, thread, time::Duration};
use tokio::runtime::{Builder, Handle, Runtime};

/// How long closing waits for work that cannot be cancelled, such as a defragmentation or a hung disk.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The most worker threads of the control runtime: one per peer in a cluster of five.
const MAX_CONTROL_WORKERS: usize = 4;

/// Stops the member's threads and tasks when it is dropped.
pub(crate) struct MemberRuntime {
    pub(crate) handle: Handle,
    pub(crate) control: Handle,
    pub(crate) renewals: Handle,
    runtimes: Option<[Runtime; 3]>,
    /// Set once the member's threads run.
    pub(crate) closer: Option<Closer>,
}

impl MemberRuntime {
    /// `workers` serve the clients.
    pub(crate) fn new(workers: usize) -> Result<Self, Error> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(workers)
            .enable_all()
            .build()
            .map_err(Error::Runtime)?;
        let workers = (workers / 4).clamp(1, MAX_CONTROL_WORKERS);
        let small =
            |name| Builder::new_multi_thread().worker_threads(workers).thread_name(name).enable_all().build();
        let (control, renewals) = match (small("control"), small("renewals")) {
            (Ok(control), Ok(renewals)) => (control, renewals),
            (Err(error), other) | (other, Err(error)) => {
                for runtime in other.into_iter().chain([runtime]) {
                    runtime.shutdown_background();
                }
                return Err(Error::Runtime(error));
            }
        };
        Ok(MemberRuntime {
            handle: runtime.handle().clone(),
            control: control.handle().clone(),
            renewals: renewals.handle().clone(),
            runtimes: Some([runtime, renewals, control]),
            closer: None,
        })
    }
}

/// Polls `work` in the caller's task. The tasks, sockets and timers that it makes belong to `runtime`.
pub(crate) async fn within<T>(runtime: Handle, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| {
        let _entered = runtime.enter();
        work.as_mut().poll(context)
    })
    .await
}

impl Drop for MemberRuntime {
    fn drop(&mut self) {
        let Some(runtimes) = self.runtimes.take() else { return };
        let closer = self.closer.take();
        if let Some(closer) = &closer {
            closer.request_stop();
        }
        // Tokio does not allow waiting for a runtime inside a task.
        let (give, take) = mpsc::channel();
        let (done, closed) = mpsc::channel();
        let body = move || take.recv().map(|runtimes| done.send(close(runtimes, closer)));
        match thread::Builder::new().name("close".into()).spawn(body) {
            Ok(_) => drop(give.send(runtimes)),
            Err(_) => {
                for runtime in runtimes {
                    runtime.shutdown_background();
                }
            }
        }
        if closed.recv_timeout(CLOSE_TIMEOUT) != Ok(true) {
            tracing::warn!("the member has stopped, but unfinished work may still hold its files");
        }
    }
}

/// Returns whether the engine was released.
fn close(runtimes: [Runtime; 3], closer: Option<Closer>) -> bool {
    closer.is_none_or(|closer| closer.close(|| drop(runtimes), CLOSE_TIMEOUT))
}
