//! The *registrations*: the sessions that are registered in this member's database. It answers two questions.
//!
//! **Whose messages count?** Only those of a registered session that has also found this member's session in
//! its own database. That keeps out members that run on a copy of the database; see [`SessionIds`].
//!
//! **Is the leader on the wrong side of a partition?** No quorum forces such a leader out, since it needs
//! only the database. A member is *served* if it acknowledges the leader's messages, and *stranded* if it
//! does not although it keeps writing to the database. A leader *yields*, that is resigns and lets the others
//! claim first, if more members are stranded than served, counting itself as served.
//!
//! The stranded members may not reach each other either, so a leader waits twice as long before each further
//! yield. The wait has no upper limit. Each new term renews all leases, so a lease can expire only once a
//! term lasts longer than its TTL.

use super::{Replica, optional_id};
use crate::{Message, Registration, SessionIds};
use std::{collections::BTreeMap, time::Duration};

/// Registrations are renewed and read at least twice in this time.
const RENEWAL_PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Registrations {
    /// This member's session; `None` for a replica from [`Replica::new`].
    pub(super) own_session: Option<u64>,
    /// The registrations, by session.
    registered: BTreeMap<u64, Registered>,
    /// When the registrations were last read.
    read_at: Duration,
    /// When this member last became the leader.
    pub(super) term_began_at: Duration,
    /// The session of each member id, as learned from that member's messages.
    sessions: BTreeMap<u64, u64>,
    /// How many times in a row this member has yielded.
    pub(super) yields: u32,
}

/// The signs of life of one session.
#[derive(Clone, Copy)]
struct Registered {
    /// The last [`Registration::beat`] that was read.
    beat: u64,
    /// The member has written to the database after this time. Zero until its beat is seen to change.
    alive_at: Duration,
    /// When the member last acknowledged this leader's term, or could not yet be expected to.
    served_at: Duration,
}

impl Registered {
    /// Whether the member still wrote to the database `patience` after its last acknowledgement. A crashed
    /// member does not.
    fn is_stranded(&self, patience: Duration) -> bool {
        self.alive_at >= self.served_at + patience
    }
}

/// A leader's count of the peers that write to the database. A peer that has just gone silent is neither
/// served nor stranded.
#[derive(Clone, Copy, Default)]
pub(super) struct Reach {
    alive: usize,
    served: usize,
    stranded: usize,
}

impl Reach {
    /// Whether the stranded peers outnumber the served peers and the leader together.
    pub(super) fn is_outnumbered(self) -> bool {
        self.stranded > self.served + 1
    }

    /// Whether the leader has live peers, and serves all of them.
    fn is_complete(self) -> bool {
        self.alive > 0 && self.served == self.alive
    }
}

impl Registrations {
    /// Notes that this member has become the leader. Every member gets the full time to acknowledge the new
    /// term.
    pub(super) fn begin_term(&mut self, now: Duration) {
        self.term_began_at = now;
        for member in self.registered.values_mut() {
            member.served_at = now;
        }
    }

    /// The record of a session whose registration was read at `now`.
    fn updated(&self, registration: &Registration, now: Duration) -> Registered {
        let Registration { session, beat, is_following } = *registration;
        match self.registered.get(&session) {
            Some(known) if is_following && known.beat == beat => *known,
            // The member wrote at some time after the previous read.
            Some(known) if is_following => Registered { beat, alive_at: self.read_at, ..*known },
            // A member that is new, or still loads its state, owes no acknowledgement yet.
            _ => Registered { beat, alive_at: Duration::ZERO, served_at: now },
        }
    }

    /// Whether the sender has yet to find this member's session in its database. Releases that send no session ids
    /// are exempt.
    fn is_unknown_to_sender(&self, sessions: SessionIds) -> bool {
        let sender_has_session = optional_id(sessions.from).is_some();
        sender_has_session && optional_id(sessions.to) != self.own_session
    }
}

impl<R> Replica<R> {
    /// Replaces the registrations. The host calls this whenever it has read them in a transaction that has
    /// committed.
    pub fn set_registrations(&mut self, now: Duration, rows: &[Registration]) {
        let known = &mut self.registrations;
        known.registered = rows.iter().map(|row| (row.session, known.updated(row, now))).collect();
        known.sessions.retain(|_, session| known.registered.contains_key(session));
        known.read_at = now;
    }

    /// The session ids that must accompany a message to member `to`.
    pub fn sessions(&self, to: u64) -> SessionIds {
        let to = self.registrations.sessions.get(&to).copied().unwrap_or(0);
        SessionIds { from: self.registrations.own_session.unwrap_or(0), to, is_detached: self.is_detached() }
    }

    /// [`Replica::step`], if the sender and this member use the same database. Returns whether the sender is
    /// registered.
    pub fn step_in_session(
        &mut self,
        now: Duration,
        from: u64,
        sessions: SessionIds,
        message: Message,
    ) -> bool {
        if !sessions.is_from(self.registrations.registered.keys().copied()) {
            return false;
        }
        match optional_id(sessions.from) {
            Some(session) => self.registrations.sessions.insert(from, session),
            None => self.registrations.sessions.remove(&from),
        };
        if self.registrations.is_unknown_to_sender(sessions) {
            // The message does not count yet. The two members only exchange introductions, from which the
            // sender learns this member's session.
            match message {
                Message::Ack { index, .. } => self.step(now, from, introduction(index)),
                _ => self.introduce(from),
            }
            return true;
        }
        if matches!(message, Message::Ack { term, .. } if term == self.term)
            && let Some(member) = self.registrations.registered.get_mut(&sessions.from)
        {
            member.served_at = now;
        }
        self.step(now, from, message);
        self.note_attachment(from, sessions.is_detached);
        true
    }

    /// Sends an [`introduction`] to member `to`.
    pub(super) fn introduce(&mut self, to: u64) {
        self.send(to, introduction(self.delivery.index));
    }

    /// The sessions of the stranded members, if this member leads.
    pub fn stranded(&self) -> Vec<u64> {
        if !self.is_serving_leader() {
            return Vec::new();
        }
        let stranded = self.live_peers().filter(|(_, peer)| peer.is_stranded(self.base_patience()));
        stranded.map(|(session, _)| *session).collect()
    }

    /// Counts the peers that this leader serves, and those that have been stranded for long enough to yield
    /// to them.
    pub(super) fn reach(&self) -> Reach {
        let mut reach = Reach::default();
        for (_, peer) in self.live_peers() {
            reach.alive += 1;
            if peer.is_stranded(self.patience_before_yield()) {
                reach.stranded += 1;
            } else if self.now < peer.served_at + self.election_timeout {
                reach.served += 1;
            }
        }
        reach
    }

    /// Increments `yields` if this leader is outnumbered by stranded peers. Resets the count once the
    /// partition is over.
    pub(super) fn update_yields(&mut self, reach: Reach) {
        // During a term's first election timeout, peers count as served without having acknowledged anything.
        let is_reach_proven = self.now >= self.registrations.term_began_at + self.election_timeout;
        if reach.is_outnumbered() {
            self.registrations.yields += 1;
        } else if reach.is_complete() && is_reach_proven {
            self.registrations.yields = 0;
        }
    }

    /// How much longer than the others a member that has yielded waits before it claims a term.
    pub(super) fn yield_handicap(&self) -> Duration {
        if self.registrations.yields == 0 { Duration::ZERO } else { self.base_patience() }
    }

    /// How long a live peer may fail to acknowledge before it counts as stranded.
    fn base_patience(&self) -> Duration {
        self.renewal_timeout() * 2
    }

    /// The base patience, doubled for each earlier yield.
    fn patience_before_yield(&self) -> Duration {
        self.renewal_timeout() * 2_u32.saturating_pow(self.registrations.yields + 1)
    }

    /// The time within which a working member renews its registration.
    pub(super) fn renewal_timeout(&self) -> Duration {
        self.write_timeout().max(RENEWAL_PERIOD)
    }

    /// The other members that have recently written to the database, with their sessions.
    fn live_peers(&self) -> impl Iterator<Item = (&u64, &Registered)> {
        self.registrations.registered.iter().filter(|(session, member)| {
            let is_peer = optional_id(**session) != self.registrations.own_session;
            is_peer && self.has_written_recently(member)
        })
    }

    fn has_written_recently(&self, member: &Registered) -> bool {
        let has_written = !member.alive_at.is_zero();
        has_written && self.now < member.alive_at + self.base_patience() + RENEWAL_PERIOD
    }
}

/// An acknowledgement of no term, from a member that has delivered `index`. It makes a leader send heartbeats
/// to that member.
fn introduction(index: u64) -> Message {
    Message::Ack { term: 0, offset: 0, index }
}
