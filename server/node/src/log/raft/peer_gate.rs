//! The gate between the transport and the raft loop, which hosts the [`Quarantine`].
//!
//! It runs on the transport's tasks, so a stall of the raft loop does not pass for a silence of the peers.

use super::inbox::{Inbox, Input};
use crate::protocol::quarantine::{Quarantine, Sender};
use oxetcd_consensus::raftpb::Message;
use parking_lot::Mutex;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// See the module's header.
pub(crate) struct PeerGate {
    inbox: Inbox,
    quarantine: Mutex<Quarantine>,
    started: Instant,
    comparisons: UnboundedSender<Sender>,
    is_closed: AtomicBool,
}

impl PeerGate {
    /// Returns the gate, and the peers on which it waits for a [decision](PeerGate::decide).
    pub(crate) fn new(
        inbox: Inbox,
        silence: Duration,
        is_closed: bool,
    ) -> (Arc<Self>, UnboundedReceiver<Sender>) {
        let (comparisons, senders) = unbounded_channel();
        let quarantine = Mutex::new(Quarantine::new(silence));
        let gate =
            PeerGate { inbox, quarantine, started: Instant::now(), comparisons, is_closed: is_closed.into() };
        (Arc::new(gate), senders)
    }

    /// Whether the member stays out of raft: it neither receives nor sends a message.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_closed(&self, is_closed: bool) {
        self.is_closed.store(is_closed, Ordering::Relaxed);
    }

    pub(super) fn receive(&self, message: Message) {
        if self.is_closed() {
            return;
        }
        let sender = self.quarantine.lock().receive(message, self.started.elapsed(), &mut self.deliver());
        if let Some(sender) = sender {
            // Nobody compares once the member stops, and the messages stay held.
            let _ = self.comparisons.send(sender);
        }
    }

    /// Ends the comparison with `peer`.
    pub(crate) fn decide(&self, peer: u64, is_admitted: bool) {
        self.quarantine.lock().decide(peer, is_admitted, self.started.elapsed(), &mut self.deliver());
    }

    fn deliver(&self) -> impl FnMut(Message) {
        |message| {
            self.inbox.send(Input::Step(Box::new(message)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_consensus::raftpb::MessageType;

    /// Without votes an outvoted member cannot lead, and so sends no snapshot of its data.
    #[test]
    fn a_closed_gate_passes_no_vote_even_from_an_admitted_peer() {
        let (inbox, _rounds) = Inbox::new();
        let (gate, _senders) = PeerGate::new(inbox.clone(), Duration::from_secs(3600), true);
        let kind = MessageType::MsgVoteResp;
        let vote = Message { r#type: Some(kind.into()), from: Some(2), ..Message::default() };
        gate.decide(2, true);
        gate.receive(vote.clone());
        assert_eq!(inbox.len(), 0);
        gate.set_closed(false);
        gate.receive(vote);
        assert_eq!(inbox.len(), 1);
    }
}
