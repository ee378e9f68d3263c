//! Where the requests of an HTTP/2 connection run.
//!
//! A put or delete does little but wait for the log, so it runs within its connection's task. That spares it a task, and the
//! apply loop wakes a connection once for all its responses. Other requests may compute, and get tasks to use all cores.

use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use parking_lot::Mutex;
use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::task::coop::unconstrained;

const INLINE: [&str; 2] = ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange"];

type Running = FuturesUnordered<BoxFuture<'static, ()>>;

/// The executor of one connection.
#[derive(Clone, Default)]
pub(super) struct Executor(Arc<Mutex<Arrivals>>);

#[derive(Default)]
struct Arrivals {
    next_is_inline: bool,
    inline: Vec<BoxFuture<'static, ()>>,
}

impl Executor {
    /// Names the request that is executed next: hyper calls the service just before the executor.
    pub(super) fn expect(&self, path: &str) {
        self.0.lock().next_is_inline = INLINE.contains(&path);
    }

    /// Drives the connection and its inline requests. They are dropped when it ends.
    pub(super) async fn drive<T>(&self, mut connection: BoxFuture<'_, T>) -> T {
        let mut running = Running::new();
        poll_fn(|context| {
            advance(&mut running, context);
            let outcome = connection.as_mut().poll(context);
            running.extend(self.0.lock().inline.drain(..));
            advance(&mut running, context);
            outcome
        })
        .await
    }
}

/// Polls the requests that were woken. tokio's budget is left to the connection, which has their responses to write.
fn advance(running: &mut Running, context: &mut Context<'_>) {
    while let Poll::Ready(Some(())) = pin!(unconstrained(running.next())).poll(context) {}
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, request: F) {
        let mut arrivals = self.0.lock();
        if std::mem::take(&mut arrivals.next_is_inline) {
            arrivals.inline.push(Box::pin(request));
        } else {
            tokio::spawn(request);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use hyper::rt::Executor as _;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn only_writes_share_the_connections_task_and_they_end_with_it() {
        let executor = Executor::default();
        let (held, dropped) = oneshot::channel::<()>();
        let connection = async {
            executor.expect(INLINE[0]);
            executor.execute(std::future::pending().map(|()| drop(held)));
            for (path, is_inline) in [(INLINE[1], true), ("/etcdserverpb.KV/Range", false), (INLINE[0], true)]
            {
                let (sender, task) = oneshot::channel();
                executor.expect(path);
                executor.execute(async { sender.send(tokio::task::try_id()).expect("awaited") });
                assert_eq!(task.await == Ok(tokio::task::try_id()), is_inline, "{path}");
            }
        };
        executor.drive(connection.boxed()).await;
        assert!(matches!(dropped.now_or_never(), Some(Err(_))));
    }
}
