//! A notice to a peer that this member reads no stream of one kind from it.
//!
//! A firewall before the peer's port also drops the end of a connection. The peer would go on writing into it for as long as its
//! kernel retransmits, a quarter of an hour, although it could post its messages. The notice goes over the stream that the peer
//! has dialed. It is a link heartbeat, so etcd ignores it.
//!
//! `TCP_USER_TIMEOUT` would need no notice. But it also ends a connection whose window stays closed, as behind a proxy on a slow
//! link, and it sees nothing beyond a proxy.

use crate::{codec::link_heartbeat, error::PeerError, peer::Peer, stream_kind::Kind};
use bytes::Bytes;
use oxetcd_consensus::raftpb::Message;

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
    let Some(kind) = [Kind::MsgApp, Kind::Message].into_iter().find(is_meant) else { return };
    // A new stream may have overtaken the notice. The peer repeats that after each failed dial.
    if let Some(waiting) = peer.outbox(kind).close_if_older(peer.common.dial_timeout) {
        peer.status.failed(kind.name(), &PeerError::Timeout);
        peer.undelivered(waiting);
    }
}
