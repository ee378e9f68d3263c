//! Where the requests of an HTTP/2 connection run.
//!
//! A request that does little but wait runs within its connection's task. That spares it a task, and the
//! connection is woken once for all such responses. Other requests may compute, and get tasks to use all
//! cores: the urgent ones on a runtime where no others queue.

use super::{batch::Batch, is_compressed};
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, CatchUnwind},
    stream::FuturesUnordered,
};
use oxetcd_admission::Account;
use parking_lot::Mutex;
use std::{
    future::poll_fn,
    panic::AssertUnwindSafe,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
};
use tokio::{runtime::Handle, task::coop::unconstrained};

/// A panic in an inline request must not end the connection and its other requests.
type Running = FuturesUnordered<CatchUnwind<AssertUnwindSafe<Call>>>;

/// A request with its response. It ends early if its account says so: hyper does not poll the body of an
/// unread response, but dropping it resets the stream.
struct Call {
    request: BoxFuture<'static, ()>,
    account: Option<Arc<Account>>,
}

impl Future for Call {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        match (self.request.as_mut().poll(context), &self.account) {
            (Poll::Pending, Some(account)) => account.poll_reset(context),
            (outcome, _) => outcome,
        }
    }
}

/// The paths of the requests that do not get an ordinary task.
#[derive(Default)]
pub(super) struct Placements {
    pub(super) inline: &'static [&'static str],
    pub(super) urgent: Option<(&'static [&'static str], Handle)>,
}

/// Where a request runs.
#[derive(Default)]
pub(super) enum Placement {
    Inline,
    #[default]
    Task,
    TaskOn(Handle),
}

impl Placements {
    /// A compressed request always gets an ordinary task, because decompression takes CPU time.
    pub(super) fn of<B>(&self, request: &http::Request<B>) -> Placement {
        let path = request.uri().path();
        let placement = match &self.urgent {
            _ if self.inline.contains(&path) => Placement::Inline,
            Some((paths, runtime)) if paths.contains(&path) => Placement::TaskOn(runtime.clone()),
            _ => return Placement::Task,
        };
        if is_compressed(request.headers()) { Placement::Task } else { placement }
    }
}

/// The executor of one connection.
#[derive(Clone)]
pub(super) struct Executor(Arc<Mutex<Arrivals>>);

struct Arrivals {
    batch: Batch,
    next: Placement,
    account: Option<Arc<Account>>,
    inline: Vec<Call>,
}

impl Executor {
    pub(super) fn new(batch: Batch) -> Self {
        Executor(Arc::new(Mutex::new(Arrivals {
            batch,
            next: Placement::Task,
            account: None,
            inline: Vec::new(),
        })))
    }

    /// Selects where the next request runs: hyper calls the service just before the executor.
    pub(super) fn expect(&self, placement: Placement, account: Option<Arc<Account>>) {
        let mut arrivals = self.0.lock();
        arrivals.next = placement;
        arrivals.account = account;
    }

    /// Drives the connection and its inline requests. They are dropped when it ends.
    pub(super) async fn drive<T>(&self, mut connection: BoxFuture<'_, T>) -> T {
        let mut running = Running::new();
        poll_fn(|context| {
            advance(&mut running, context);
            let outcome = connection.as_mut().poll(context);
            running.extend(self.0.lock().inline.drain(..).map(|call| AssertUnwindSafe(call).catch_unwind()));
            advance(&mut running, context);
            outcome
        })
        .await
    }
}

/// Polls the requests that were woken. tokio's budget is left to the connection, which has their responses to
/// write.
fn advance(running: &mut Running, context: &mut Context<'_>) {
    while let Poll::Ready(Some(_)) = pin!(unconstrained(running.next())).poll(context) {}
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, request: F) {
        let mut arrivals = self.0.lock();
        let call = Call { request: Box::pin(request), account: arrivals.account.take() };
        match std::mem::take(&mut arrivals.next) {
            Placement::Inline => arrivals.inline.push(call),
            Placement::Task => drop(tokio::spawn(arrivals.batch.count(call))),
            Placement::TaskOn(runtime) => drop(runtime.spawn(arrivals.batch.count(call))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::rt::Executor as _;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn only_inline_requests_run_and_end_with_the_connection_task() {
        let executor = Executor::new(Batch::default());
        let (held, dropped) = oneshot::channel::<()>();
        let connection = async {
            executor.expect(Placement::Inline, None);
            executor.execute(std::future::pending().map(|()| drop(held)));
            for is_inline in [true, false, true] {
                let (sender, task) = oneshot::channel();
                executor.expect(if is_inline { Placement::Inline } else { Placement::Task }, None);
                executor.execute(async { sender.send(tokio::task::try_id()).expect("awaited") });
                assert_eq!(task.await == Ok(tokio::task::try_id()), is_inline);
            }
        };
        executor.drive(connection.boxed()).await;
        assert!(matches!(dropped.now_or_never(), Some(Err(_))));
    }

    #[tokio::test]
    async fn a_panic_of_an_inline_request_spares_its_connection() {
        let executor = Executor::new(Batch::default());
        let connection = async {
            let (held, dropped) = oneshot::channel::<()>();
            executor.expect(Placement::Inline, None);
            executor.execute(async move {
                let _held = held;
                panic!("a bug");
            });
            assert!(dropped.await.is_err());
        };
        executor.drive(connection.boxed()).await;
    }
}
