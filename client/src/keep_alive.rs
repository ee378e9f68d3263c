//! Keeps leases alive in the background.
//!
//! The leases of a client are renewed over one stream, by a [`keeper`]. A [`KeepAlive`] is what the holder of a lease sees of
//! that.

mod keeper;

use crate::{
    Client,
    shared::renewal::{Command, Confirmed},
};
use futures::Stream;
use oxetcd_api::{LeaseId, etcdserverpb::LeaseKeepAliveResponse};
use std::{
    pin::Pin,
    sync::atomic::{AtomicU64, Ordering},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{sync::mpsc, time::Instant};

/// How long the first confirmation may take, when there is no dial timeout.
const FIRST_ANSWER: Duration = Duration::from_secs(5);
/// Confirmations that are kept for a reader that is slow; later ones are dropped, the lease lives on.
const QUEUE: usize = 16;

/// Numbers the holders of this process.
static NEXT_HOLDER: AtomicU64 = AtomicU64::new(0);

/// A lease that is being kept alive. Dropping it stops the renewals; the lease then ends after its TTL.
///
/// It is a [`Stream`] of confirmed renewals, too. Reading them is optional.
#[derive(Debug)]
pub struct KeepAlive {
    id: LeaseId,
    holder: u64,
    answers: mpsc::Receiver<Confirmed>,
    commands: mpsc::UnboundedSender<Command>,
}

impl KeepAlive {
    /// The next confirmed renewal; `None` when the lease has ended, or when its TTL has passed without a confirmation,
    /// whatever the reason. Cancel-safe.
    pub async fn next(&mut self) -> Option<LeaseKeepAliveResponse> {
        self.next_confirmed().await.map(|confirmed| confirmed.answer)
    }

    pub(crate) async fn next_confirmed(&mut self) -> Option<Confirmed> {
        self.answers.recv().await
    }
}

impl Stream for KeepAlive {
    type Item = LeaseKeepAliveResponse;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.answers.poll_recv(context).map(|confirmed| confirmed.map(|confirmed| confirmed.answer))
    }
}

impl Drop for KeepAlive {
    fn drop(&mut self) {
        let _ = self.commands.send(Command::Leave { id: self.id, holder: self.holder });
    }
}

impl Client {
    /// Keeps a lease alive until the returned handle is dropped.
    pub fn keep_alive(&self, id: LeaseId) -> KeepAlive {
        let (sender, answers) = mpsc::channel(QUEUE);
        let first = self.inner.config.dial_timeout.map_or(FIRST_ANSWER, |dial| dial + Duration::from_secs(1));
        let holder = NEXT_HOLDER.fetch_add(1, Ordering::Relaxed);
        let start = || keeper::start(self.clone());
        let commands = match self.stream_kind() {
            Some(kind) => self.inner.renewals.find(kind, start),
            None => start(),
        };
        // If the task has ended, the sender goes with the command, and the handle is over at once.
        let _ = commands.send(Command::Keep { id, holder, sender, deadline: Instant::now() + first });
        KeepAlive { id, holder, answers, commands }
    }
}
