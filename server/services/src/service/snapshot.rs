//! A snapshot for clients: the whole state as a bbolt file, streamed.
//!
//! The file is never on disk here. Its layout is planned in a first pass over a consistent view of the engine,
//! which gives its size; the second pass sends its bytes in order. At the end comes the SHA-256 of all of them.
//! Both passes read the engine only: writers do not notice.

use bytes::Bytes;
use futures::Stream;
use oxetcd_api::etcdserverpb::SnapshotResponse;
use oxetcd_datadir::ExportFailure;
use oxetcd_node::{background, net::Burst, open_view::OpenView};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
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
use tonic::Status;

/// Bytes of one message: what a client of any age can take.
const PIECE_BYTES: usize = 32 << 10;
/// Pieces that may wait for the client: a slow one must not fill the memory.
const WAITING: usize = 16;

/// A client that takes nothing for so long is given up. As long as it is served the engine keeps all that it is to get,
/// and what is written meanwhile makes the file grow.
const PATIENCE: Duration = Duration::from_secs(60);

type Piece = Result<SnapshotResponse, Status>;

/// The messages of one call.
pub(crate) struct Pieces {
    pieces: mpsc::Receiver<Piece>,
    /// The error that ends the stream. Kept out of the channel, so that a stalled client cannot block its sender.
    failure: Arc<Mutex<Option<Status>>>,
    burst: Burst,
}

impl Stream for Pieces {
    type Item = Piece;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Piece>> {
        ready!(self.burst.poll_yield(context));
        let piece = ready!(self.pieces.poll_recv(context));
        self.burst.add(PIECE_BYTES);
        Poll::Ready(piece.or_else(|| self.failure.lock().take().map(Err)))
    }
}

/// Streams a database.
///
/// # Errors
/// When no thread can be had for it.
pub(crate) fn pieces(export: OpenView) -> io::Result<Pieces> {
    pieces_within(export, PATIENCE)
}

fn pieces_within(export: OpenView, patience: Duration) -> io::Result<Pieces> {
    let (sender, pieces) = mpsc::channel(WAITING);
    let failure = Arc::new(Mutex::new(None));
    let (runtime, told) = (Handle::current(), Arc::clone(&failure));
    background::with_low_priority("snapshot", move || {
        let client = Client { sender, runtime, patience };
        if let Err(error) = send(&export, &client) {
            drop(export);
            tracing::warn!(error = %error, "snapshot was not sent whole");
            *told.lock() = Some(Status::unavailable(format!("etcdserver: {error}")));
        }
    })?;
    Ok(Pieces { pieces, failure, burst: Burst::default() })
}

/// Who gets the pieces.
struct Client {
    sender: mpsc::Sender<Piece>,
    runtime: Handle,
    patience: Duration,
}

impl Client {
    /// Waits until there is room for a piece.
    fn send(&self, message: SnapshotResponse) -> io::Result<()> {
        let sent = self.runtime.block_on(self.sender.send_timeout(Ok(message), self.patience));
        sent.map_err(|error| match error {
            SendTimeoutError::Closed(_) => io::Error::new(io::ErrorKind::BrokenPipe, "the client has gone"),
            SendTimeoutError::Timeout(_) => {
                let text = format!("the client has taken nothing for {:?}", self.patience);
                io::Error::new(io::ErrorKind::TimedOut, text)
            }
        })
    }
}

fn send(export: &OpenView, client: &Client) -> Result<(), ExportFailure> {
    let layout = export.plan()?;
    let (total, version) = (layout.bytes(), export.storage_version());
    tracing::info!("total-bytes" = total, "sending database snapshot to client");
    let out = export.write(layout, Sending { client, version, left: total, sha: Sha256::new() })?;
    let sha = Bytes::copy_from_slice(&out.sha.finalize());
    let last = SnapshotResponse { blob: sha, version: version.to_owned(), ..Default::default() };
    client.send(last).map_err(|error| ExportFailure::Bolt(error.into()))?;
    tracing::info!("total-bytes" = total, "successfully sent database snapshot to client");
    Ok(())
}

/// Cuts the file into messages.
struct Sending<'a> {
    client: &'a Client,
    version: &'a str,
    left: u64,
    sha: Sha256,
}

impl io::Write for Sending<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PIECE_BYTES)];
        self.sha.update(piece);
        self.left = self.left.saturating_sub(piece.len() as u64);
        let message = SnapshotResponse {
            remaining_bytes: self.left,
            blob: Bytes::copy_from_slice(piece),
            version: self.version.to_owned(),
            ..Default::default()
        };
        self.client.send(message)?;
        Ok(piece.len())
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
    async fn a_client_that_takes_nothing_holds_nothing() {
        let (engine, mut batch) = (Memory::new(), Batch::new());
        let conf_state = Some(br#"{"voters":[5],"auto_leave":false}"#.to_vec());
        let applied = Applied { index: 7, term: 2 };
        Notes { applied, conf_state, storage_version: None }.put_into(&mut batch);
        batch.put(Table::Key, vec![1; 17], vec![2; 2 * WAITING * PIECE_BYTES]);
        engine.commit(&batch, Durability::Buffered).expect("committed");
        let metrics = Metrics::new(MetricsLevel::default());
        let view = OpenView::of(&Arc::new(Buffer::new(Arc::new(engine))), &metrics).expect("a view");
        let mut pieces = pieces_within(view, Duration::from_millis(1)).expect("a thread");
        let let_go = async {
            while metrics.mvcc.open_reads.get() > 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), let_go).await.expect("the view is closed");
        let mut last = None;
        while let Some(piece) = pieces.next().await {
            last = Some(piece);
        }
        let told = last.expect("pieces").expect_err("not all of them");
        assert!(told.message().contains("has taken nothing for 1ms"), "{}", told.message());
    }
}
