//! Streams the current state, as a database file, to a member that lags too far behind.
//!
//! Raft is offered only an index and a term. The database is read when the message is sent, so it may be
//! newer, and its metadata replace the message's. Nothing is retained in between. Concurrent writes are not
//! delayed: a low-priority thread reads from a checkpoint, with backpressure from the network.

use crate::{FatalError, log::Sink, overload::background};
use bytes::Bytes;
use oxetcd_consensus::raftpb::Snapshot;
use std::{io, sync::Arc};
use tokio::sync::{mpsc, oneshot};

/// Send queue capacity, in chunks.
const QUEUE_CHUNKS: usize = 16;

/// A database that is being sent.
pub(super) struct Outgoing {
    /// The snapshot's metadata and v2 store.
    pub(super) snapshot: Snapshot,
    pub(super) length_bytes: u64,
    /// The database file's bytes; the last chunk may be an error.
    pub(super) chunks: mpsc::Receiver<io::Result<Bytes>>,
}

/// Opens a snapshot of the current state.
///
/// # Errors
/// When no thread can be started, or the engine cannot be read. The member stops only if a scan finds damage.
pub(super) async fn open_snapshot(sink: Arc<dyn Sink>) -> io::Result<Outgoing> {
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
