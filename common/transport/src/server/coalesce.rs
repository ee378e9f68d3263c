//! Fewer writes on a busy connection.
//!
//! Each finished request wakes its connection, and tokio runs the task that was woken last first: one write
//! per response. A connection with several open requests therefore lets the other ready tasks go first, and
//! sends their responses together.

use futures::future::BoxFuture;
use std::{
    future::poll_fn,
    pin::{Pin, pin},
    sync::{Arc, Weak},
    task::{Context, Poll, ready},
};

/// The requests of one connection that wait for their response.
#[derive(Clone, Default)]
pub(super) struct OpenRequests(Arc<()>);

impl OpenRequests {
    /// Counts a request until `response` is ready.
    pub(super) fn count<F>(&self, response: F) -> Counted<F> {
        Counted { response, open: Arc::downgrade(&self.0) }
    }

    /// Drives the connection.
    pub(super) async fn drive<T>(&self, mut connection: BoxFuture<'_, T>) -> T {
        let mut has_yielded = false;
        poll_fn(|context| {
            has_yielded = !has_yielded
                && Arc::weak_count(&self.0) > 1
                && pin!(tokio::task::yield_now()).poll(context).is_pending();
            if has_yielded { Poll::Pending } else { connection.as_mut().poll(context) }
        })
        .await
    }
}

/// See [`OpenRequests::count`].
pub(super) struct Counted<F> {
    response: F,
    open: Weak<()>,
}

impl<F: Future + Unpin> Future for Counted<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let response = ready!(Pin::new(&mut self.response).poll(context));
        self.open = Weak::new();
        Poll::Ready(response)
    }
}
