//! Closes the streams that their peer no longer reads.
//!
//! A network that drops packets also drops the end of a connection. Its writer would go on for as long as the kernel retransmits,
//! a quarter of an hour, although it could post its messages. It learns of that in two ways:
//!
//! * **A notice** from the peer, if only the writer's port is closed. It goes over the stream in the other direction, as a link
//!   heartbeat, which etcd ignores.
//! * **The end of a silence.** The peer has probably given up its streams during a partition too.
//!
//! `TCP_USER_TIMEOUT` would need neither. But it also ends a connection whose window stays closed, as behind a proxy on a slow
//! link, and it sees nothing beyond a proxy.

use crate::{codec::link_heartbeat, error::PeerError, peer::Peer, stream_kind::Kind};
use bytes::Bytes;
use oxetcd_consensus::raftpb::Message;
use std::time::Duration;

const KINDS: [Kind; 2] = [Kind::MsgApp, Kind::Message];

/// The context of the heartbeat that says so.
fn context(kind: Kind) -> &'static [u8] {
    match kind {
        Kind::MsgApp => b"unread msgapp",
        Kind::Message => b"unread message",
    }
}

/// Sends the notice, if the peer has a stream from this member.
pub(super) fn report(peer: &Peer, kind: Kind) {
    let notice = Message { context: Some(Bytes::from_static(context(kind))), ..link_heartbeat() };
    if let Ok(Some(waker)) = peer.send_on(Kind::Message, notice) {
        waker.wake();
    }
}

/// Closes the stream that a link `heartbeat` reports as unread, if it does.
pub(super) fn receive(peer: &Peer, heartbeat: &Message) {
    let is_meant = |kind: &Kind| heartbeat.context() == context(*kind);
    let Some(kind) = KINDS.into_iter().find(is_meant) else { return };
    // A new stream may have overtaken the notice. The peer repeats that after each failed dial.
    close_if_older(peer, kind, peer.common.dial_timeout);
}

/// Closes the streams to `peer` from before a `silence`, which a successful dial has just ended. So posts work, and a stream that
/// was still read is only dialed again.
pub(super) fn close_after(peer: &Peer, silence: Duration) {
    KINDS.into_iter().for_each(|kind| close_if_older(peer, kind, silence));
}

fn close_if_older(peer: &Peer, kind: Kind, age: Duration) {
    if let Some(waiting) = peer.outbox(kind).close_if_older(age) {
        peer.failed(kind.name(), &PeerError::Timeout);
        peer.undelivered(waiting);
    }
}
