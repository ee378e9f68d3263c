//! The lease of a holder that died is no longer renewed, so it must expire.
//!
//! The test polls the remaining TTL and judges by the responses, because its own clock is unreliable on a
//! busy machine. Within one term the TTL decreases, and the lease expires soon after it reaches zero. Only a
//! new leader may extend it: that leader cannot know of earlier renewals, so it grants the full TTL, plus one
//! election timeout for renewals by a partitioned predecessor.

use super::TTL_S;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest},
};
use oxetcd_client::{Client, Error};
use std::{
    fmt,
    time::{Duration, Instant},
};

/// Polling intervals: the usual one, and that of a lease's last second.
const PAUSE: Duration = Duration::from_millis(200);
const LAST_PAUSE: Duration = Duration::from_millis(20);
/// Timeout after which a request is retried.
const ANSWER: Duration = Duration::from_secs(5);
/// The members' election timeout, which they add when they begin to lead.
const ELECTION_S: i64 = 1;
/// Renewals that were on their way when their client died: of its last stream, and of one that had just been
/// cut.
const LATE_RENEWALS: u64 = 2;
/// Maximum consecutive polls that report a TTL of zero. The leader retries a failed revocation after three
/// seconds.
const MOST_ENDS: usize = 600;

/// The observed expiry of a lease.
pub(super) struct Vigil {
    lease: LeaseId,
    /// For each poll: its time, the remaining TTL in seconds, and the responding member's term.
    told: Vec<(Instant, i64, u64)>,
    died: Instant,
    gone: Instant,
    /// A lower bound on the term after the last poll.
    last_term: u64,
}

impl Vigil {
    /// Polls until the lease is gone or a violation occurs. Returns `None` if the lease was already gone.
    pub(super) async fn keep(client: &Client, lease: LeaseId) -> Option<Vigil> {
        let died = Instant::now();
        let mut vigil = Vigil { lease, told: Vec::new(), died, gone: died, last_term: 0 };
        while let Some((left_s, term_told)) = left(client, lease).await {
            vigil.told.push((Instant::now(), left_s, term_told));
            if vigil.violation().is_some() {
                vigil.last_term = term(client).await;
            }
            if vigil.violation().is_some() {
                break;
            }
            tokio::time::sleep(if left_s > 0 { PAUSE } else { LAST_PAUSE }).await;
        }
        vigil.gone = Instant::now();
        vigil.last_term = term(client).await;
        (!vigil.told.is_empty()).then_some(vigil)
    }

    /// An upper bound on the elections since the first poll.
    fn elections(&self) -> u64 {
        self.last_term.saturating_sub(self.told.first().map_or(0, |(_, _, term)| *term))
    }

    /// The times at which the remaining TTL increased.
    fn gifts(&self) -> impl Iterator<Item = Instant> {
        self.told.windows(2).filter(|pair| pair[1].1 > pair[0].1).map(|pair| pair[1].0)
    }

    /// How long the lease outlived its client.
    pub(super) fn stayed(&self) -> Duration {
        self.gone - self.died
    }

    /// How long the lease lasted after its last extension.
    pub(super) fn stayed_after_gift(&self) -> Duration {
        self.gone - self.gifts().last().unwrap_or(self.died)
    }

    /// Describes the rule that the polled TTLs break, if any.
    pub(super) fn violation(&self) -> Option<String> {
        let longest = self.told.iter().map(|(_, left_s, _)| *left_s).max().unwrap_or(0);
        let ends = self.told.split(|(_, left_s, _)| *left_s > 0).map(<[_]>::len).max().unwrap_or(0);
        // A stale leader may respond between two responses of the new leader.
        let most_gifts = 2 * self.elections() + LATE_RENEWALS;
        let what = if longest > TTL_S + ELECTION_S {
            "was given more than a TTL and an election timeout"
        } else if ends > MOST_ENDS {
            "was over and not ended"
        } else if self.gifts().count() as u64 > most_gifts {
            "was given time more often than leaders changed"
        } else {
            return None;
        };
        Some(format!("a dead client's lease {what}: {self}"))
    }
}

impl fmt::Display for Vigil {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x} stayed {:.2?}, {} elections;", self.lease, self.stayed(), self.elections())?;
        let mut before = None;
        for (at, left_s, term) in &self.told {
            if before.replace((left_s, term)) != Some((left_s, term)) {
                write!(f, " {:.1?}: {left_s} s left (term {term})", at.duration_since(self.died))?;
            }
        }
        Ok(())
    }
}

/// A lease's remaining TTL and the responding member's term; `None` if the lease is gone.
async fn left(client: &Client, id: LeaseId) -> Option<(i64, u64)> {
    let request = LeaseTimeToLiveRequest { id, keys: false };
    let answer = insist(|| client.lease_time_to_live(request)).await;
    (answer.ttl >= 0).then(|| (answer.ttl, answer.header.map_or(0, |header| header.raft_term)))
}

/// The term reported by a linearizable read. No earlier leader has a higher term.
async fn term(client: &Client) -> u64 {
    let request = || RangeRequest { key: "a".into(), count_only: true, ..Default::default() };
    insist(|| client.range(request())).await.header.map_or(0, |header| header.raft_term)
}

/// Retries an idempotent request until it succeeds. The deadline is enforced elsewhere.
pub(super) async fn insist<T, F: Future<Output = Result<T, Error>>>(ask: impl Fn() -> F) -> T {
    loop {
        if let Ok(Ok(answer)) = tokio::time::timeout(ANSWER, ask()).await {
            return answer;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
