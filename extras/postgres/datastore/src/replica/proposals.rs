//! Proposals that wait for an append or for a leader.
//!
//! A proposal is in one place at a time: a queue, a message or a batch. It is never copied, so it is
//! committed at most once.
//!
//! A *fenced* proposal is a leader's own decision, such as the expiry of a lease. It is valid only in the
//! term in which it was made, so it is rejected instead of forwarded when that term ends.

use super::{Output, Replica};
use crate::{Entry, Message};
use oxetcd_hooks::{CodePath, Limit};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// A batch or message ends once it has this size.
const BATCH_BYTES: usize = 1 << 20;
/// How long an undelivered proposal is remembered after its deadline. This must exceed the time that the
/// transport takes to return a message, or the next return would count as the first.
const REMEMBERED_FOR: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Proposals {
    queue: VecDeque<Proposal>,
    /// The deadline that each undelivered proposal got at its first return, by its entry's fingerprint. If
    /// two entries collide, the later one is given up too early, which is like a message lost in the network.
    returned: BTreeMap<(usize, u32), Duration>,
    next_expiry: Duration,
}

struct Proposal {
    /// The host's id of the proposal; `None` once it has been in a message, which carries no ids.
    id: Option<u64>,
    entry: Entry,
    /// Whether only this member may append the proposal, and only in the current term.
    is_fenced: bool,
    /// The proposal is forwarded only to a leader of this term or later, so that it cannot circle.
    min_term: u64,
    deadline: Duration,
}

/// The proposals collected for one [`Message::Propose`].
#[derive(Default)]
struct Outgoing {
    entries: Vec<Entry>,
    bytes: usize,
    /// The latest of the proposals' deadlines.
    deadline: Duration,
}

impl Outgoing {
    fn push(&mut self, proposal: Proposal) {
        self.bytes += proposal.entry.encoded_len();
        self.deadline = self.deadline.max(proposal.deadline);
        self.entries.push(proposal.entry);
    }
}

impl<R> Replica<R> {
    /// Whether this member is the serving leader of `term`.
    fn leads_in(&self, term: u64) -> bool {
        self.is_serving_leader() && term == self.term
    }

    /// Queues a proposal of this member. A `term` fences the proposal.
    pub(super) fn queue_own(&mut self, id: u64, entry: Entry, term: Option<u64>) {
        if let Some(term) = term
            && !self.leads_in(term)
        {
            return self.emit(Output::Rejected(id));
        }
        let deadline = self.now + self.config.request_timeout;
        self.proposals.queue.push_back(Proposal {
            id: Some(id),
            entry,
            is_fenced: term.is_some(),
            min_term: 0,
            deadline,
        });
    }

    /// Queues the proposals of a message that has arrived.
    pub(super) fn queue_forwarded(&mut self, min_term: u64, ttl_ms: u64, entries: Vec<Entry>) {
        let deadline = self.now + Duration::from_millis(ttl_ms).min(self.config.request_timeout);
        let proposal = |entry| Proposal { id: None, entry, is_fenced: false, min_term, deadline };
        self.proposals.queue.extend(entries.into_iter().map(proposal));
    }

    /// Queues the proposals of a message that has come back undelivered.
    ///
    /// The message's `ttl_ms` is that of its newest proposal, and omits its time in the transport. So it
    /// counts only at a proposal's first return. Otherwise each later write would prolong the earlier ones,
    /// which could then commit long after their clients had given up and written again.
    pub(super) fn queue_undelivered(&mut self, min_term: u64, ttl_ms: u64, entries: Vec<Entry>) {
        let message_deadline = self.now + Duration::from_millis(ttl_ms).min(self.config.request_timeout);
        for entry in entries {
            let deadline = *self.proposals.returned.entry(entry.fingerprint()).or_insert(message_deadline);
            if deadline > self.now {
                self.proposals.queue.push_back(Proposal {
                    id: None,
                    entry,
                    is_fenced: false,
                    min_term,
                    deadline,
                });
            }
        }
    }

    /// Drops the proposals whose deadline has passed. The scan of the queue runs at most once per heartbeat.
    pub(super) fn expire_proposals(&mut self) {
        if self.now >= self.proposals.next_expiry {
            self.proposals.next_expiry = self.now + self.config.heartbeat;
            self.proposals.queue.retain(|proposal| proposal.deadline > self.now);
            self.proposals.returned.retain(|_, deadline| self.now < *deadline + REMEMBERED_FOR);
        }
    }

    /// Rejects the proposals that were valid only in the term that is ending.
    pub(super) fn reject_fenced(&mut self) {
        let fenced = self.proposals.queue.iter().filter(|proposal| proposal.is_fenced);
        let ids: Vec<u64> = fenced.filter_map(|proposal| proposal.id).collect();
        self.proposals.queue.retain(|proposal| !proposal.is_fenced);
        for id in ids {
            self.emit(Output::Rejected(id));
        }
    }

    /// Whether a proposal has been queued for more than a heartbeat, and its client no longer waits.
    fn is_abandoned(&self, proposal: &Proposal, is_awaited: &dyn Fn(u64) -> bool) -> bool {
        let has_waited = proposal.deadline + self.config.heartbeat < self.now + self.config.request_timeout;
        has_waited && proposal.id.is_some_and(|id| !is_awaited(id))
    }

    /// Moves the oldest proposals into a batch.
    pub(super) fn take_proposals(&mut self, entries: &mut Vec<Entry>, is_awaited: &dyn Fn(u64) -> bool) {
        let mut bytes = 0;
        while !CodePath::DatastoreBatchFull.taken_if(bytes >= Limit::DatastoreBatchBytes.cap(BATCH_BYTES))
            && let Some(proposal) = self.proposals.queue.pop_front()
        {
            if !self.is_abandoned(&proposal, is_awaited) {
                bytes += proposal.entry.encoded_len();
                entries.push(proposal.entry);
            }
        }
    }

    /// Sends the queued proposals to `leader`, except those that must wait for a later term.
    pub(super) fn forward_proposals(&mut self, leader: u64, is_awaited: &dyn Fn(u64) -> bool) {
        let mut outgoing = Outgoing::default();
        for _ in 0..self.proposals.queue.len() {
            let Some(proposal) = self.proposals.queue.pop_front() else { break };
            debug_assert!(!proposal.is_fenced, "a fenced proposal does not outlive its term");
            if proposal.min_term > self.term {
                self.proposals.queue.push_back(proposal);
            } else if !self.is_abandoned(&proposal, is_awaited) {
                outgoing.push(proposal);
            }
            if outgoing.bytes >= Limit::DatastoreBatchBytes.cap(BATCH_BYTES) {
                self.send_proposals(leader, std::mem::take(&mut outgoing));
            }
        }
        if !outgoing.entries.is_empty() {
            self.send_proposals(leader, outgoing);
        }
    }

    fn send_proposals(&mut self, leader: u64, outgoing: Outgoing) {
        let ttl_ms = outgoing.deadline.saturating_sub(self.now).as_millis() as u64;
        self.send(leader, Message::Propose { term: self.term, ttl_ms, entries: outgoing.entries });
    }
}
