//! Receives a database into a temporary file, which is renamed once it is complete and durable.

use super::{BLOCKS_PATH, LENGTH_HEADER, blocks::Decoder, input::Input};
use crate::{
    codec::{CodecError, MessageDecoder, SNAPSHOT_MESSAGE_LIMIT_BYTES},
    headers::Rejection,
};
use bytes::{Bytes, BytesMut};
use http::{Request, StatusCode};
use http_body::Body;
use oxetcd_consensus::raftpb::{Message, MessageType};
use oxetcd_hooks::{CodePath, Limit};
use std::{
    fmt, io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};
use tokio::{
    fs::{self, File},
    io::AsyncWriteExt,
    task::JoinHandle,
};

/// Size of the write buffer.
const WRITE_BYTES: usize = 1 << 20;
/// Bytes between the starts of two syncs. Up to about twice as many are unsynced, which bounds the delay of
/// other processes' syncs and the dirty pages of a small container. This member's own WAL is normally idle
/// until the snapshot has arrived.
const SYNC_BYTES: usize = 8 << 20;

/// Why a snapshot was not received. Displays the response text.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReceiveError {
    #[error("failed to decode raft message ({0})")]
    Read(#[source] io::Error),
    #[error("failed to decode raft message ({0})")]
    Decode(#[from] CodecError),
    #[error("failed to decode raft message (unexpected EOF)")]
    Truncated,
    #[error("wrong raft message type")]
    WrongType,
    #[error("failed to decode raft message (no snapshot in it)")]
    NoSnapshot,
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("failed to save KV snapshot ({0})")]
    Save(#[source] io::Error),
    #[error(
        "failed to save KV snapshot (no space left on device: it takes {needed_bytes} bytes, and {free_bytes} are free)"
    )]
    NoRoom { needed_bytes: u64, free_bytes: u64 },
    #[error("the member is stopping")]
    Stopping,
}

impl ReceiveError {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            ReceiveError::Save(_) | ReceiveError::NoRoom { .. } | ReceiveError::Stopping => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

/// A fully received snapshot. Its database is still a temporary file, and may not be durable.
pub(crate) struct Received {
    pub(crate) message: Message,
    /// The length of the request's body.
    pub(crate) wire_bytes: u64,
    path: PathBuf,
    file: File,
    temp: TempFile,
    bytes: u64,
    begun: Instant,
}

/// A database on disk.
pub(crate) struct Saved {
    /// Its length.
    pub(crate) bytes: u64,
    /// Time from the first byte to the rename.
    pub(crate) took: Duration,
    /// Duration of the final sync.
    pub(crate) sync: Duration,
}

/// Reads the message, and writes the database to a temporary file beside the path that `accept` returns.
pub(crate) async fn receive<B>(
    request: Request<B>,
    accept: impl FnOnce(&Message) -> Result<PathBuf, ReceiveError>,
) -> Result<Received, ReceiveError>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    let announced = request.headers().get(LENGTH_HEADER).and_then(|value| value.to_str().ok()?.parse().ok());
    let blocks = (request.uri().path() == BLOCKS_PATH).then(Decoder::default);
    let mut input = Input::new(request.into_body());
    let message = read_message(&mut input).await?;
    if message.r#type() != MessageType::MsgSnap {
        return Err(ReceiveError::WrongType);
    }
    let path = accept(&message)?;
    if let Some((needed_bytes, free_bytes)) = announced.zip(path.parent().and_then(oxetcd_fs::free_bytes))
        && needed_bytes > free_bytes
    {
        return Err(ReceiveError::NoRoom { needed_bytes, free_bytes });
    }
    write(&mut input, blocks, message, path).await.map_err(ReceiveError::Save)
}

impl Received {
    /// Syncs the database and renames it to its final path.
    pub(crate) async fn save(self) -> Result<Saved, ReceiveError> {
        let Received { path, file, temp, bytes, begun, .. } = self;
        let syncing = Instant::now();
        file.sync_all().await.map_err(ReceiveError::Save)?;
        let sync = syncing.elapsed();
        drop(file);
        temp.finish(&path).await.map_err(ReceiveError::Save)?;
        Ok(Saved { bytes, took: begun.elapsed(), sync })
    }
}

async fn read_message<B>(input: &mut Input<B>) -> Result<Message, ReceiveError>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    let mut decoder = MessageDecoder::with_limit(SNAPSHOT_MESSAGE_LIMIT_BYTES);
    loop {
        if let Some(message) = decoder.next_message()? {
            input.unread = decoder.into_rest().freeze();
            return Ok(message);
        }
        match input.up_to(usize::MAX).await.map_err(ReceiveError::Read)? {
            Some(data) => decoder.extend(&data),
            None => return Err(ReceiveError::Truncated),
        }
    }
}

async fn write<B>(
    input: &mut Input<B>,
    mut blocks: Option<Decoder>,
    message: Message,
    path: PathBuf,
) -> io::Result<Received>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    let begun = Instant::now();
    let (mut file, temp) = create(path.parent().unwrap_or(Path::new("."))).await?;
    let mut bytes = 0;
    let mut buffer = BytesMut::new();
    let mut sync = BackgroundSync::default();
    loop {
        let next = match &mut blocks {
            Some(blocks) => blocks.next(input).await?,
            None => input.up_to(usize::MAX).await?,
        };
        if let Some(data) = &next {
            bytes += data.len() as u64;
            buffer.extend_from_slice(data);
        }
        if buffer.len() >= Limit::ReceiveWriteBytes.cap(WRITE_BYTES) || next.is_none() {
            file.write_all(&buffer).await?;
            sync.wrote(&mut file, buffer.len()).await?;
            buffer.clear();
        }
        if next.is_none() {
            break;
        }
    }
    file.flush().await?;
    sync.wait().await?;
    Ok(Received { message, wire_bytes: input.received_bytes, path, file, temp, bytes, begun })
}

/// Syncs what was written while more is received, so that the network and the disk work at the same time.
#[derive(Default)]
struct BackgroundSync {
    unsynced_bytes: usize,
    running: Option<JoinHandle<io::Result<()>>>,
}

impl BackgroundSync {
    /// Counts bytes written to `file`. When a sync is due, waits for the previous one and starts it.
    async fn wrote(&mut self, file: &mut File, bytes: usize) -> io::Result<()> {
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes < Limit::ReceiveSyncBytes.cap(SYNC_BYTES) {
            return Ok(());
        }
        CodePath::ReceiveSyncedEarly.taken();
        self.unsynced_bytes = 0;
        self.wait().await?;
        file.flush().await?;
        let file = file.try_clone().await?;
        self.running = Some(tokio::spawn(async move { file.sync_data().await }));
        Ok(())
    }

    /// Waits for the running sync, and returns its result. No result may be ignored: the kernel reports a
    /// lost write only once, so the final sync would succeed on a file with a hole.
    async fn wait(&mut self) -> io::Result<()> {
        match self.running.take() {
            Some(running) => running.await?,
            None => Ok(()),
        }
    }
}

/// A temporary file, removed on drop unless it was renamed.
struct TempFile {
    path: Option<PathBuf>,
}

async fn create(directory: &Path) -> io::Result<(File, TempFile)> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).await?;
    loop {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        // Startup removes files with this prefix, in this program and in etcd.
        let path = directory.join(format!("db.tmp.received-{}-{number}", std::process::id()));
        let mut options = File::options();
        match options.write(true).create_new(true).mode(0o600).open(&path).await {
            Ok(file) => return Ok((file, TempFile { path: Some(path) })),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
}

impl TempFile {
    /// Renames the synced file to `path`, and syncs the directory so that the name is durable too.
    async fn finish(mut self, path: &Path) -> io::Result<()> {
        let Some(temp) = &self.path else { return Ok(()) };
        fs::rename(temp, path).await?;
        self.path = None;
        File::open(path.parent().unwrap_or(Path::new("."))).await?.sync_all().await
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        if let Some(path) = &self.path {
            let _ = std::fs::remove_file(path);
        }
    }
}
