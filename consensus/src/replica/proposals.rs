//! The queue of proposals in front of the log.
//!
//! Normally proposals are proposed at once, as one batch. While there is no leader or leadership is being
//! transferred, they wait until there is one or their clients give up, so an election causes delay but no
//! errors. The same applies to proposals forwarded by other members.
//!
//! A proposal that may have left this member is never reported as failed. A paused former leader could still
//! pass it on, and it would then overwrite its client's next write. Such a proposal is proposed again only if
//! the transport returns it as undelivered, or if it is provably *lost*, which means that it can never
//! commit. [`stamped`] proves that for forwarded proposals, and [`Appended`] for those that this member
//! appended as the leader. A *stamp* is the leader's term on a forwarded proposal, which the receiver appends
//! in that term or not at all.
//!
//! The host may withdraw a queued request from another thread, and tell its client to repeat it. So **no
//! request is proposed without [`Host::mark_sent`]**; it could otherwise be applied twice.
//!
//! Membership changes are not marked, so the host must never withdraw one. The server has no need to, because
//! it tells clients to repeat only writes. Changes are never proved lost either. That is safe: the client of
//! a lost change only times out.

use super::{
    Host,
    stamped::{self, Stamped},
};
use crate::{
    node::{Node, NodeError, Ready},
    pb::raftpb::{self, Entry},
};
use bytes::Bytes;
use prost::Message as _;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// Maximum number of waiting requests in a batch. A leader handles a forwarded batch in one step, while its
/// heartbeats wait, and small requests hardly count towards the size limit. The value is a round number that
/// affects only latency.
const BATCH_LIMIT: usize = 4096;
/// A batch ends once it has this size. A follower forwards it as one message, so any value far below the
/// transport's limit will do. The server's limit is 512 MiB.
const BATCH_LIMIT_BYTES: usize = 16 << 20;
/// Minimum interval between checks for abandoned proposals, each of which scans the queues. It only has to be
/// short compared with the request timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of held messages with other members' proposals. The oldest is dropped first. The value is a
/// round number that only keeps the queue from growing without bound.
const HELD_LIMIT: usize = 1024;
/// How long other members' proposals are held. The time should outlast an election, but not the request
/// timeout, after which their clients have given up. By default an election begins within 2 s, and a request
/// times out after 5 s in a `Member` and after 7 s in the server.
const HELD_FOR: Duration = Duration::from_secs(3);
/// Proposals that did not reach the leader are tried again after this time, or with the next leader. It only
/// has to prevent a busy loop, and to be short compared with the request timeout.
const PAUSE: Duration = Duration::from_millis(50);
/// How long this member's undelivered proposal without a stamp is repeated, counted from its first return.
/// The time should outlast an election, but not the server's request timeout. A `Member` gets no returns.
///
/// The request's deadline does not come back with the payload, so a request that had already waited can be
/// repeated after its timeout. That is linearizable, because a timeout leaves the outcome open.
const RETURNED_FOR: Duration = Duration::from_secs(5);

/// One request for the log.
struct Request {
    id: u64,
    data: Bytes,
    /// If set, the request is proposed only while this member leads in this term.
    term: Option<u64>,
    /// The request's position in the order of arrival.
    sequence: u64,
    /// The request is not repeated after this time.
    deadline: Duration,
    /// Whether an earlier attempt was proved lost.
    is_repeat: bool,
}

impl Request {
    /// Whether the request is bound to a term in which this member does not lead.
    fn has_missed_term(&self, node: &Node) -> bool {
        self.term.is_some_and(|term| !node.leads_in(term))
    }

    /// Whether the request was lost and its client has given up, so that a repeat could undo that client's
    /// next request. [`Host::is_awaited`] would not show that: the server keeps it true until the timeout for
    /// all but writes of keys. Other attempts are left to the host, and the server's [`Host::mark_sent`]
    /// withdraws every request that is no longer awaited.
    fn is_late_repeat<R>(&self, now: Duration, host: &dyn Host<R>) -> bool {
        self.is_repeat && (now >= self.deadline || !host.is_client_waiting(self.id))
    }
}

/// The time and term of a failure to reach the leader.
struct FailedDelivery {
    term: u64,
    at: Duration,
}

/// Proposals that wait for the next batch.
pub(super) struct Proposals {
    /// This member's requests that are not proposed yet, in the order of arrival.
    waiting: VecDeque<Request>,
    /// The requests that were forwarded with a stamp, and have neither committed nor been proved lost.
    stamped: Stamped<Request>,
    /// The same for the requests that this member appended as the leader.
    appended: Appended<Request>,
    /// The ids of the requests that have returned to the queue since the last flush.
    requeued: Vec<u64>,
    /// The member that the latest membership change has removed. Only the latest matters: a leader commits no
    /// further change after its own removal.
    removed: Option<u64>,
    last_sequence: u64,
    /// Whether lost requests were queued since the last flush.
    has_new_repeats: bool,
    /// The number of requests added since the last flush.
    added_count: usize,
    /// The size of those requests.
    added_bytes: usize,
    changes: VecDeque<raftpb::ConfChange>,
    /// Other members' proposals, with their arrival times.
    held: VecDeque<(Duration, raftpb::Message)>,
    /// This member's undelivered proposals without a stamp, with the times of their first return.
    returned: VecDeque<(Duration, Bytes)>,
    /// Recognizes a returned proposal by its payload, which in the server contains a unique request id.
    first_returns: FirstReturns,
    /// Present while proposals are paused.
    failed_delivery: Option<FailedDelivery>,
    /// The ids of requests that have missed their term.
    rejected: Vec<u64>,
    /// When abandoned proposals were last dropped.
    last_check: Duration,
}

impl Proposals {
    pub(super) fn new() -> Self {
        Proposals {
            waiting: VecDeque::new(),
            stamped: Stamped::new(),
            appended: Appended::new(),
            requeued: Vec::new(),
            removed: None,
            last_sequence: 0,
            has_new_repeats: false,
            added_count: 0,
            added_bytes: 0,
            changes: VecDeque::new(),
            held: VecDeque::new(),
            returned: VecDeque::new(),
            first_returns: FirstReturns::default(),
            failed_delivery: None,
            rejected: Vec::new(),
            last_check: Duration::ZERO,
        }
    }

    /// Queues a request, which may be repeated until `deadline`.
    pub(super) fn add(&mut self, id: u64, data: Bytes, term: Option<u64>, deadline: Duration) {
        self.last_sequence += 1;
        self.added_count += 1;
        self.added_bytes += data.len();
        self.waiting.push_back(Request {
            id,
            data,
            term,
            sequence: self.last_sequence,
            deadline,
            is_repeat: false,
        });
    }

    /// Queues a membership change.
    pub(super) fn add_change(&mut self, change: raftpb::ConfChange) {
        self.changes.push_back(change);
    }

    /// Notes an applied membership change.
    pub(super) fn note_change(&mut self, change: &raftpb::ConfChange) {
        let is_removal = change.r#type() == raftpb::ConfChangeType::ConfChangeRemoveNode;
        self.removed = is_removal.then(|| change.node_id());
    }

    /// Whether there is a leader that would append a proposal. A removed leader keeps sending heartbeats
    /// until it has a successor, but drops proposals.
    pub(super) fn has_leader(&self, node: &Node) -> bool {
        node.takes_proposals() && self.removed.is_none_or(|id| node.followed_leader() != Some(id))
    }

    /// Queues another member's proposal until there is a leader.
    ///
    /// Dropping a held message is safe: to its sender that is a message lost in the network. A stamp stays on
    /// the message, and is checked only when the message is passed to raft.
    pub(super) fn hold(&mut self, message: raftpb::Message, now: Duration) {
        if self.held.len() == HELD_LIMIT {
            self.held.pop_front();
        }
        self.held.push_back((now, message));
    }

    /// Requeues proposals that did not reach the leader. The transport returns only messages that certainly
    /// never left this member, so proposing them again cannot apply them twice.
    pub(super) fn requeue(&mut self, message: raftpb::Message, node: &Node, now: Duration) {
        if stamped::has_stamp(&message) {
            // The pause applies to the term of the stamp, so that a late report about a former leader does
            // not delay the proposals to its successor.
            self.failed_delivery = Some(FailedDelivery { term: message.term(), at: now });
            let requests = self.stamped.take_undelivered(message);
            return self.put_back(requests);
        }
        self.failed_delivery = Some(FailedDelivery { term: node.term(), at: now });
        // Raft keeps the original sender when it forwards a proposal, so this tests whose proposal it is.
        // Another member's proposal is dropped: to its sender that is a message lost in the network.
        if message.from() != node.id() {
            return;
        }
        for entry in message.entries {
            let kind = entry.r#type();
            let data = entry.data.unwrap_or_default();
            match kind {
                raftpb::EntryType::EntryNormal => {
                    let first_return = self.first_returns.note(&data, now);
                    // After this time the client may have given up, and written again.
                    if now.saturating_sub(first_return) < RETURNED_FOR {
                        self.returned.push_back((first_return, data));
                    }
                }
                // Decoding cannot fail: the change was encoded here.
                _ => self.changes.extend(raftpb::ConfChange::decode(data).ok()),
            }
        }
    }

    /// Queues the requests that the committed entries of `ready` prove lost.
    pub(super) fn settle(&mut self, ready: &Ready) {
        if ready.snapshot.is_some() {
            // A snapshot does not show which proposals it contains, so none of the open ones can be proved
            // lost any more.
            self.stamped.retain(|_| false);
            self.appended.retain(|_| false);
        }
        let mut lost = self.stamped.settle(&ready.committed);
        lost.extend(self.appended.settle(&ready.committed));
        for request in &mut lost {
            request.is_repeat = true;
        }
        self.has_new_repeats |= !lost.is_empty();
        self.put_back(lost);
    }

    /// Whether [`Proposals::settle`] has queued requests since the last flush.
    pub(super) fn has_new_repeats(&self) -> bool {
        self.has_new_repeats
    }

    /// Returns requests to the queue, in the order of their arrival.
    fn put_back(&mut self, requests: Vec<Request>) {
        if !requests.is_empty() {
            self.requeued.extend(requests.iter().map(|request| request.id));
            self.waiting.extend(requests);
            self.waiting.make_contiguous().sort_by_key(|request| request.sequence);
        }
    }

    /// Forgets old first returns, and sent requests that are too old to repeat but may still commit.
    pub(super) fn expire_records(&mut self, now: Duration) {
        self.stamped.retain(|request| now < request.deadline);
        self.appended.retain(|request| now < request.deadline);
        self.first_returns.expire(now);
    }

    /// The requests that have missed their term since the last call.
    pub(super) fn take_rejected(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.rejected)
    }

    /// Whether proposals wait because the leader was just unreachable. The pause ends after [`PAUSE`], or
    /// with a new term.
    ///
    /// A leader never pauses. It forwards nothing, and other members' proposals would overtake its queue.
    fn is_paused(&mut self, node: &Node, now: Duration) -> bool {
        self.failed_delivery
            .take_if(|failed| failed.term != node.term() || now.saturating_sub(failed.at) >= PAUSE);
        self.failed_delivery.is_some() && !node.leads_in(node.term())
    }

    /// Whether the requests since the last flush fill a batch. A host may then end its round of input, but
    /// the queue accepts further requests.
    pub(super) fn is_full(&self) -> bool {
        self.added_count >= BATCH_LIMIT || self.added_bytes >= BATCH_LIMIT_BYTES
    }

    /// Proposes everything queued, as far as the node accepts it.
    ///
    /// # Errors
    /// The permanent errors of [`Node::propose`].
    pub(super) fn flush<R>(
        &mut self,
        node: &mut Node,
        now: Duration,
        host: &dyn Host<R>,
    ) -> Result<(), NodeError> {
        let awaited = &|id| host.is_awaited(id);
        self.has_new_repeats = false;
        self.added_count = 0;
        self.added_bytes = 0;
        // No attempt of these requests can commit, so the host may withdraw them again while they wait.
        for id in self.requeued.drain(..) {
            host.mark_unsent(id);
        }
        if !self.has_leader(node) || self.is_paused(node, now) {
            self.drop_abandoned(now, awaited);
            return Ok(());
        }
        // The queues are flushed one after another, so a proposal may overtake an older one in another queue.
        // None of them has been acknowledged, so any order is linearizable. `flush_held` explains the one
        // case in which the order matters. The second call of `flush_held` below would suffice; this first
        // call only keeps other members' proposals from queuing behind this member's own.
        self.flush_held(node);
        // Returned proposals have stayed marked since their first attempt, so they need no `mark_sent`. They
        // have no id or deadline, and so get no stamp and no record. They were forwarded before this member
        // led, so they need not wait for a request that is bound to its term.
        while !self.returned.is_empty() {
            let batch = self.next_returned_batch();
            let count = batch.len();
            match node.propose(batch) {
                Ok(()) => drop(self.returned.drain(..count)),
                Err(NodeError::ProposalDropped) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        self.waiting.retain(|request| !request.is_late_repeat(now, host));
        // A request that raft then drops stays queued and marked. Unmarking it would be safe, but the mark
        // only costs the host its chance to withdraw the request.
        self.mark_sent(host);
        debug_assert!(
            self.waiting.iter().is_sorted_by(|a, b| a.sequence < b.sequence),
            "each request is queued once, in the order of arrival"
        );
        self.flush_requests(node, host)?;
        // These are the held proposals that had to wait for a request that is bound to this term.
        self.flush_held(node);
        self.flush_changes(node, awaited)
    }

    /// Passes other members' held proposals to raft, unless a request that is bound to this leader's term is
    /// still queued. That request may revoke a lease. If a later grant of the same id overtook it, it would
    /// revoke the new lease. A proposal that is not held cannot overtake it either: the replica first calls
    /// `flush`, in which raft accepts that request whenever `has_leader` is true.
    fn flush_held(&mut self, node: &mut Node) {
        let is_bound = |request: &Request| request.term.is_some_and(|term| node.leads_in(term));
        // The test for an empty queue only saves the scan.
        if self.held.is_empty() || self.waiting.iter().any(is_bound) {
            return;
        }
        for (_, message) in self.held.drain(..) {
            if let Some(message) = stamped::admit(message, node) {
                // An invalid message is dropped.
                let _ = node.step(message);
            }
        }
    }

    /// Marks the waiting requests as sent, and drops those that the host has withdrawn.
    fn mark_sent<R>(&mut self, host: &dyn Host<R>) {
        // This only saves a call that takes a lock in the server.
        if self.waiting.is_empty() {
            return;
        }
        let mut withdrawn = host.mark_sent(&mut self.waiting.iter().map(|request| request.id));
        withdrawn.sort_unstable();
        self.waiting.retain(|request| withdrawn.binary_search(&request.id).is_err());
    }

    /// The oldest undelivered proposals that make one batch. They stay queued until raft has accepted them.
    /// [`BATCH_LIMIT`] is not applied: it affects only latency, and only the size could make the leader
    /// refuse the message.
    fn next_returned_batch(&self) -> Vec<Bytes> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (_, data) in &self.returned {
            if bytes >= BATCH_LIMIT_BYTES {
                break;
            }
            bytes += data.len();
            batch.push(data.clone());
        }
        batch
    }

    /// Proposes the waiting requests in batches, and rejects those that have missed their term. Without a
    /// leader this does not run, which merely delays the rejection. Raft takes a batch whole or not at all,
    /// and sends nothing of a dropped batch, which can therefore stay queued.
    fn flush_requests<R>(&mut self, node: &mut Node, host: &dyn Host<R>) -> Result<(), NodeError> {
        while !self.waiting.is_empty() {
            let mut batch = Vec::new();
            let mut bytes = 0;
            let mut count = 0;
            for request in &self.waiting {
                if batch.len() == BATCH_LIMIT || bytes >= BATCH_LIMIT_BYTES {
                    break;
                }
                count += 1;
                if request.has_missed_term(node) {
                    self.rejected.push(request.id);
                } else {
                    bytes += request.data.len();
                    batch.push(request.data.clone());
                }
            }
            // A leader that has declared failover supports stamps. Any other leader may refuse a stamp, so
            // its batch gets none, and can never be proved lost. An empty batch must not be forwarded,
            // because an empty proposal is invalid.
            if !batch.is_empty() && node.followed_leader().is_some_and(|id| host.declares_failover(id)) {
                let term = node.forward_stamped(batch);
                // The requests that are bound to a term were rejected above, because a follower leads in no
                // term.
                for request in self.waiting.drain(..count).filter(|request| request.term.is_none()) {
                    self.stamped.record(request.data.clone(), term, request);
                }
                continue;
            }
            // The leader notes the index of each request, so that it can repeat the requests that a later
            // leader replaces. Requests that are bound to a term are never repeated. The host must opt in, as
            // it does for stamps, because later proposals may overtake a repeated one. That is linearizable,
            // but reorders the requests of a caller that submits several at once. The server opts in. A
            // `Member` promises never to repeat a command, so its replaced requests time out.
            let first_index = node.next_proposal_index().filter(|_| host.repeats_appended());
            // The batch is empty if all its requests have missed their term. `propose` then succeeds without
            // calling raft, and the rejected requests leave the queue below.
            match node.propose(batch) {
                // The batch's rejected requests stay queued too, so a later flush may reject them again. The
                // server ignores the second failure, because the first has removed the waiter.
                Err(NodeError::ProposalDropped) => return Ok(()),
                proposed => proposed?,
            }
            let proposed = self.waiting.drain(..count).filter(|request| !request.has_missed_term(node));
            if let Some(first_index) = first_index {
                for (index, request) in
                    (first_index..).zip(proposed).filter(|(_, request)| request.term.is_none())
                {
                    debug_assert_eq!(
                        node.term_at(index),
                        Some(node.term()),
                        "a record names an entry that this leader has appended"
                    );
                    self.appended.record(node.term(), index, request);
                }
            }
        }
        Ok(())
    }

    /// Proposes the membership changes whose clients still wait. On the leader, a change stays queued while
    /// an earlier change is pending. A follower cannot tell, and forwards the change at once. The leader may
    /// then log an empty entry in its place, and the client times out.
    fn flush_changes(&mut self, node: &mut Node, awaited: &dyn Fn(u64) -> bool) -> Result<(), NodeError> {
        while let Some(change) = self.changes.front() {
            if !awaited(change.id()) {
                self.changes.pop_front();
                continue;
            }
            match node.propose_conf_change(change) {
                Ok(()) => drop(self.changes.pop_front()),
                Err(NodeError::ProposalDropped | NodeError::ConfChangePending) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Drops proposals whose clients have given up. Held and undelivered proposals have no id, so they expire
    /// by age. Membership changes can stay, because `flush_changes` checks each one. This runs only while
    /// nothing can be proposed or after a stall, because proposals otherwise leave the queues at once.
    pub(super) fn drop_abandoned(&mut self, now: Duration, awaited: &dyn Fn(u64) -> bool) {
        if now.saturating_sub(self.last_check) < CHECK_INTERVAL {
            return;
        }
        self.last_check = now;
        self.waiting.retain(|request| awaited(request.id));
        self.held.retain(|(queued_at, _)| now.saturating_sub(*queued_at) < HELD_FOR);
        self.returned.retain(|(queued_at, _)| now.saturating_sub(*queued_at) < RETURNED_FOR);
    }
}

// When each proposal without a stamp first came back as undelivered.
//
// The transport returns only the payload of such a proposal, without its id or deadline. A follower that
// hears its leader but cannot send to it would repeat the proposal until the link heals. The write could
// then commit minutes after its client had given up, and overwrite that client's later writes.

/// How long a payload is remembered. This must exceed the time that the transport takes to return it, or the
/// next return would count as the first. A full queue to an unresponsive host takes about 30 s by default.
const REMEMBERED_FOR: Duration = Duration::from_secs(600);

/// The times by the length and checksum of the payload, which in the server contains a unique request id. If
/// two payloads collide, the later one is given up too early. That is like a message lost in the network.
#[derive(Default)]
pub(super) struct FirstReturns(BTreeMap<(usize, u32), Duration>);

impl FirstReturns {
    /// Notes that `payload` has come back, and returns the time at which it first did.
    pub(super) fn note(&mut self, payload: &[u8], now: Duration) -> Duration {
        *self.0.entry((payload.len(), crc32c::crc32c(payload))).or_insert(now)
    }

    /// Forgets the payloads that can no longer come back.
    pub(super) fn expire(&mut self, now: Duration) {
        self.0.retain(|_, first| now.saturating_sub(*first) < REMEMBERED_FOR);
    }
}

// Finds the proposals that this member appended as the leader and that can never commit, so that they can be
// proposed again.
//
// A leader keeps a *record* of the term and index of each proposal that it appends. An entry never changes
// its term or index, and terms never decrease along the log. So once an entry of a later term has committed
// and the proposal has not, the proposal is *lost*: it can never commit.
//
// Dropping a record is always safe, because the client then waits for the entry or for its timeout. Keeping
// the record of a proposal that has committed would apply that proposal twice. So **every committed entry
// must pass through [`Appended::settle`], in order**.
//
// A snapshot skips entries, so the caller drops all records when one arrives. Losing the leadership, or
// having the entry overwritten here, proves nothing: another member may have the entry, be elected, and
// commit it.

struct Record<P> {
    term: u64,
    index: u64,
    proposal: P,
}

/// The uncommitted proposals, ordered by term and then by index.
pub(super) struct Appended<P>(VecDeque<Record<P>>);

impl<P> Appended<P> {
    pub(super) fn new() -> Self {
        Appended(VecDeque::new())
    }

    /// Records that `proposal` has become the entry of this term and index.
    pub(super) fn record(&mut self, term: u64, index: u64, proposal: P) {
        let is_in_order = self.0.back().is_none_or(|last| (last.term, last.index) < (term, index));
        assert!(is_in_order, "a leader appends in order, and its term never falls");
        self.0.push_back(Record { term, index, proposal });
    }

    /// Drops the records of the proposals among the next `committed` entries, and returns the proposals that
    /// are lost.
    pub(super) fn settle(&mut self, committed: &[Entry]) -> Vec<P> {
        let mut lost = Vec::new();
        for entry in committed {
            let position = (entry.term(), entry.index());
            while self.0.front().is_some_and(|record| (record.term, record.index) <= position) {
                // A record of the entry's own term has committed. A record of an earlier term would have been
                // dropped by its own entry if it had committed, so it is lost.
                let replaced = self.0.pop_front().filter(|record| record.term < entry.term());
                lost.extend(replaced.map(|record| record.proposal));
            }
        }
        lost
    }

    /// Drops the records of the proposals that `keep` rejects.
    pub(super) fn retain(&mut self, keep: impl Fn(&P) -> bool) {
        self.0.retain(|record| keep(&record.proposal));
    }
}
