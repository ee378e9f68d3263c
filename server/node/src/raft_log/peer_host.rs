//! Implements the peer transport's host interface for the member.

use super::{
    BacklogLimit, PeerGate,
    inbox::{Inbox, Input, Mail},
    outgoing_snapshot::{Outgoing, open_snapshot},
};
use crate::{PeerLink, log::Event};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use oxetcd_consensus::{
    internal::shed,
    raftpb::{self, MessageType},
};
use oxetcd_machine::{MemberId, v2_is_for_tree};
use oxetcd_peer::{OutgoingSnapshot, PeerHost, PeerObserver};
use prost::Message as _;
use std::{io, path::PathBuf, sync::Arc};

/// Connects the transport to the raft loop and the member. After the member has stopped, messages are
/// dropped.
pub(crate) struct MemberHost {
    pub(crate) member: PeerLink,
    /// The raft loop. It ends before the transport only when the member stops.
    pub(crate) inbox: Inbox,
    /// The integrity gate, through which raft messages reach the inbox.
    pub(crate) gate: Arc<PeerGate>,
    /// Where snapshots are kept.
    pub(crate) snap_dir: PathBuf,
    pub(crate) backlog: BacklogLimit,
}

impl MemberHost {
    fn is_backlogged(&self) -> bool {
        let unapplied_bytes = self.member.client.upgrade().map_or(0, |client| client.unapplied_bytes());
        self.backlog.must_shed(unapplied_bytes + self.inbox.append_bytes())
    }
}

impl PeerHost for MemberHost {
    fn step(&self, mut message: raftpb::Message) {
        match message.r#type() {
            #[cfg(feature = "failpoints")]
            MessageType::MsgHeartbeat
                if oxetcd_hooks::failpoints::returned("raftDropHeartbeat").is_some() =>
            {
                return;
            }
            MessageType::MsgApp if self.is_backlogged() => shed(&mut message),
            MessageType::MsgApp => self.member.metrics.appends.received(message.encoded_len() as u64),
            MessageType::MsgAppResp => self.member.metrics.appends.confirmed(message.from()),
            _ => {}
        }
        let is_listed = |id| {
            self.member
                .sink
                .upgrade()
                .is_some_and(|sink| sink.state().members().get(MemberId::new(id)).is_some())
        };
        self.gate.receive(message, &is_listed);
    }

    fn dialed_by_unknown(&self, id: u64) {
        self.inbox.send(Mail::DialedBy(id));
    }

    fn unreachable(&self, id: u64) {
        self.inbox.send(Input::Unreachable(id));
    }

    fn undelivered(&self, message: raftpb::Message) {
        self.inbox.send(Input::Undelivered(Box::new(message)));
    }

    fn declares_failover(&self) -> bool {
        true
    }

    fn refused(&self, id: u64) {
        self.inbox.send(Mail::Refused(id));
    }

    fn snapshot_sent(&self, id: u64, arrived: bool) {
        self.inbox.send(Input::SnapshotSent { id, arrived });
    }

    fn is_removed(&self, id: u64) -> bool {
        self.member.is_removed(MemberId::new(id))
    }

    fn has_v2(&self) -> bool {
        self.member.sink.upgrade().is_some_and(|sink| sink.state().v2().lock().needs_v2_support())
    }

    fn carries_v2(&self, message: &raftpb::Message) -> bool {
        message.entries.iter().filter_map(|entry| entry.data.as_ref()).any(v2_is_for_tree)
    }

    fn this_member_was_removed(&self) {
        if let Some(sink) = self.member.sink.upgrade() {
            sink.report(Event::Removed);
        }
    }

    fn open_snapshot(&self, _: &raftpb::Message) -> BoxFuture<'static, io::Result<OutgoingSnapshot>> {
        let sink = self.member.sink.upgrade();
        async move {
            let sink = sink.ok_or_else(|| io::Error::other("the member is stopping"))?;
            let outgoing = open_snapshot(sink).await?;
            let Outgoing { snapshot, length_bytes, mut chunks } = outgoing;
            let chunks = stream::poll_fn(move |context| chunks.poll_recv(context)).boxed();
            Ok(OutgoingSnapshot { snapshot, length_bytes, chunks })
        }
        .boxed()
    }

    fn snapshot_path(&self, index: u64) -> PathBuf {
        self.snap_dir.join(format!("{index:016x}.snap.db"))
    }

    fn observer(&self, id: u64) -> Arc<dyn PeerObserver> {
        self.member.observer(MemberId::new(id))
    }

    fn session(&self) -> Option<u64> {
        None
    }

    fn admits(&self, _: Option<u64>) -> bool {
        true
    }
}
