//! Runs the renewals of one stream concurrently, and answers them in order.
//!
//! A client sends the renewals of all its leases on one stream, and at a follower each takes a round trip to
//! the leader.

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use oxetcd_api::LeaseId;
use std::{
    collections::VecDeque,
    future::poll_fn,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{sync::Semaphore, task::JoinHandle, time::Instant};
use tonic::Status;

/// The most renewals of one stream that are under way at once.
const RENEWALS_PER_STREAM: usize = 32;
/// An answer that has waited longer behind others is dropped, and its lease is renewed again. Clients count
/// the TTL from the answer, so an old one would promise time that the lease no longer has.
const MAX_ANSWER_AGE: Duration = Duration::from_millis(100);
/// Permits for the renewals beyond each stream's first. A forwarded renewal occupies a connection, so this
/// bounds the file descriptors that concurrency adds to the process. A stream that gets no permit renews one
/// lease at a time.
pub(super) static EXTRA_RENEWALS: Semaphore = Semaphore::const_new(128);

type Renew<T> = Box<dyn Fn(LeaseId) -> BoxFuture<'static, Result<T, Status>> + Send>;
/// Yields an answer, and when it was given.
type Task<T> = JoinHandle<(Result<T, Status>, Instant)>;

/// The renewals of one stream.
pub(super) struct Renewals<T> {
    requests: BoxStream<'static, Result<LeaseId, Status>>,
    /// How the requests have ended. An error is reported after the answers to the earlier ones.
    end: Option<Result<(), Status>>,
    renew: Renew<T>,
    permits: &'static Semaphore,
    /// Renewals that began before their turn. As tasks, they return their permits even if the client stops
    /// reading.
    ahead: VecDeque<(LeaseId, Task<T>)>,
}

impl<T: Send + 'static> Renewals<T> {
    pub(super) fn new(
        requests: BoxStream<'static, Result<LeaseId, Status>>,
        renew: Renew<T>,
        permits: &'static Semaphore,
    ) -> Self {
        Renewals { requests, end: None, renew, permits, ahead: VecDeque::new() }
    }

    /// The answer to the next request.
    pub(super) async fn next(&mut self) -> Option<Result<T, Status>> {
        if let Some((id, task)) = self.ahead.pop_front() {
            return Some(match self.read_ahead_during(task).await {
                Ok((answer, at)) if at.elapsed() <= MAX_ANSWER_AGE => answer,
                // Nothing new begins meanwhile, because it would grow old behind the other repetitions.
                _ => (self.renew)(id).await,
            });
        }
        match poll_fn(|context| self.poll_request(context)).await {
            Some(id) => {
                let renewal = (self.renew)(id);
                Some(self.read_ahead_during(renewal).await)
            }
            None => self.end.replace(Ok(()))?.err().map(Err),
        }
    }

    /// Waits for `first`. Only while that is pending do later renewals begin, so a leader usually needs no
    /// task.
    async fn read_ahead_during<F: Future + Unpin>(&mut self, mut first: F) -> F::Output {
        poll_fn(|context| {
            let first = first.poll_unpin(context);
            while first.is_pending()
                && self.ahead.len() + 1 < RENEWALS_PER_STREAM
                && let Ok(permit) = self.permits.try_acquire()
                && let Poll::Ready(Some(id)) = self.poll_request(context)
            {
                let renewal = (self.renew)(id).map(move |answer| {
                    drop(permit);
                    (answer, Instant::now())
                });
                self.ahead.push_back((id, tokio::spawn(renewal)));
            }
            first
        })
        .await
    }

    fn poll_request(&mut self, context: &mut Context<'_>) -> Poll<Option<LeaseId>> {
        if self.end.is_none() {
            match ready!(self.requests.poll_next_unpin(context)).transpose() {
                Ok(Some(id)) => return Poll::Ready(Some(id)),
                end => self.end = Some(end.map(drop)),
            }
        }
        Poll::Ready(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Renewals that take as many milliseconds as their id says, and answer with the time. An error follows
    /// them.
    fn renewals(ids: Vec<LeaseId>, permits: usize) -> Renewals<u128> {
        let began = Instant::now();
        let renew = move |id: LeaseId| {
            tokio::time::sleep(Duration::from_millis(id as u64))
                .map(move |()| Ok(began.elapsed().as_millis()))
                .boxed()
        };
        let requests =
            futures::stream::iter(ids.into_iter().map(Ok).chain([Err(Status::aborted("")), Ok(1)]));
        Renewals::new(requests.boxed(), Box::new(renew), Box::leak(Box::new(Semaphore::new(permits))))
    }

    async fn answers(mut renewals: Renewals<u128>) -> Vec<u128> {
        let mut answers = Vec::new();
        while let Ok(answer) = renewals.next().await.expect("the error comes last") {
            answers.push(answer);
        }
        answers
    }

    #[tokio::test(start_paused = true)]
    async fn renewals_run_concurrently_up_to_both_limits() {
        for (permits, at_once) in [(0, 1), (5, 6), (1000, RENEWALS_PER_STREAM)] {
            let answers = answers(renewals(vec![50; 100], permits)).await;
            assert_eq!((answers.len(), answers.iter().filter(|at| **at == 50).count()), (100, at_once));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_has_waited_behind_others_is_renewed_again() {
        assert_eq!(answers(renewals(vec![110, 10], 8)).await, [110, 10]);
        assert_eq!(answers(renewals(vec![111, 10], 8)).await, [111, 121]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stops_reading_keeps_no_permit() {
        let mut renewals = renewals(vec![10, 50, 50], 2);
        renewals.next().await;
        assert_eq!(renewals.permits.available_permits(), 0);
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(renewals.permits.available_permits(), 2);
    }
}
