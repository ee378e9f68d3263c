//! The tokio runtime that was current when a client was made. All tasks and timers of the client run on it,
//! so any thread or executor can start, poll and drop the client's calls.

use crate::Error;
use futures::future::poll_fn;
use std::{pin::Pin, task::Poll, time::Duration};
use tokio::{
    runtime::Handle,
    sync::oneshot,
    task::JoinHandle,
    time::{Instant, Sleep},
};

pub(crate) struct Runtime {
    handle: Handle,
    /// A task holds the receiver for as long as the runtime runs.
    probe: oneshot::Sender<()>,
}

impl Runtime {
    pub(crate) fn current() -> Self {
        let (probe, receiver) = oneshot::channel();
        tokio::spawn(receiver);
        Runtime { handle: Handle::current(), probe }
    }

    /// Starts a task, or drops it if the runtime has shut down.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.handle.spawn(work)
    }

    pub(crate) fn now(&self) -> Instant {
        let _context = self.handle.enter();
        Instant::now()
    }

    pub(crate) fn sleep(&self, duration: Duration) -> Sleep {
        let _context = self.handle.enter();
        tokio::time::sleep(duration)
    }

    /// Polls `work` so that its timers and tasks belong to this runtime.
    ///
    /// # Errors
    /// That of `work`, or [`Error::Canceled`] if the runtime has shut down, where `work` would wait forever.
    pub(crate) async fn within<T>(
        &self,
        mut work: Pin<&mut impl Future<Output = Result<T, Error>>>,
    ) -> Result<T, Error> {
        poll_fn(|context| {
            if self.probe.is_closed() {
                return Poll::Ready(Err(Error::Canceled));
            }
            let _context = self.handle.enter();
            work.as_mut().poll(context)
        })
        .await
    }
}
