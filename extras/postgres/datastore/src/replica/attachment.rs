//! Moves leadership away from a member that reaches the log, but not the records.
//!
//! The log and the key-value records have separate connections, so a rotated password or a connection limit
//! can break only one of them. Each member regularly renews its *registration*, a row that is stored with the
//! records. A member that cannot renew it is *detached*. A detached leader still appends, but neither applies
//! nor flushes, and so soon stops the writes of all members.
//!
//! A detached leader cannot read the other registrations either, so every message says whether its sender is
//! detached:
//!
//! | The peers | The detached leader |
//! |---|---|
//! | One is attached. | Transfers the leadership to that peer. |
//! | None is known to be attached, but one is silent. | Resigns, because the silent peer may be attached. |
//! | All are detached. | Stays. The fault is the database's, and an election would only interrupt what still works. |

use super::{Replica, Successor};
use std::{collections::BTreeMap, time::Duration};

/// A detached leader gives way after this many renewal timeouts. A member counts as detached after one
/// timeout, so if the outage affects all members, each has reported it by then.
const GIVE_WAY_TIMEOUTS: u32 = 3;

#[derive(Default)]
pub(super) struct Attachment {
    /// How long this member has failed to renew its registration.
    outage: Duration,
    /// The last report of each peer, by member id.
    peers: BTreeMap<u64, Report>,
}

/// A peer's attachment, as stated in one of its messages.
struct Report {
    is_detached: bool,
    /// An election timeout after the message arrived. From then on the peer counts as silent.
    expires_at: Duration,
}

impl Attachment {
    /// The lowest id among the peers that have recently reported being attached.
    fn attached_peer(&self, now: Duration) -> Option<u64> {
        let (id, _) = self.peers.iter().find(|(_, report)| now < report.expires_at && !report.is_detached)?;
        Some(*id)
    }

    fn is_silent(&self, peer: u64, now: Duration) -> bool {
        self.peers.get(&peer).is_none_or(|report| now >= report.expires_at)
    }
}

impl<R> Replica<R> {
    /// Reports how long this member has been failing to renew its registration. Time in which it has not
    /// tried, as during a flush that waits for a shard, does not count.
    pub fn set_outage(&mut self, outage: Duration) {
        self.attachment.outage = outage;
    }

    /// How long the current renewal has taken so far, unless this member already counts as detached.
    pub(super) fn pending_renewal(&self) -> Duration {
        if self.is_detached() { Duration::ZERO } else { self.attachment.outage }
    }

    pub(super) fn is_detached(&self) -> bool {
        self.attachment.outage >= self.renewal_timeout()
    }

    /// Records a peer's report. Expired reports are dropped whenever a new peer appears, which bounds the
    /// map.
    pub(super) fn note_attachment(&mut self, peer: u64, is_detached: bool) {
        let report = Report { is_detached, expires_at: self.now + self.election_timeout };
        let is_new_peer = self.attachment.peers.insert(peer, report).is_none();
        if is_new_peer {
            self.attachment.peers.retain(|_, report| self.now < report.expires_at);
        }
    }

    /// How much longer than the others a detached member waits before it claims a term.
    pub(super) fn detachment_handicap(&self) -> Duration {
        if self.is_detached() { 2 * self.renewal_timeout() } else { Duration::ZERO }
    }

    /// The successor that this leader should resign for because it is detached; `None` if it should stay.
    pub(super) fn successor_if_detached(&self) -> Option<Successor> {
        let is_long_outage = self.attachment.outage >= GIVE_WAY_TIMEOUTS * self.renewal_timeout();
        if !is_long_outage || !self.has_led_for_half_of_outage() {
            return None;
        }
        if let Some(peer) = self.attachment.attached_peer(self.now) {
            // If the peer is a learner, it does not claim. Another member then claims a little later.
            return Some(Successor::from_id(peer));
        }
        let is_silent_peer =
            |id: &u64| *id != self.config.member.id && self.attachment.is_silent(*id, self.now);
        self.members.iter().any(is_silent_peer).then_some(Successor::Any)
    }

    /// Whether this term covers at least half of the outage so far.
    ///
    /// If the peers are learners or dead, a leader that resigns is elected again. Waiting for this condition
    /// doubles the time between such futile resignations.
    fn has_led_for_half_of_outage(&self) -> bool {
        2 * (self.now - self.registrations.term_began_at) >= self.attachment.outage
    }
}
