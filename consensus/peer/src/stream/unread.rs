//! Closes the streams that their peer no longer reads.
//!
//! A network that drops packets also drops the packets that close a connection. The stream's writer would
//! then keep using it for as long as the kernel retransmits, about a quarter of an hour, although it could
//! send its messages by POST. The writer learns in two ways that its stream is dead:
//!
//! * **A notice from the peer**, if only the writer's port is blocked. The notice travels on the stream in
//!   the other direction, as a link heartbeat, which etcd ignores.
//! * **The end of a partition.** If this member's own dials have timed out for a while, the peer has probably
//!   given up its streams too.
//!
//! `TCP_USER_TIMEOUT` would need neither mechanism. But it also closes a connection whose window stays full,
//! as happens behind a proxy on a slow link, and it cannot detect a failure beyond a proxy.

use crate::{codec::link_heartbeat, error::PeerError, peer::Peer, stream_kind::Kind};
use bytes::Bytes;
use oxetcd_consensus::raftpb::Message;
use std::time::Duration;

/// The context that makes a link heartbeat a notice about the stream of this `kind`.
fn context(kind: Kind) -> &'static [u8] {
    match kind {
        Kind::MsgApp => b"unread msgapp",
        Kind::Message => b"unread message",
    }
}

/// Tells `peer` that this member does not read its stream of this `kind`. The notice is sent only if the peer
/// has a stream from this member.
pub(super) fn report(peer: &Peer, kind: Kind) {
    let notice = Message { context: Some(Bytes::from_static(context(kind))), ..link_heartbeat() };
    if let Ok(Some(waker)) = peer.send_on(Kind::Message, notice) {
        waker.wake();
    }
}

/// Closes the stream that `heartbeat` names, if that link heartbeat is a notice.
pub(super) fn receive(peer: &Peer, heartbeat: &Message) {
    let is_meant = |kind: &Kind| heartbeat.context() == context(*kind);
    let Some(kind) = Kind::ALL.into_iter().find(is_meant) else { return };
    // A new stream is spared, because it may have overtaken the notice. The peer repeats the notice after
    // each failed dial.
    close_if_older(peer, kind, peer.common.dial_timeout);
}

/// Closes the streams to `peer` that were opened before a partition of the length `silence`, which a
/// successful dial has just ended. Closing a stream that was still read is harmless: POST requests work
/// meanwhile, and the peer dials again.
pub(super) fn close_after(peer: &Peer, silence: Duration) {
    for kind in Kind::ALL {
        close_if_older(peer, kind, silence);
    }
}

fn close_if_older(peer: &Peer, kind: Kind, age: Duration) {
    if let Some(waiting) = peer.outbox(kind).close_if_older(age) {
        peer.failed(kind.name(), &PeerError::Timeout);
        peer.undelivered(waiting);
    }
}
