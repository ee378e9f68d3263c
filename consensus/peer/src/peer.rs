//! The state of one other member, shared by its tasks.

use crate::{
    ability::Ability,
    common::Common,
    error::PeerError,
    host::PeerObserver,
    outbox::Outbox,
    redial::Redial,
    status::{Id, Status},
    stream_kind::Kind,
    url::UrlPicker,
};
use oxetcd_consensus::raftpb::{Message, MessageType};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU32},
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
