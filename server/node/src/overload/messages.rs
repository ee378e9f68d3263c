//! Makes the request streams of one connection take turns.
//!
//! A stream's task handles all messages that have arrived before it yields, and a connection may have any number of streams. So
//! after a batch of messages a stream waits for a turn, of which its connection gets one per round of the scheduler.

use super::{Admission, Client};
use futures::{FutureExt, Stream, StreamExt, stream};
use oxetcd_transport::server::Remote;
use std::pin::pin;

/// About 0.2 ms of renewals.
const BATCH_MESSAGES: usize = 128;
/// Fewer, or many short streams would never wait.
const FIRST_BATCH_MESSAGES: usize = 8;

/// Tells of each message whether it must wait for a turn. Only those that arrive without a pause count.
pub(crate) fn in_batches<S: Stream>(messages: S) -> impl Stream<Item = (bool, S::Item)> {
    let (mut messages, mut in_a_row) = (Box::pin(messages), 0);
    stream::poll_fn(move |context| {
        let (next, begins_batch) = (messages.poll_next_unpin(context), in_a_row == FIRST_BATCH_MESSAGES);
        in_a_row = if next.is_ready() { (in_a_row + 1) % BATCH_MESSAGES } else { 0 };
        next.map(|message| Some((begins_batch, message?)))
    })
}

impl Admission {
    /// Waits for the turn of a stream. Those of different `kind` do not wait for each other.
    ///
    /// It must run as a task: a stream whose client does not read is not polled, and would block the others.
    pub(crate) async fn stream_turn(&self, remote: Remote, kind: &'static str) {
        let mut turn = pin!(self.exclusive((remote, kind)));
        let _turn = match turn.as_mut().now_or_never() {
            Some(turn) => turn,
            None => {
                self.held_back(Client::new(None, remote), "streams");
                turn.await
            }
        };
        // The worker polls the sockets before it returns here.
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_flood_waits() {
        let (sender, receiver) = futures::channel::mpsc::unbounded();
        let mut messages = in_batches(receiver);
        let mut waits_of_burst = |count| {
            (0..count).for_each(|_| sender.unbounded_send(()).expect("open"));
            std::iter::from_fn(|| messages.next().now_or_never()?).filter(|(waits, ())| *waits).count()
        };
        assert!((0..100).all(|_| waits_of_burst(FIRST_BATCH_MESSAGES) == 0));
        assert_eq!(waits_of_burst(10 * BATCH_MESSAGES), 10);
    }
}
