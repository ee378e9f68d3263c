//! Makes h2 read in batches.
//!
//! h2 reads all that has arrived before it hands out the first request, and closes the connection if too many
//! of those were already cancelled. After a stall that is normal. So reading pauses after each batch of
//! frames until hyper has accepted its requests and few tasks have yet to run once, which ends the cancelled
//! ones. The rest waits in the socket.
//!
//! Batches are small, so that connections take turns whatever their requests are.

use crate::limits::server::{FRAMES_PER_BATCH, UNSTARTED_TASKS};
use futures::task::AtomicWaker;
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
    unstarted: AtomicUsize,
    connection: AtomicWaker,
}

impl Batch {
    pub(super) fn add(&self, frames: usize) {
        self.0.frames.fetch_add(frames, Ordering::Relaxed);
    }

    /// Whether the current poll of the connection has read a frame.
    pub(super) fn has_frames(&self) -> bool {
        self.0.frames.load(Ordering::Relaxed) > 0
    }

    /// Whether reading must pause. [`Batch::drive`] wakes the connection then.
    pub(super) fn is_full(&self) -> bool {
        self.0.frames.load(Ordering::Relaxed) >= FRAMES_PER_BATCH
    }

    /// Counts the task of a request until it starts.
    pub(super) fn count<F: Future>(&self, request: F) -> impl Future<Output = F::Output> + use<F> {
        let counts = self.0.clone();
        counts.unstarted.fetch_add(1, Ordering::AcqRel);
        async move {
            if counts.unstarted.fetch_sub(1, Ordering::AcqRel) == UNSTARTED_TASKS {
                counts.connection.wake();
            }
            request.await
        }
    }

    /// Drives the connection. hyper accepts all requests that were read before it returns from a poll.
    pub(super) async fn drive<T>(&self, mut connection: impl Future<Output = T> + Unpin) -> T {
        let has_room = || self.0.unstarted.load(Ordering::Acquire) < UNSTARTED_TASKS;
        poll_fn(|context| {
            if has_room() {
                self.0.frames.store(0, Ordering::Relaxed);
            }
            let outcome = pin!(&mut connection).poll(context);
            if self.is_full() {
                self.0.connection.register(context.waker());
                if has_room() {
                    // Schedules a wake-up for after the other ready tasks have run.
                    let _ = pin!(tokio::task::yield_now()).poll(context);
                }
            }
            outcome
        })
        .await
    }
}
