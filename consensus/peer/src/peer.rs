//! The state of one other member, shared by its tasks.

use crate::{
    ability::Ability,
    common::Common,
    error::PeerError,
    host::PeerObserver,
    outbox::{Outbox, Pushed},
    redial::Redial,
    snapshot,
    status::{Id, Status},
    stream_kind::Kind,
    url::UrlPicker,
};
use oxetcd_consensus::raftpb::{Message, MessageType};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    task::Waker,
};
use tokio::{
    runtime::Handle,
    sync::{Notify, mpsc},
};
use tokio_util::sync::CancellationToken;

/// Another member.
pub(crate) struct Peer {
    pub(crate) id: u64,
    pub(crate) common: Arc<Common>,
    pub(crate) urls: UrlPicker,
    pub(crate) status: Status,
    pub(crate) ability: Ability,
    pub(crate) observer: Arc<dyn PeerObserver>,
    pub(crate) stopped: CancellationToken,
    pub(crate) redial: Arc<Redial>,
    /// Notified when the peer sends a request, so that a rejected stream is retried early.
    pub(crate) showed_up: Notify,
    pub(crate) runtime: Handle,
    msgapp: Outbox,
    message: Outbox,
    pub(crate) posts: mpsc::Sender<Message>,
    pub(crate) sending_snapshot: AtomicBool,
    /// Consecutive failed snapshot transfers.
    pub(crate) snapshots_lost: AtomicU32,
    /// No transfer begins before this time.
    pub(crate) next_snapshot_at: parking_lot::Mutex<std::time::Instant>,
}

impl Peer {
    /// Creates the state only; [`Peer::start`] also starts the tasks.
    pub(crate) fn new(
        common: &Arc<Common>,
        runtime: &Handle,
        id: u64,
        urls: &[String],
        posts: mpsc::Sender<Message>,
    ) -> Peer {
        let observer = common.host.observer(id);
        Peer {
            id,
            common: common.clone(),
            urls: UrlPicker::new(urls),
            status: Status::new(id, observer.clone()),
            ability: Ability::default(),
            observer,
            stopped: CancellationToken::new(),
            redial: Arc::default(),
            showed_up: Notify::new(),
            runtime: runtime.clone(),
            msgapp: Outbox::new(common.write_timeout),
            message: Outbox::new(common.write_timeout),
            posts,
            sending_snapshot: AtomicBool::new(false),
            snapshots_lost: AtomicU32::new(0),
            next_snapshot_at: std::time::Instant::now().into(),
        }
    }

    /// Runs the future from `start` until the peer is stopped. After a panic, runs another one.
    pub(crate) fn spawn<F: Future<Output = ()> + Send + 'static>(
        &self,
        name: &'static str,
        start: impl FnMut() -> F + Send + 'static,
    ) {
        let stopped = self.stopped.clone();
        let task = crate::panics::restart_after_panic(name, self.id, start);
        self.runtime.spawn(async move {
            tokio::select! {
                () = stopped.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// The queue of one kind of stream.
    pub(crate) fn outbox(&self, kind: Kind) -> &Outbox {
        match kind {
            Kind::MsgApp => &self.msgapp,
            Kind::Message => &self.message,
        }
    }

    /// Whether the peer is excluded because it cannot read this cluster's v2 entries.
    pub(crate) fn is_excluded(&self) -> bool {
        self.ability.reads_v2() == Some(false) && self.common.host.has_v2()
    }

    /// The peer's URLs and their proxies, for warnings. I/O errors and timeouts name no address themselves.
    pub(crate) fn describe_urls(&self) -> String {
        self.urls.describe(self.common.connector.proxies())
    }

    /// Records a failure on `channel`.
    pub(crate) fn failed(&self, channel: &str, error: &PeerError) {
        self.status.failed(channel, error, || self.describe_urls());
    }

    /// Reports messages that were certainly not sent.
    pub(crate) fn undelivered(&self, messages: impl IntoIterator<Item = Message>) {
        for message in messages {
            self.observer.send_failed();
            if message.r#type() == MessageType::MsgProp {
                self.common.host.undelivered(message);
            }
        }
        self.common.host.unreachable(self.id);
    }

    /// Reports a failed message that may have arrived.
    pub(crate) fn lost(&self) {
        self.observer.send_failed();
        self.common.host.unreachable(self.id);
    }

    /// The peer sent a request, so tasks that are backing off can dial it at once.
    pub(crate) fn shows_up(&self) {
        self.redial.showed_up();
        self.showed_up.notify_waiters();
    }

    /// Passes a message on to raft that came from this peer.
    pub(crate) fn deliver(&self, message: Message) {
        if message.to() != self.common.id {
            tracing::warn!(peer = %Id(self.id), to = %Id(message.to()), "dropped a message addressed to another member");
            self.observer.receive_failed();
            return;
        }
        self.common.host.step(message);
    }

    /// Stops the peer's tasks and streams.
    pub(crate) fn stop(&self) {
        self.stopped.cancel();
        let waited = [self.msgapp.close(), self.message.close()].concat();
        if !waited.is_empty() {
            self.undelivered(waited);
        }
        self.status.end();
    }
}

// Chooses how a message is sent to a peer: on a stream, by a POST request, or as a snapshot transfer.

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
