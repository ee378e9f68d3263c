//! Implements the peer transport's host interface for the member.

use super::{
    BacklogLimit, PeerGate,
    inbox::{Inbox, Input, Mail},
};
use crate::{
    FatalError,
    log::{Event, Sink},
    log_client::LogClient,
    overload::background,
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use oxetcd_consensus::{
    internal::shed,
    raftpb::{self, MessageType, Snapshot},
};
use oxetcd_machine::v2_is_for_tree;
use oxetcd_metrics::{Metrics, PeerMetrics};
use oxetcd_peer::{OutgoingSnapshot, PeerHost, PeerObserver};
use prost::Message as _;
use std::{
    io,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};

/// Connects the transport to the raft loop and the member. After the member has stopped, messages are
/// dropped.
pub(crate) struct MemberHost {
    /// These two are weak, because the member owns the transport.
    pub(crate) sink: Weak<dyn Sink>,
    pub(crate) client: Weak<LogClient>,
    /// The raft loop. It ends before the transport only when the member stops.
    pub(crate) inbox: Inbox,
    /// The integrity gate, through which raft messages reach the inbox; `None` on an external database.
    pub(crate) gate: Option<Arc<PeerGate>>,
    /// This member's id.
    pub(crate) id: u64,
    /// Where snapshots are kept.
    pub(crate) snap_dir: PathBuf,
    /// Where traffic is counted.
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) backlog: BacklogLimit,
}

impl MemberHost {
    fn is_backlogged(&self) -> bool {
        let unapplied_bytes = self.client.upgrade().map_or(0, |client| client.unapplied_bytes());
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
            MessageType::MsgApp => self.metrics.appends.received(message.encoded_len() as u64),
            MessageType::MsgAppResp => self.metrics.appends.confirmed(message.from()),
            _ => {}
        }
        if let Some(gate) = &self.gate {
            let is_listed =
                |id| self.sink.upgrade().is_some_and(|sink| sink.state().members().get(id).is_some());
            gate.receive(message, &is_listed);
        }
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
        self.sink.upgrade().is_some_and(|sink| sink.state().members().is_removed(id))
    }

    fn has_v2(&self) -> bool {
        self.sink.upgrade().is_some_and(|sink| sink.state().v2().lock().needs_v2_support())
    }

    fn carries_v2(&self, message: &raftpb::Message) -> bool {
        message.entries.iter().filter_map(|entry| entry.data.as_ref()).any(v2_is_for_tree)
    }

    fn this_member_was_removed(&self) {
        if let Some(sink) = self.sink.upgrade() {
            sink.report(Event::Removed);
        }
    }

    fn open_snapshot(&self, _: &raftpb::Message) -> BoxFuture<'static, io::Result<OutgoingSnapshot>> {
        let sink = self.sink.upgrade();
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
        // Drops the metrics of removed members. Scrapes do this too, but the member may never be scraped.
        self.metrics.forget_removed(self.id, |id| self.is_removed(id));
        let peer = self.metrics.network.peer(self.id, id);
        Arc::new(Traffic { id, peer, metrics: self.metrics.clone() })
    }

    fn session(&self) -> Option<u64> {
        None
    }

    fn admits(&self, _: Option<u64>) -> bool {
        true
    }
}

/// Counts the traffic with one peer.
struct Traffic {
    id: u64,
    peer: PeerMetrics,
    metrics: Arc<Metrics>,
}

impl PeerObserver for Traffic {
    fn active(&self, active: bool) {
        self.peer.active.set(i64::from(active));
        if !active {
            self.peer.disconnects.inc();
            self.metrics.appends.lost(self.id);
        }
    }

    fn sent(&self, bytes: u64) {
        self.peer.sent_bytes.inc_by(bytes);
    }

    fn append_sent(&self, bytes: u64) {
        self.metrics.appends.sent(self.id, bytes);
    }

    fn send_failed(&self) {
        self.peer.send_failures.inc();
    }

    fn received(&self, bytes: u64) {
        self.peer.received_bytes.inc_by(bytes);
    }

    fn receive_failed(&self) {
        self.peer.receive_failures.inc();
    }

    fn round_trip(&self, time: Duration) {
        self.peer.round_trip.observe(time.as_secs_f64());
    }

    fn snapshot_sending(&self) {
        self.peer.snapshots_sending.inc();
    }

    fn snapshot_send_ended(&self, took: Option<Duration>) {
        self.peer.snapshots_sending.dec();
        match took {
            Some(took) => {
                self.peer.snapshots_sent.inc();
                self.peer.snapshot_send.observe(took.as_secs_f64());
            }
            None => self.peer.snapshot_send_failures.inc(),
        }
    }

    fn snapshot_written(&self, whole: Duration, sync: Duration) {
        self.metrics.disk.snap_db_save.observe(whole.as_secs_f64());
        self.metrics.disk.snap_db_fsync.observe(sync.as_secs_f64());
    }

    fn snapshot_receiving(&self) {
        self.peer.snapshots_receiving.inc();
    }

    fn snapshot_receive_ended(&self, took: Option<Duration>) {
        self.peer.snapshots_receiving.dec();
        match took {
            Some(took) => {
                self.peer.snapshots_received.inc();
                self.peer.snapshot_receive.observe(took.as_secs_f64());
            }
            None => self.peer.snapshot_receive_failures.inc(),
        }
    }
}

// Streams the current state, as a database file, to a member that lags too far behind.
//
// Raft is offered only an index and a term. The database is read when the message is sent, so it may be
// newer, and its metadata replace the message's. Nothing is retained in between. Concurrent writes are not
// delayed: a low-priority thread reads from a checkpoint, with backpressure from the network.

/// Send queue capacity, in chunks.
const QUEUE_CHUNKS: usize = 16;

/// A database that is being sent.
pub(crate) struct Outgoing {
    /// The snapshot's metadata and v2 store.
    pub(crate) snapshot: Snapshot,
    pub(crate) length_bytes: u64,
    /// The database file's bytes; the last chunk may be an error.
    pub(crate) chunks: mpsc::Receiver<io::Result<Bytes>>,
}

/// Opens a snapshot of the current state.
///
/// # Errors
/// When no thread can be started, or the engine cannot be read. The member stops only if a scan finds damage.
pub(crate) async fn open_snapshot(sink: Arc<dyn Sink>) -> io::Result<Outgoing> {
    let (opened, opening) = oneshot::channel();
    let (sender, chunks) = mpsc::channel(QUEUE_CHUNKS);
    background::with_low_priority("send-snapshot", move || {
        if let Err(error) = send(&*sink, opened, &sender) {
            tracing::warn!(%error, "failed to send database snapshot");
            // The receiver may have disconnected.
            let _ = sender.blocking_send(Err(io::Error::other(error)));
        }
    })?;
    let (snapshot, length_bytes) =
        opening.await.map_err(|_| io::Error::other("failed to open a snapshot"))?;
    Ok(Outgoing { snapshot, length_bytes, chunks })
}

fn send(
    sink: &dyn Sink,
    opened: oneshot::Sender<(Snapshot, u64)>,
    sender: &mpsc::Sender<io::Result<Bytes>>,
) -> Result<(), FatalError> {
    // The metadata and the file come from one view, so they have the same index. The view needs no sync: it
    // holds only committed entries, which this member would apply again after a crash.
    let export = sink.guarded_view()?;
    let snapshot = export.raft_snapshot()?;
    let file = export.snapshot_file()?;
    if opened.send((snapshot, file.bytes())).is_ok() {
        file.write(Sending(sender))?;
    }
    Ok(())
}

/// Writes the file's chunks to the send queue.
struct Sending<'a>(&'a mpsc::Sender<io::Result<Bytes>>);

impl io::Write for Sending<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, "the receiver has disconnected"))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
