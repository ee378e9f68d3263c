//! Sends the clients of a member that cannot serve them to their next endpoint: see
//! `docs/design/degraded-members.md`.
//!
//! A call is *redirected* by failing it with [`Error::Withdrawn`], which its client repeats. So the call must
//! have had no effect, and must never have one later. Before it is redirected, a call waits briefly for this
//! member to recover; that wait is its *hold*.

use crate::Error;
use oxetcd_transport::server::Remote;
use std::{
    collections::HashMap,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// A call is held for this fraction of its remaining time. etcd's Go client makes only 100 attempts, which
/// then outlast a deadline of almost two minutes.
const HOLDS_PER_DEADLINE: u32 = 20;

/// How many times in a row a connection is redirected when it creates a watcher that needs no stored history.
/// A client that has a healthy endpoint seldom picks this member that often.
const WATCH_REFUSALS: u32 = 4;

/// What a caller does about [`Error::Withdrawn`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retries {
    /// The caller would report the error, so its call is never redirected.
    Never,
    /// The caller repeats the call, and is redirected after the shortest hold. Either its attempts are
    /// unlimited, or a lease may depend on the call.
    Promptly,
    /// The caller repeats the call a limited number of times with hardly a pause, as clientv3 does 100 times.
    /// `remaining_ms` is the time until its deadline.
    Limited { remaining_ms: u32 },
}

/// Whether this member redirects its clients, and the waits that follow from that.
pub(crate) struct Redirection {
    is_on: AtomicBool,
    changed: Notify,
    election: Duration,
    /// By connection: when it last asked for a watcher without stored history, and how often in a row.
    watch_attempts: parking_lot::Mutex<HashMap<Remote, (Instant, u32)>>,
}

impl Redirection {
    pub(crate) fn new(election: Duration) -> Self {
        Redirection {
            is_on: AtomicBool::new(false),
            changed: Notify::new(),
            election,
            watch_attempts: parking_lot::Mutex::default(),
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::SeqCst)
    }

    pub(crate) fn set(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    pub(crate) fn election_timeout(&self) -> Duration {
        self.election
    }

    /// The least time that a call waits for a recovery before it is redirected.
    pub(crate) fn shortest_hold(&self) -> Duration {
        self.election / 4
    }

    /// How long a call waits for a recovery first. Without this wait, an outage of all members would use up
    /// the client's attempts at once.
    fn hold(&self, retries: Retries) -> Duration {
        let Retries::Limited { remaining_ms } = retries else { return self.shortest_hold() };
        let share = Duration::from_millis(remaining_ms.into()) / HOLDS_PER_DEADLINE;
        share.clamp(self.shortest_hold(), 2 * self.election)
    }

    /// Counts a request for a watcher without stored history. Returns whether `client` keeps coming back with
    /// such requests, and so seems to have nowhere else to go. This member cannot tell by itself whether the
    /// others have a quorum.
    pub(crate) fn insists_on_watch(&self, client: Remote) -> bool {
        // Long enough for an attempt at each member of a large cluster.
        let is_recent = |(at, _): &(Instant, u32)| at.elapsed() <= 2 * self.election;
        let mut attempts = self.watch_attempts.lock();
        if attempts.len() == attempts.capacity() {
            attempts.retain(|_, attempt| is_recent(attempt));
        }
        let earlier =
            attempts.get(&client).filter(|attempt| is_recent(attempt)).map_or(0, |(_, count)| *count);
        attempts.insert(client, (Instant::now(), earlier.saturating_add(1)));
        earlier >= WATCH_REFUSALS
    }

    /// Lets a new call in, unless it is to be redirected. Calls that are turned away here queue nothing
    /// behind a hung disk.
    pub(crate) async fn admit(&self, retries: Retries) -> Result<(), Error> {
        let is_refused = retries != Retries::Never && self.is_on() && self.outlasts_hold(retries).await;
        if is_refused { Err(Error::Withdrawn) } else { Ok(()) }
    }

    /// Runs `wait`, and drops it if its call is to be redirected.
    pub(crate) async fn interrupt<F: Future + Unpin>(
        &self,
        retries: Retries,
        wait: F,
    ) -> Result<F::Output, Error> {
        tokio::select! {
            biased;
            done = wait => Ok(done),
            () = self.due(retries), if retries != Retries::Never => Err(Error::Withdrawn),
        }
    }

    /// Resolves when the redirection has been on for a whole hold.
    pub(crate) async fn due(&self, retries: Retries) {
        loop {
            self.becomes(true).await;
            if self.outlasts_hold(retries).await {
                return;
            }
        }
    }

    async fn outlasts_hold(&self, retries: Retries) -> bool {
        // Boxed, or the timer would enlarge the future of every request.
        Box::pin(tokio::time::timeout(self.hold(retries), self.becomes(false))).await.is_err()
    }

    pub(crate) async fn becomes(&self, is_on: bool) {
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
    async fn are_served(retries: Retries, outage_ms: u64) -> [bool; 2] {
        let redirection = Redirection::new(Duration::from_secs(1));
        redirection.set(true);
        let recovery = async {
            sleep(Duration::from_millis(outage_ms)).await;
            redirection.set(false);
        };
        let waiting = redirection.interrupt(retries, Box::pin(sleep(Duration::from_secs(9))));
        let (new, waiting, ()) = tokio::join!(redirection.admit(retries), waiting, recovery);
        [new.is_ok(), waiting.is_ok()]
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_held_for_a_share_of_its_deadline_within_limits() {
        let limited = |remaining_ms| Retries::Limited { remaining_ms };
        let holds = [
            (Retries::Promptly, 250),
            (limited(1000), 250),
            (limited(10_000), 500),
            (limited(u32::MAX), 2000),
        ];
        for (retries, hold_ms) in holds {
            assert_eq!(are_served(retries, hold_ms - 1).await, [true; 2], "{retries:?}");
            assert_eq!(are_served(retries, hold_ms + 1).await, [false; 2], "{retries:?}");
        }
        assert_eq!(are_served(Retries::Never, 5000).await, [true; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_insists_with_its_fifth_watch_in_a_row() {
        let redirection = Redirection::new(Duration::from_secs(1));
        let [client, other] = [1, 2].map(|port| Remote::Tcp(([127, 0, 0, 1], port).into()));
        for _ in 0..2 {
            for attempt in 1..=6 {
                sleep(Duration::from_secs(2)).await;
                assert_eq!(redirection.insists_on_watch(client), attempt >= 5);
            }
            assert!(!redirection.insists_on_watch(other));
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// The limits that the manual states.
    #[test]
    fn a_hundred_attempts_outlast_a_deadline_of_two_minutes() {
        let redirection = Redirection::new(Duration::from_secs(1));
        let left_after_attempts_ms = |deadline_ms: u32| {
            (0..100).fold(deadline_ms, |remaining_ms, _| {
                remaining_ms.saturating_sub(redirection.hold(Retries::Limited { remaining_ms }).as_millis() as u32)
            })
        };
        assert_eq!(left_after_attempts_ms(115_000), 0);
        assert_eq!(left_after_attempts_ms(600_000), 400_000);
    }
}
