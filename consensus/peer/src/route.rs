//! Chooses how a message goes to a peer: by stream, by post or as a snapshot.

use crate::{error::PeerError, outbox::Pushed, peer::Peer, snapshot, stream_kind::Kind};
use oxetcd_consensus::raftpb::{Message, MessageType};
use std::{
    sync::{Arc, atomic::Ordering},
    task::Waker,
};

impl Peer {
    /// Sends one message on the best way that is open. The waker, if any, is to be woken afterwards.
    pub(crate) fn send(self: &Arc<Self>, message: Message) -> Option<Waker> {
        if self.must_not_get(&message) {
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
            match self.outbox(kind).push(message, || self.status.is_read()) {
                Pushed::Waits(waker) => return waker,
                Pushed::NoLink(back) => message = back,
                Pushed::Full(back) => {
                    self.undelivered([back]);
                    return None;
                }
                Pushed::Stalled(back, waited) => {
                    self.status.failed(kind.name(), &PeerError::Timeout);
                    self.undelivered(waited);
                    message = back;
                }
            }
        }
        if let Err(full) = self.posts.try_send(message) {
            self.undelivered([full.into_inner()]);
        }
        None
    }

    /// Whether a message is kept back from a peer that cannot read it, or has not said yet whether it can.
    fn must_not_get(&self, message: &Message) -> bool {
        if self.ability.reads_v2() == Some(true) {
            return false;
        }
        let host = &self.common.host;
        let carries_v2 = match message.r#type() {
            MessageType::MsgSnap => host.has_v2(),
            _ => host.carries_v2(message),
        };
        carries_v2 || self.is_shut_out()
    }

    fn withhold(&self, message: Message) {
        if self.ability.reads_v2() == Some(false) {
            self.status.failed("v2", &PeerError::CannotReadV2);
        }
        if message.r#type() == MessageType::MsgSnap {
            self.common.host.snapshot_sent(self.id, false);
        }
        self.undelivered([message]);
    }

    fn send_snapshot(self: &Arc<Self>, message: Message) {
        // Raft asks for the next one only when it has heard of the last one.
        if self.sending_snapshot.swap(true, Ordering::AcqRel) {
            self.common.host.snapshot_sent(self.id, false);
            return;
        }
        let peer = self.clone();
        self.runtime.spawn(async move {
            let arrived = tokio::select! {
                () = peer.stopped.cancelled() => false,
                arrived = snapshot::send(&peer, message) => arrived,
            };
            peer.sending_snapshot.store(false, Ordering::Release);
            peer.common.host.snapshot_sent(peer.id, arrived);
        });
    }
}
