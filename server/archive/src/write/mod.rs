//! Archiving in a member. The apply loop appends to a bounded [`tail`] and never waits; the [`uploader`] thread drains it.

mod base;
mod batch;
mod clock;
mod lineage;
mod retention;
mod tail;
mod uploader;

pub use batch::Batch;

use crate::{error::Error, format::Recipients, store::Store};
use clock::Clock;
use futures::future::BoxFuture;
use oxetcd_datadir::Export;
use oxetcd_machine::Machine;
use parking_lot::Mutex;
use std::{
    io,
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};
use tail::Tail;
use uploader::Uploader;

/// How long a stopping member waits for its last uploads.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// A consistent view of the applied state.
pub type View = Box<dyn Deref<Target = Export> + Send>;

/// The member, as its archiver sees it.
pub trait Source: Send + Sync {
    /// The id of its cluster.
    fn cluster_id(&self) -> u64;

    /// Whether it believes that it leads. Safety does not depend on that.
    fn is_leader(&self) -> bool;

    /// Resolves once it has applied all entries committed before the call, with its applied index; `None` without a quorum.
    fn catch_up(&self) -> BoxFuture<'static, Option<u64>>;

    /// Its state machine.
    fn machine(&self) -> Arc<Machine>;

    /// A view of its state as of now.
    ///
    /// # Errors
    /// When the engine fails.
    fn view(&self) -> oxetcd_storage::Result<View>;

    /// Runs `work` on a thread of low priority.
    ///
    /// # Errors
    /// When the thread cannot be started.
    fn spawn_background(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<()>;
}

/// The settings of an [`Archiver`].
#[non_exhaustive]
pub struct Options {
    /// How long a change may wait for its upload.
    pub interval: Duration,
    /// The time between base snapshots of a cluster that changes.
    pub base_interval: Duration,
    /// How far back restores must reach; zero keeps everything.
    pub retention: Duration,
    /// The keys to encrypt to.
    pub recipients: Recipients,
    /// Whether this member was forced into a new cluster. The old one may still run, so its history is not continued.
    pub is_forced: bool,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            interval: Duration::from_secs(5),
            base_interval: Duration::from_secs(24 * 3600),
            retention: Duration::ZERO,
            recipients: Recipients::default(),
            is_forced: false,
        }
    }
}

/// How far the archive is, as one member knows it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Status {
    /// The age of the oldest change that cannot be restored yet; zero if there is none.
    pub age: Duration,
    /// The newest archived revision; 0 until one is known.
    pub revision: i64,
    /// Failed attempts to upload or delete.
    pub failures: u64,
}

/// The state that an archiver's threads share.
struct Context {
    store: Store,
    options: Options,
    clock: Clock,
    tail: Mutex<Tail>,
    /// Since when the uploaded log has lacked a base.
    baseless_since: Mutex<Option<Instant>>,
    revision: AtomicI64,
    failures: AtomicU64,
}

/// Archives the log of one member. Every member runs one, and normally only the leader's uploads.
pub struct Archiver {
    context: Arc<Context>,
    /// Dropping the sender asks the uploader to finish; the receiver disconnects when it has.
    uploader: Mutex<Option<(mpsc::Sender<()>, mpsc::Receiver<()>)>>,
}

impl Archiver {
    /// An archiver that collects entries, and uploads them after [`Archiver::start`].
    pub fn new(store: Store, options: Options) -> Archiver {
        let context = Context {
            store,
            options,
            clock: Clock::new(),
            tail: Mutex::default(),
            baseless_since: Mutex::default(),
            revision: AtomicI64::default(),
            failures: AtomicU64::default(),
        };
        Archiver { context: Arc::new(context), uploader: Mutex::default() }
    }

    /// Begins to record a batch of entries, before `machine` applies them.
    pub fn batch<'a>(&'a self, machine: &'a Machine) -> Batch<'a> {
        Batch::new(&self.context, machine)
    }

    /// Starts uploading. Call it once the member has joined its cluster, and before it serves: a leader takes the view for
    /// its first base now, so that every later revision can be restored. Does not wait for the store.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn start(&self, source: Arc<dyn Source>) -> Result<(), Error> {
        let uploader = Uploader::new(self.context.clone(), source);
        let ((stop, stopping), (running, ended)) = (mpsc::channel(), mpsc::channel());
        thread::Builder::new().name("archive".into()).spawn(move || {
            let _running = running;
            uploader.run(&stopping);
        })?;
        *self.uploader.lock() = Some((stop, ended));
        Ok(())
    }

    /// Uploads the rest, after the last entry was applied. Gives up if the store fails or takes too long.
    pub fn finish(&self) {
        let Some((stop, ended)) = self.uploader.lock().take() else { return };
        drop(stop);
        if ended.recv_timeout(STOP_TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout) {
            tracing::warn!(timeout = ?STOP_TIMEOUT, "stopping before the last upload to the archive has finished");
        }
        self.abort();
    }

    /// Cancels all uploads. Does not block.
    pub fn abort(&self) {
        self.context.store.cancel();
        self.uploader.lock().take();
    }

    /// How far the archive is.
    pub fn status(&self) -> Status {
        let context = &self.context;
        let pending_since = context.tail.lock().pending_since();
        let since = pending_since.into_iter().chain(*context.baseless_since.lock()).min();
        Status {
            age: since.map(|since| since.elapsed()).unwrap_or_default(),
            revision: context.revision.load(Ordering::Relaxed),
            failures: context.failures.load(Ordering::Relaxed),
        }
    }
}
