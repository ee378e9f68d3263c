//! Proposals on their way into the log.
//!
//! Normally they go in at once, as one batch. While there is no leader, or leadership is being handed over, they
//! wait here until there is one, or until their clients have given up: so an election costs time, not errors.
//! The same holds for what other members have sent here because they took this one for the leader.

use super::forwarded::Forwarded;
use crate::node::{Node, NodeError};
use crate::pb::raftpb;
use bytes::Bytes;
use prost::Message as _;
use std::{collections::VecDeque, time::Duration};

/// Most proposals of one batch.
const BATCH_LIMIT: usize = 4096;
/// Most bytes of one batch: a follower sends it to its leader as one message.
const BATCH_LIMIT_BYTES: usize = 16 << 20;
/// Time between two looks at which of those that wait are still wanted.
const LOOK: Duration = Duration::from_millis(100);
/// Other members' proposals that are kept, and for how long: their clients may have given up by then.
const HELD_LIMIT: usize = 1024;
const HELD_FOR: Duration = Duration::from_secs(3);
/// Proposals that did not reach the leader are tried again after this time, or with the next leader.
const PAUSE: Duration = Duration::from_millis(50);
/// How long they are tried.
const RETURNED_FOR: Duration = Duration::from_secs(5);

/// One request for the log.
struct Request {
    id: u64,
    data: Bytes,
    /// The term whose leader alone may make it; `None` if any member may.
    term: Option<u64>,
}

/// Proposals that wait for the next batch.
#[derive(Default)]
pub(super) struct Proposals {
    waiting: VecDeque<Request>,
    /// Requests and bytes taken since the last batch.
    taken: (usize, usize),
    changes: VecDeque<raftpb::ConfChange>,
    /// Other members' proposals, and when they came.
    held: VecDeque<(Duration, raftpb::Message)>,
    /// Requests of this member that never left it, and when they came back.
    returned: VecDeque<(Duration, Bytes)>,
    /// The term in which something came back, and when.
    paused: Option<(u64, Duration)>,
    forwarded: Forwarded,
    lost: Vec<u64>,
    looked: Duration,
}

impl Proposals {
    pub(super) fn add(&mut self, id: u64, data: Bytes, term: Option<u64>) {
        self.taken = (self.taken.0 + 1, self.taken.1 + data.len());
        self.waiting.push_back(Request { id, data, term });
    }

    /// One more change of the members.
    pub(super) fn add_change(&mut self, change: raftpb::ConfChange) {
        self.changes.push_back(change);
    }

    /// Keeps what another member proposes until there is a leader for it.
    pub(super) fn hold(&mut self, message: raftpb::Message, now: Duration) {
        if self.held.len() == HELD_LIMIT {
            self.held.pop_front();
        }
        self.held.push_back((now, message));
    }

    /// Takes proposals back that did not reach the leader.
    pub(super) fn bring_back(&mut self, message: raftpb::Message, node: &Node, now: Duration) {
        self.paused = Some((node.term(), now));
        if message.from() != node.id() {
            return self.hold(message, now);
        }
        for entry in message.entries {
            let kind = entry.r#type();
            let data = entry.data.unwrap_or_default();
            match kind {
                raftpb::EntryType::EntryNormal => self.returned.push_back((now, data)),
                // What was encoded here can be decoded.
                _ => self.changes.extend(raftpb::ConfChange::decode(data).ok()),
            }
        }
    }

    /// The requests that were lost with a leader since the last call; see [`Forwarded::take_lost`].
    pub(super) fn take_lost(
        &mut self,
        term: u64,
        now: Duration,
        awaited: &dyn Fn(u64) -> bool,
        settled: impl FnOnce() -> bool,
    ) -> Vec<u64> {
        self.lost.extend(self.forwarded.take_lost(term, now, awaited, settled));
        std::mem::take(&mut self.lost)
    }

    /// Whether the leader of this term was out of reach a moment ago.
    fn is_paused(&mut self, node: &Node, now: Duration) -> bool {
        self.paused.take_if(|(term, since)| *term != node.term() || now.saturating_sub(*since) >= PAUSE);
        self.paused.is_some()
    }

    /// Whether as much has been taken as goes into a batch.
    pub(super) fn full(&self) -> bool {
        self.taken.0 >= BATCH_LIMIT || self.taken.1 >= BATCH_LIMIT_BYTES
    }

    /// Hands everything in, as far as the node takes it.
    ///
    /// # Errors
    /// Those of [`Node::propose`] that do not pass.
    pub(super) fn hand_in(
        &mut self,
        node: &mut Node,
        now: Duration,
        awaited: &dyn Fn(u64) -> bool,
    ) -> Result<(), NodeError> {
        self.taken = (0, 0);
        if !node.takes_proposals() || self.is_paused(node, now) {
            self.drop_abandoned(now, awaited);
            return Ok(());
        }
        for (_, message) in self.held.drain(..) {
            // What makes no sense is dropped, as any message that does not.
            let _ = node.step(message);
        }
        while !self.returned.is_empty() {
            let mut bytes = 0;
            let fits = |(_, data): &&(Duration, Bytes)| {
                let fits = bytes < BATCH_LIMIT_BYTES;
                bytes += data.len();
                fits
            };
            let batch: Vec<_> = self.returned.iter().take_while(fits).map(|(_, data)| data.clone()).collect();
            let count = batch.len();
            match node.propose(batch) {
                Ok(()) => drop(self.returned.drain(..count)),
                Err(NodeError::ProposalDropped) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        self.hand_in_requests(node)?;
        self.hand_in_changes(node, awaited)
    }

    fn hand_in_requests(&mut self, node: &mut Node) -> Result<(), NodeError> {
        while !self.waiting.is_empty() {
            let (mut batch, mut bytes, mut count) = (Vec::new(), 0, 0);
            for request in &self.waiting {
                if batch.len() == BATCH_LIMIT || bytes >= BATCH_LIMIT_BYTES {
                    break;
                }
                count += 1;
                if request.term.is_some_and(|term| !node.leads_in(term)) {
                    self.lost.push(request.id);
                } else {
                    bytes += request.data.len();
                    batch.push(request.data.clone());
                }
            }
            match node.propose(batch) {
                Ok(()) => {
                    let leads = node.leads_in(node.term());
                    for request in self.waiting.drain(..count).filter(|_| !leads) {
                        self.forwarded.add(request.id, node.term());
                    }
                }
                Err(NodeError::ProposalDropped) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn hand_in_changes(&mut self, node: &mut Node, awaited: &dyn Fn(u64) -> bool) -> Result<(), NodeError> {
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

    /// Drops proposals whose clients have given up.
    pub(super) fn drop_abandoned(&mut self, now: Duration, awaited: &dyn Fn(u64) -> bool) {
        if now.saturating_sub(self.looked) < LOOK {
            return;
        }
        self.looked = now;
        self.waiting.retain(|request| awaited(request.id));
        self.held.retain(|(came, _)| now.saturating_sub(*came) < HELD_FOR);
        self.returned.retain(|(came, _)| now.saturating_sub(*came) < RETURNED_FOR);
    }
}
