//! Keeps leases alive in the background.
//!
//! A [`keeper`] task renews all leases of a client over one stream. A [`KeepAlive`] is a holder's handle to
//! it.

mod keeper;

use crate::{
    Client,
    shared::{Command, Confirmed, Holder},
};
use futures::Stream;
use oxetcd_api::{LeaseId, etcdserverpb::LeaseKeepAliveResponse};
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::{sync::mpsc, time::Instant};

/// The timeout of the first renewal, if there is no dial timeout.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Queue capacity for a slow reader. Further confirmations are dropped, but renewals continue.
const QUEUE: usize = 16;

/// The next holder id.
static NEXT_HOLDER: AtomicU64 = AtomicU64::new(0);

/// A lease that is being kept alive. Dropping it stops the renewals; the lease then ends after its TTL.
///
/// It is a [`Stream`] of confirmed renewals, too. Reading them is optional.
#[derive(Debug)]
pub struct KeepAlive {
    id: LeaseId,
    holder: u64,
    responses: mpsc::Receiver<Confirmed>,
    commands: mpsc::UnboundedSender<Command>,
    is_lease_gone: Arc<AtomicBool>,
}

impl KeepAlive {
    /// The next confirmed renewal; `None` when the lease has ended, or when its TTL has passed without a
    /// confirmation, whatever the reason. [`is_lease_gone`](KeepAlive::is_lease_gone) tells which.
    /// Cancel-safe.
    pub async fn next(&mut self) -> Option<LeaseKeepAliveResponse> {
        self.next_confirmed().await.map(|confirmed| confirmed.response)
    }

    /// Whether a member has reported that the lease has expired or was revoked. If renewals end without that,
    /// none was confirmed in time, and the lease may still exist.
    pub fn is_lease_gone(&self) -> bool {
        self.is_lease_gone.load(Ordering::Acquire)
    }

    pub(crate) async fn next_confirmed(&mut self) -> Option<Confirmed> {
        self.responses.recv().await
    }
}

impl Stream for KeepAlive {
    type Item = LeaseKeepAliveResponse;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.responses.poll_recv(context).map(|confirmed| confirmed.map(|confirmed| confirmed.response))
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
        let (sender, responses) = mpsc::channel(QUEUE);
        let first = self
            .inner
            .config
            .dial_timeout
            .map_or(FIRST_RESPONSE_TIMEOUT, |dial| dial + Duration::from_secs(1));
        let holder = NEXT_HOLDER.fetch_add(1, Ordering::Relaxed);
        let start = || keeper::start(self.clone());
        let commands = match self.stream_kind() {
            Some(kind) => self.inner.renewals.find(kind, start),
            None => start(),
        };
        let is_lease_gone = Arc::new(AtomicBool::new(false));
        let theirs = Holder { id: holder, sender, is_lease_gone: is_lease_gone.clone() };
        // If the task has exited, the command and its sender are dropped, which ends the handle.
        let _ = commands.send(Command::Keep { id, holder: theirs, deadline: Instant::now() + first });
        KeepAlive { id, holder, responses, commands, is_lease_gone }
    }
}
