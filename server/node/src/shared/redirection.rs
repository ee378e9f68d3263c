//! Sends the clients of a member that cannot serve them to their next endpoint: see `docs/design/sick-members.md`.
//!
//! A call is *redirected* by failing it with [`Error::Withdrawn`], which its client repeats. So it must have had no effect, and
//! must never have one later.

use crate::Error;
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::sync::Notify;

/// Whether this member redirects its clients, and the waits that follow from that.
pub(crate) struct Redirection {
    is_on: AtomicBool,
    changed: Notify,
    /// How long a call waits for a recovery first. clientv3 repeats a call 100 times with hardly a pause, so a client with one
    /// endpoint would otherwise give up within three seconds.
    hold: Duration,
}

impl Redirection {
    pub(crate) fn new(election: Duration) -> Self {
        Redirection { is_on: AtomicBool::new(false), changed: Notify::new(), hold: election / 4 }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::SeqCst)
    }

    pub(crate) fn set(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    /// Lets a new call in, unless it is to be redirected. Calls that are turned away here queue nothing behind a hung disk.
    pub(crate) async fn admit(&self, client_retries: bool) -> Result<(), Error> {
        let is_refused = client_retries && self.is_on() && self.outlasts_hold().await;
        if is_refused { Err(Error::Withdrawn) } else { Ok(()) }
    }

    /// Runs `wait`, and drops it if its call is to be redirected.
    pub(crate) async fn interrupt<F: Future + Unpin>(
        &self,
        client_retries: bool,
        wait: F,
    ) -> Result<F::Output, Error> {
        tokio::select! {
            biased;
            done = wait => Ok(done),
            () = self.due(), if client_retries => Err(Error::Withdrawn),
        }
    }

    /// Resolves when the redirection has been on for a whole hold.
    async fn due(&self) {
        loop {
            self.becomes(true).await;
            if self.outlasts_hold().await {
                return;
            }
        }
    }

    async fn outlasts_hold(&self) -> bool {
        // Boxed, or the timer would enlarge the future of every request.
        Box::pin(tokio::time::timeout(self.hold, self.becomes(false))).await.is_err()
    }

    async fn becomes(&self, is_on: bool) {
        loop {
            // Created before the check, so that no change is missed.
            let changed = self.changed.notified();
            if self.is_on() == is_on {
                return;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    /// Whether a new call and a waiting one are served, if the member recovers after `outage_ms`.
    async fn are_served(client_retries: bool, outage_ms: u64) -> [bool; 2] {
        let redirection = Redirection::new(Duration::from_secs(1));
        redirection.set(true);
        let recovery = async {
            sleep(Duration::from_millis(outage_ms)).await;
            redirection.set(false);
        };
        let waiting = redirection.interrupt(client_retries, Box::pin(sleep(Duration::from_secs(9))));
        let (new, waiting, ()) = tokio::join!(redirection.admit(client_retries), waiting, recovery);
        [new.is_ok(), waiting.is_ok()]
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_held_for_a_quarter_of_an_election_timeout() {
        assert_eq!(are_served(true, 249).await, [true; 2]);
        assert_eq!(are_served(true, 251).await, [false; 2]);
        assert_eq!(are_served(false, 5000).await, [true; 2]);
    }
}
