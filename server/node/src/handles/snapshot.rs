//! A snapshot for clients: the whole state as a bbolt file, streamed.
//!
//! The file is never on disk here. It is planned on a consistent view of the engine, which gives its size,
//! and then sent in order. At the end comes the SHA-256 of all its bytes. Writers are not delayed.

use super::response::UNREAD_TIMEOUT;
use crate::{Error, database::OpenView, overload::background};
use futures::Stream;
use oxetcd_api::etcdserverpb::SnapshotResponse;
use oxetcd_datadir::ExportFailure;
use oxetcd_transport::server::Burst;
use parking_lot::Mutex;
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::mpsc::{self, error::SendTimeoutError},
};

/// The size of one message. gRPC's clients accept 4 MiB by default.
const CHUNK_BYTES: usize = 128 << 10;
/// Chunks that are queued together, which saves waking two threads for each.
const BLOCK_CHUNKS: usize = 2;
/// Send queue capacity, in chunks.
const QUEUE_CHUNKS: usize = 2 * BLOCK_CHUNKS;

type Chunk = Result<SnapshotResponse, Error>;

/// The chunks of a snapshot. The stream ends after an error.
pub struct SnapshotStream {
    blocks: mpsc::Receiver<Vec<SnapshotResponse>>,
    block: std::vec::IntoIter<SnapshotResponse>,
    /// The error that ends the stream. Kept out of the channel, so that a stalled client cannot block its
    /// sender.
    failure: Arc<Mutex<Option<Error>>>,
    burst: Burst,
}

impl Stream for SnapshotStream {
    type Item = Chunk;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Chunk>> {
        ready!(self.burst.poll_yield(context));
        if self.block.len() == 0 {
            self.block = ready!(self.blocks.poll_recv(context)).unwrap_or_default().into_iter();
        }
        let chunk = self.block.next().map(Ok);
        self.burst.add(CHUNK_BYTES);
        Poll::Ready(chunk.or_else(|| self.failure.lock().take().map(Err)))
    }
}

/// Streams a database from a thread of its own. Until the end, the engine cannot reuse its pages, so
/// concurrent writes grow the file.
pub(super) fn stream(export: OpenView) -> Result<SnapshotStream, Error> {
    stream_with_timeout(export, UNREAD_TIMEOUT)
}

fn stream_with_timeout(export: OpenView, timeout: Duration) -> Result<SnapshotStream, Error> {
    let (sender, blocks) = mpsc::channel(QUEUE_CHUNKS / BLOCK_CHUNKS);
    // The thread overwrites this error when it finishes, so the error remains only after a panic.
    let failure = Arc::new(Mutex::new(Some(Error::Panicked)));
    let runtime = Handle::current();
    let reported = Arc::clone(&failure);
    background::with_low_priority("snapshot", move || {
        let client = Client { sender, runtime, timeout };
        let sent = send(&export, &client);
        drop(export);
        *reported.lock() = sent.err().map(|error| {
            // The bbolt writer wraps the stream's errors as file errors, so the underlying cause is logged.
            let cause = std::error::Error::source(&error).unwrap_or(&error);
            tracing::warn!(error = %cause, "failed to send the snapshot");
            Error::Snapshot(Box::new(error))
        });
    })
    .map_err(Error::Spawn)?;
    Ok(SnapshotStream { blocks, block: Vec::new().into_iter(), failure, burst: Burst::default() })
}

/// The sending end of the stream.
struct Client {
    sender: mpsc::Sender<Vec<SnapshotResponse>>,
    runtime: Handle,
    timeout: Duration,
}

impl Client {
    /// Waits until the queue accepts a block of chunks.
    fn send(&self, block: Vec<SnapshotResponse>) -> io::Result<()> {
        let sent = self.runtime.block_on(self.sender.send_timeout(block, self.timeout));
        sent.map_err(|error| match error {
            SendTimeoutError::Closed(_) => {
                io::Error::new(io::ErrorKind::BrokenPipe, "the client disconnected")
            }
            SendTimeoutError::Timeout(_) => {
                let text = format!("the client has read nothing for {:?}", self.timeout);
                io::Error::new(io::ErrorKind::TimedOut, text)
            }
        })
    }
}

fn send(export: &OpenView, client: &Client) -> Result<(), ExportFailure> {
    let file = export.snapshot_file()?;
    let total = file.bytes();
    let version = export.storage_version();
    tracing::info!("total-bytes" = total, "sending database snapshot to client");
    let sending = Sending { client, version, left: total, chunk: Vec::new(), block: Vec::new() };
    let out = file.write_with_checksum(sending)?;
    if !out.block.is_empty() {
        client.send(out.block).map_err(|error| ExportFailure::Bolt(error.into()))?;
    }
    tracing::info!("total-bytes" = total, "successfully sent database snapshot to client");
    Ok(())
}

/// Cuts the file into messages. `left` does not count the checksum, which therefore gets a message of its
/// own, as in etcd.
struct Sending<'a> {
    client: &'a Client,
    version: &'a str,
    left: u64,
    chunk: Vec<u8>,
    block: Vec<SnapshotResponse>,
}

impl io::Write for Sending<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = CHUNK_BYTES - self.chunk.len();
        let taken = &bytes[..bytes.len().min(room)];
        self.left = self.left.saturating_sub(taken.len() as u64);
        self.chunk.reserve_exact(room);
        self.chunk.extend_from_slice(taken);
        if self.chunk.len() == CHUNK_BYTES || self.left == 0 {
            self.block.push(SnapshotResponse {
                remaining_bytes: self.left,
                blob: std::mem::take(&mut self.chunk).into(),
                version: self.version.to_owned(),
                ..Default::default()
            });
        }
        if self.block.len() == BLOCK_CHUNKS {
            self.client.send(std::mem::take(&mut self.block))?;
        }
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt as _;
    use oxetcd_machine::meta::{Applied, Notes};
    use oxetcd_metrics::{Metrics, MetricsLevel};
    use oxetcd_storage::{Batch, Buffer, Durability, Engine, Memory, Table};

    #[tokio::test]
    async fn a_stalled_client_releases_its_view() {
        let engine = Memory::new();
        let mut batch = Batch::new();
        let conf_state = Some(br#"{"voters":[5],"auto_leave":false}"#.to_vec());
        let applied = Applied { index: 7, term: 2 };
        Notes { applied, conf_state, storage_version: None }.put_into(&mut batch);
        batch.put(Table::Key, vec![1; 17], vec![2; 2 * QUEUE_CHUNKS * CHUNK_BYTES]);
        engine.commit(&batch, Durability::Buffered).expect("committed");
        let metrics = Metrics::new(MetricsLevel::default());
        let view = OpenView::of(&Arc::new(Buffer::new(Arc::new(engine))), &metrics).expect("a view");
        let mut chunks = stream_with_timeout(view, Duration::from_millis(1)).expect("a thread");
        let released = async {
            while metrics.mvcc.open_reads.get() > 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), released).await.expect("the view is closed");
        let mut last = None;
        while let Some(chunk) = chunks.next().await {
            last = Some(chunk);
        }
        let reported = last.expect("chunks").expect_err("not all of them");
        assert!(reported.to_string().contains("has read nothing for 1ms"), "{reported}");
    }
}
