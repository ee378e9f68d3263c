//! Makes h2 read in batches.
//!
//! h2 reads all that has arrived before it hands out the first request, and closes the connection if too many of those
//! were already cancelled. After a stall that is normal. So reading pauses after each batch of frames until hyper has
//! accepted its requests and their tasks have run once, which ends the cancelled ones. The rest waits in the socket.

use crate::limits::server::FRAMES_PER_BATCH;
use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The current batch of one connection.
#[derive(Clone, Default)]
pub(super) struct Batch(Arc<Counts>);

#[derive(Default)]
struct Counts {
    frames: AtomicUsize,
    /// Cloned for each task that has not started.
    queued: Arc<()>,
}

impl Batch {
    pub(super) fn add(&self, frames: usize) {
        self.0.frames.fetch_add(frames, Ordering::Relaxed);
    }

    /// Whether reading must pause. [`Batch::drive`] wakes the connection then.
    pub(super) fn is_full(&self) -> bool {
        self.0.frames.load(Ordering::Relaxed) >= FRAMES_PER_BATCH
    }

    /// Spawns the task of a request, which the next batch waits for.
    pub(super) fn spawn(&self, request: impl Future<Output = ()> + Send + 'static) {
        let queued = self.0.queued.clone();
        tokio::spawn(async move {
            drop(queued);
            request.await;
        });
    }

    /// Drives the connection. hyper accepts all requests that were read before it returns from a poll.
    pub(super) async fn drive<T>(&self, mut connection: impl Future<Output = T> + Unpin) -> T {
        poll_fn(|context| {
            if Arc::strong_count(&self.0.queued) == 1 {
                self.0.frames.store(0, Ordering::Relaxed);
            }
            let outcome = pin!(&mut connection).poll(context);
            if self.is_full() {
                // Schedules a wake-up for after the other ready tasks have run.
                let _ = pin!(tokio::task::yield_now()).poll(context);
            }
            outcome
        })
        .await
    }
}
