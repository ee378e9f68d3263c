//! Carries the protocol's messages over etcd's peer transport, as raft messages of two types. The fields
//! `log_term`, `index` and `reject` hold the [`SessionIds`]: the sessions under which the sender and the recipient
//! are registered in the database. The session ids expose a peer that runs on a copy of the database.

use super::{Mail, Mailbox};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_consensus::raftpb::{self, MessageType};
use oxetcd_datastore::{Message, SessionIds};
use oxetcd_machine::MemberId;
use oxetcd_node::PeerLink;
use oxetcd_peer::{OutgoingSnapshot, PeerHost, PeerObserver};
use oxetcd_storage_cached::CachedEngine;
use std::{io, path::PathBuf, sync::Arc};

/// Wraps a message. The transport returns those of type `MsgProp` if it cannot send them.
pub(super) fn wrap(from: u64, to: u64, sessions: SessionIds, message: &Message) -> raftpb::Message {
    let kind = if matches!(message, Message::Propose { .. }) {
        MessageType::MsgProp
    } else {
        MessageType::MsgHeartbeat
    };
    let (header, payload) = message.encode();
    let entry = (!payload.is_empty()).then(|| raftpb::Entry { data: Some(payload), ..Default::default() });
    raftpb::Message {
        r#type: Some(kind.into()),
        from: Some(from),
        to: Some(to),
        log_term: Some(sessions.from),
        index: Some(sessions.to),
        reject: Some(sessions.is_detached),
        context: Some(header),
        entries: entry.into_iter().collect(),
        ..Default::default()
    }
}

fn unwrap(mut message: raftpb::Message) -> Option<Message> {
    let payload = message.entries.pop().and_then(|entry| entry.data).unwrap_or_default();
    let peer = message.from();
    Message::decode(message.context.unwrap_or_default(), payload)
        .inspect_err(
            |error| tracing::warn!(peer = format!("{peer:x}"), %error, "dropped a message from a peer"),
        )
        .ok()
}

/// Connects the transport to the log loop.
pub(crate) struct DatastoreHost {
    /// Handles the transport's calls that do not depend on the kind of log.
    pub(crate) member: PeerLink,
    pub(crate) mailbox: Mailbox,
    pub(crate) engine: Arc<CachedEngine>,
}

impl PeerHost for DatastoreHost {
    fn step(&self, message: raftpb::Message) {
        let sessions =
            SessionIds { from: message.log_term(), to: message.index(), is_detached: message.reject() };
        let from = message.from();
        if let Some(message) = unwrap(message) {
            let _ = self.mailbox.send(Mail::Step { from, sessions, message });
        }
    }

    fn unreachable(&self, _: u64) {}

    fn undelivered(&self, message: raftpb::Message) {
        if let Some(message) = unwrap(message) {
            let _ = self.mailbox.send(Mail::Undelivered(message));
        }
    }

    fn snapshot_sent(&self, _: u64, _: bool) {}

    fn is_removed(&self, id: u64) -> bool {
        self.member.is_removed(MemberId::new(id))
    }

    fn session(&self) -> Option<u64> {
        Some(self.engine.session())
    }

    fn admits(&self, session: Option<u64>) -> bool {
        let registered =
            self.engine.registrations().1.into_iter().map(|(_, registration)| registration.session);
        SessionIds { from: session.unwrap_or(0), ..SessionIds::default() }.is_from(registered)
    }

    /// Ignores the peer's claim, because the peer may run on a copy of the database. A member learns of its
    /// removal from its own database.
    fn this_member_was_removed(&self) {}

    fn open_snapshot(&self, _: &raftpb::Message) -> BoxFuture<'static, io::Result<OutgoingSnapshot>> {
        std::future::ready(Err(io::ErrorKind::Unsupported.into())).boxed()
    }

    /// Returns a path at which no file can be created. Members load their state from the database, and accept
    /// no snapshots.
    fn snapshot_path(&self, _: u64) -> PathBuf {
        PathBuf::from("\0/snapshot")
    }

    fn observer(&self, id: u64) -> Arc<dyn PeerObserver> {
        self.member.observer(MemberId::new(id))
    }

    fn declares_failover(&self) -> bool {
        false
    }

    fn refused(&self, _: u64) {}

    fn dialed_by_unknown(&self, _: u64) {}
}
