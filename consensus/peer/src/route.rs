//! Chooses how a message is sent to a peer: on a stream, by a POST request, or as a snapshot transfer.

use crate::{error::PeerError, outbox::Pushed, peer::Peer, snapshot, stream_kind::Kind};
use oxetcd_consensus::raftpb::{Message, MessageType};
use std::{
    sync::{Arc, atomic::Ordering},
    task::Waker,
};

impl Peer {
    /// Sends one message on the best open channel. The caller wakes the returned waker.
    pub(crate) fn send(self: &Arc<Self>, message: Message) -> Option<Waker> {
        if self.must_withhold(&message) {
            self.withhold(message);
            return None;
        }
        if message.r#type() == MessageType::MsgSnap {
            self.send_snapshot(message);
            return None;
        }
        let kinds: &[Kind] = match message.r#type() {
            MessageType::MsgApp => &[Kind::MsgApp, Kind::Message],
            _ => &[Kind::Message],
        };
        let mut message = message;
        for &kind in kinds {
            match self.send_on(kind, message) {
                Ok(waker) => return waker,
                Err(back) => message = *back,
            }
        }
        if let Err(full) = self.posts.try_send(message) {
            self.undelivered([full.into_inner()]);
        }
        None
    }

    /// Queues a message for one stream, or drops it if that is full. Returns the message if there is no such
    /// stream.
    pub(crate) fn send_on(&self, kind: Kind, message: Message) -> Result<Option<Waker>, Box<Message>> {
        match self.outbox(kind).push(message, || self.status.is_read()) {
            Pushed::Queued(waker) => Ok(waker),
            Pushed::NoLink(back) => Err(back.into()),
            Pushed::Full(back) => {
                self.undelivered([back]);
                Ok(None)
            }
            Pushed::Stalled(back, unsent) => {
                self.failed(kind.name(), &PeerError::Timeout);
                self.undelivered(unsent);
                Err(back.into())
            }
        }
    }

    /// Whether to withhold `message`. A message with v2 entries goes only to a peer that is known to read
    /// them, and an excluded peer gets no messages at all.
    fn must_withhold(&self, message: &Message) -> bool {
        if self.ability.reads_v2() == Some(true) {
            return false;
        }
        let host = &self.common.host;
        let carries_v2 = match message.r#type() {
            MessageType::MsgSnap => host.has_v2(),
            _ => host.carries_v2(message),
        };
        carries_v2 || self.is_excluded()
    }

    fn withhold(&self, message: Message) {
        if self.ability.reads_v2() == Some(false) {
            self.failed("v2", &PeerError::CannotReadV2);
        }
        if message.r#type() == MessageType::MsgSnap {
            self.common.host.snapshot_sent(self.id, false);
        }
        self.undelivered([message]);
    }

    fn send_snapshot(self: &Arc<Self>, message: Message) {
        // One transfer at a time; raft requests another after this one's result.
        if self.sending_snapshot.swap(true, Ordering::AcqRel) {
            self.common.host.snapshot_sent(self.id, false);
            return;
        }
        let peer = self.clone();
        self.runtime.spawn(async move {
            // Raft sends this peer nothing more until it learns the result, so a panic counts as a failure.
            let sending = snapshot::send(&peer, message);
            let arrived =
                crate::panics::catch_panic("peer-snapshot", peer.id, sending).await.unwrap_or(false);
            peer.sending_snapshot.store(false, Ordering::Release);
            peer.common.host.snapshot_sent(peer.id, arrived);
        });
    }
}
