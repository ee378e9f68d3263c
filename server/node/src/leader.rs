//! The leader as this member knows it: used to wait for a leader, and to tell a client why its request
//! failed.
//!
//! The raft loop writes it on every leader change that raft reports; other tasks read it, or wait for the
//! next change.

use oxetcd_machine::MemberId;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Streams that require a leader are ended after this many election timeouts without one. New requests are
/// rejected after one, but streams are costly to re-establish, so they survive a slow election.
const MAX_LEADERLESS_ELECTIONS: u32 = 3;

/// This member's latest view of the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeaderView {
    /// The leader, if there is one.
    pub leader: Option<MemberId>,
    /// The term of this view.
    pub(crate) term: u64,
    /// When the leader last changed.
    pub elected: Option<Instant>,
    /// When this member last lost a leader.
    lost: Option<Instant>,
}

/// Why a request did not complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lost {
    /// It timed out.
    TimedOut,
    /// The leader failed while it was pending.
    LeaderFailed,
    /// The leader or a quorum was unreachable.
    Disconnected,
}

/// Tracks the current leader and notifies subscribers of changes.
#[derive(Debug)]
pub(crate) struct Leadership {
    seen: watch::Sender<LeaderView>,
    /// Whether there has been no leader for so long that streams end.
    given_up: watch::Sender<bool>,
    /// The election timeout.
    pub(crate) election: Duration,
}

impl Leadership {
    /// Starts without a leader. `election` is the election timeout.
    pub(crate) fn new(election: Duration) -> Self {
        Leadership { seen: watch::Sender::default(), given_up: watch::Sender::default(), election }
    }

    /// Records the new leader, or the loss of one.
    pub(crate) fn changed(&self, leader: Option<MemberId>, term: u64) {
        self.seen.send_if_modified(|seen| {
            if leader.is_some() && leader != seen.leader {
                seen.elected = Some(Instant::now());
            }
            if leader.is_none() && seen.leader.is_some() {
                seen.lost = Some(Instant::now());
            }
            let changed = (seen.leader, seen.term) != (leader, term);
            (seen.leader, seen.term) = (leader, term);
            changed
        });
    }

    /// The current view.
    pub(crate) fn seen(&self) -> LeaderView {
        *self.seen.borrow()
    }

    /// Whether there is no leader, and was none within the last election timeout. A follower forgets a dead
    /// leader at the moment when that leader's clients arrive, and they give up their watches if they are
    /// told that there is none.
    pub(crate) fn is_leaderless(&self) -> bool {
        let LeaderView { leader, lost, .. } = self.seen();
        leader.is_none() && lost.is_none_or(|lost| lost.elapsed() >= self.election)
    }

    /// Subscribes to changes of the view.
    pub(crate) fn subscribe(&self) -> watch::Receiver<LeaderView> {
        self.seen.subscribe()
    }

    /// Resolves with the leader as soon as there is one.
    pub(crate) async fn leader(&self) -> MemberId {
        let mut seen = self.seen.subscribe();
        let found = seen.wait_for(|seen| seen.leader.is_some()).await.ok().and_then(|seen| seen.leader);
        match found {
            Some(leader) => leader,
            // Unreachable: `self` owns the sender.
            None => std::future::pending().await,
        }
    }

    /// Runs `call`, which waits for `leader`, and abandons it as soon as another member is known to lead.
    /// While there is no leader it goes on, because nobody else could answer.
    pub(crate) async fn unless_replaced<T>(
        &self,
        leader: MemberId,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        let replaced = async {
            // It cannot fail: `self` owns the sender.
            let _ = self.seen.subscribe().wait_for(|seen| seen.leader.is_some_and(|new| new != leader)).await;
        };
        tokio::select! {
            biased;
            answer = call => Some(answer),
            () = replaced => None,
        }
    }

    /// Resolves when there has been no leader for too long.
    pub(crate) fn given_up(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut given_up = self.given_up.subscribe();
        async move {
            if given_up.wait_for(|given_up| *given_up).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Drives [`Leadership::given_up`]. Never returns.
    pub(crate) async fn watch(&self) {
        let mut seen = self.seen.subscribe();
        loop {
            let led = tokio::time::timeout(
                self.election * MAX_LEADERLESS_ELECTIONS,
                seen.wait_for(|seen| seen.leader.is_some()),
            );
            if !matches!(led.await, Ok(Ok(_))) {
                self.given_up.send_replace(true);
                self.leader().await;
            }
            self.given_up.send_replace(false);
            if seen.wait_for(|seen| seen.leader.is_none()).await.is_err() {
                return;
            }
        }
    }

    /// Classifies the timeout of a request that started at `began`. `connected` reports whether this member
    /// has since been connected to the leader or, if it is the leader, to a quorum.
    pub(crate) fn why_lost(&self, began: Instant, connected: impl FnOnce(MemberId) -> bool) -> Lost {
        let LeaderView { leader, elected, .. } = self.seen();
        // It takes about two timeouts from the loss of a leader to the next one.
        let lost_at = elected.and_then(|elected| Some((elected, elected.checked_sub(2 * self.election)?)));
        if lost_at.is_some_and(|(elected, lost)| lost < began && began < elected) {
            Lost::LeaderFailed
        } else if leader.is_some_and(|leader| !connected(leader)) {
            Lost::Disconnected
        } else {
            Lost::TimedOut
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION: Duration = Duration::from_secs(1);

    #[test]
    fn lost_request_reports_its_cause() {
        let before = Instant::now();
        let leadership = Leadership::new(ELECTION);
        let lost = |began, connected| leadership.why_lost(began, |_| connected);
        assert_eq!(lost(before, false), Lost::TimedOut, "without a leader nobody is to be connected to");
        leadership.changed(Some(MemberId::new(7)), 2);
        let after = Instant::now();
        assert_eq!(lost(before, true), Lost::LeaderFailed);
        assert_eq!(lost(before - 3 * ELECTION, true), Lost::TimedOut, "it was late before the election");
        assert_eq!(lost(after, true), Lost::TimedOut);
        assert_eq!(lost(after, false), Lost::Disconnected);
        leadership.changed(None, 2);
        assert_eq!(lost(after, false), Lost::TimedOut);
    }

    #[test]
    fn same_leader_in_new_term_updates_only_the_term() {
        let leadership = Leadership::new(ELECTION);
        leadership.changed(Some(MemberId::new(7)), 2);
        let first = leadership.seen();
        leadership.changed(Some(MemberId::new(7)), 3);
        assert_eq!(leadership.seen(), LeaderView { term: 3, ..first });
    }

    #[tokio::test(start_paused = true)]
    async fn streams_end_after_three_leaderless_election_timeouts() {
        let leadership = std::sync::Arc::new(Leadership::new(ELECTION));
        let watched = leadership.clone();
        tokio::spawn(async move { watched.watch().await });
        leadership.changed(Some(MemberId::new(7)), 1);
        let waits = |time| tokio::time::timeout(time, leadership.given_up());
        assert!(waits(10 * ELECTION).await.is_err(), "there is a leader");
        leadership.changed(None, 1);
        assert!(waits(ELECTION * 29 / 10).await.is_err(), "an election may take a while");
        leadership.changed(Some(MemberId::new(8)), 2);
        assert!(waits(10 * ELECTION).await.is_err(), "there is another one");
        leadership.changed(None, 2);
        assert!(waits(ELECTION * 31 / 10).await.is_ok());
        assert!(waits(ELECTION).await.is_ok(), "and it stays so");
        leadership.changed(Some(MemberId::new(9)), 3);
        // On the paused clock: until the task above has seen it.
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(waits(ELECTION).await.is_err());
        assert_eq!(leadership.leader().await, MemberId::new(9));
    }
}
