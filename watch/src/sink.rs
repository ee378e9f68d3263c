//! The destination of replies: one sink per stream.

use crate::{WatchReply, budget::Budget};

/// The assumed size of a reply, to convert a share of the budget into a number of replies.
const REPLY_BYTES: usize = 256;

/// Why a sink rejected a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SinkError {
    /// The sink is full; [`Stream::drained`](crate::Stream::drained) signals free capacity.
    #[error("the stream's reply queue is full")]
    Full,
    /// The stream has ended and accepts no more replies.
    #[error("the stream has ended")]
    Closed,
}

/// The sending end of one stream's bounded, first-in first-out queue of replies.
///
/// All methods are called with the hub's lock held: they must not wait for the reader, nor call the hub. The
/// reader calls [`Stream::drained`](crate::Stream::drained) after it has taken replies out.
pub trait Sink: Send + Sync {
    /// Queues events or a progress reply, if there is capacity.
    ///
    /// # Errors
    /// [`SinkError::Full`] only while [`Sink::room`] is 0; [`SinkError::Closed`] permanently.
    fn try_send(&self, reply: WatchReply) -> Result<(), SinkError>;

    /// Queues a reply to a request (created, canceled), even beyond the limit. There is at most one per
    /// request and one per watcher, so a server that stops reading requests while the queue is full bounds
    /// these too.
    fn send_control(&self, reply: WatchReply);

    /// About how many more replies [`Sink::try_send`] would take now; 0 only if it takes none, as a closed
    /// sink does.
    fn room(&self) -> usize;

    /// The size of the replies that it has accepted and not yet sent, for
    /// [`Hub::set_memory_limit`](crate::Hub::set_memory_limit). The reader must call
    /// [`Stream::drained`](crate::Stream::drained) after it has dropped to 0.
    fn backlog_bytes(&self) -> usize {
        0
    }

    /// Reports how many watchers now share this sink, so that it can hold one reply for each.
    fn resize(&self, _watchers: usize) {}
}

impl dyn Sink {
    /// Whether this sink's unsent replies have used up its share of the budget.
    pub(crate) fn exceeds(&self, budget: &Budget) -> bool {
        budget.share_bytes().is_some_and(|share| self.backlog_bytes() >= share)
    }

    /// As [`Sink::room`], within its share of the budget.
    pub(crate) fn room_within(&self, budget: &Budget) -> usize {
        let Some(share) = budget.share_bytes() else { return self.room() };
        self.room().min(share.saturating_sub(self.backlog_bytes()).div_ceil(REPLY_BYTES))
    }
}
