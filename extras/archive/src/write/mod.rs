//! Archiving in a member. The apply loop appends to a bounded tail and never waits; the uploader's thread
//! drains it.

mod base;
mod batch;
mod member;
mod saved;
#[cfg(test)]
mod tests;

pub use batch::Batch;

use crate::{
    error::{Error, catch_panic},
    format::{Recipients, SavedTail},
    protocol::{Keys, Now, Settings, Tail, Uploader, complete},
    store::Store,
};
use futures::future::BoxFuture;
use member::Member;
use oxetcd_datadir::Export;
use oxetcd_machine::Machine;
use parking_lot::Mutex;
use std::{
    fs, io,
    ops::Deref,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// How long a stopping member waits for its last uploads.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a stopping member waits for retention's deletions, if everything is archived.
const RETENTION_STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before the uploader goes on after a panic.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A consistent view of the applied state.
pub type View = Box<dyn Deref<Target = Export> + Send>;

/// The member, as its archiver sees it.
pub trait Source: Send + Sync {
    /// The id of its cluster.
    fn cluster_id(&self) -> u64;

    /// Whether it believes that it leads. Safety does not depend on that.
    fn is_leader(&self) -> bool;

    /// Resolves once it has applied all entries committed before the call, with its applied index; `None`
    /// without a quorum.
    fn catch_up(&self) -> BoxFuture<'static, Option<u64>>;

    /// Publishes the member's name and URLs again, which appends a log entry but changes no state.
    fn announce(&self) -> BoxFuture<'static, ()>;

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
    /// Whether this member was forced into a new cluster. The old one may still run, so its history is not
    /// continued.
    pub is_forced: bool,
    /// Whether the recipients could not be read. Nothing is uploaded then.
    pub lacks_recipients: bool,
}

impl Options {
    fn settings(&self, cluster_id: u64) -> Settings {
        // Capped at about 70 years, so that sums cannot overflow.
        let us = |duration: Duration| duration.as_micros().min(1 << 51) as i64;
        Settings {
            cluster_id,
            interval_us: us(self.interval),
            base_interval_us: us(self.base_interval),
            retention_us: us(self.retention),
            keys: match &self.recipients {
                _ if self.lacks_recipients => Keys::Unreadable,
                recipients if recipients.is_empty() => Keys::None,
                recipients => Keys::Recipients(recipients.hash()),
            },
            is_forced: self.is_forced,
        }
    }
}

impl Default for Options {
    fn default() -> Self {
        Options {
            interval: Duration::from_secs(5),
            base_interval: Duration::from_secs(24 * 3600),
            retention: Duration::ZERO,
            recipients: Recipients::default(),
            is_forced: false,
            lacks_recipients: false,
        }
    }
}

/// The archive's progress, as one member knows it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Status {
    /// The age of the oldest change that cannot be restored yet; zero if there is none.
    pub age: Duration,
    /// The newest archived revision; 0 until one is known.
    pub revision: i64,
    /// The highest revision of any history, at the last listing.
    pub highest_revision: i64,
    /// Failed attempts to upload or delete.
    pub failures: u64,
    /// How often an object needed to restore the newest state was found missing.
    pub losses: u64,
}

/// The state that an archiver's threads share.
struct Context {
    store: Store,
    options: Options,
    began: Instant,
    tail: Mutex<Tail>,
    /// The file that the tail was loaded from, and the index of its last entry.
    loaded: Mutex<Option<(PathBuf, u64)>>,
}

impl Context {
    fn now(&self) -> Now {
        let wall_us =
            SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as i64 + 1);
        Now { wall_us, monotonic_us: self.began.elapsed().as_micros() as i64 }
    }

    /// Removes the tail file saved at the last shutdown, once its entries have left the tail. Until then,
    /// another start may need it.
    fn expire_loaded(&self) {
        let mut loaded = self.loaded.lock();
        if let Some((path, _)) =
            loaded.take_if(|(_, last)| self.tail.lock().mark(last.saturating_sub(1)).is_none())
        {
            let _ = fs::remove_file(path);
        }
    }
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
            began: Instant::now(),
            tail: Mutex::default(),
            loaded: Mutex::default(),
        };
        Archiver { context: Arc::new(context), uploader: Mutex::default() }
    }

    /// Begins to record a batch of entries, before `machine` applies them.
    pub fn batch<'a>(&'a self, machine: &'a Machine) -> Batch<'a> {
        Batch::new(&self.context, machine)
    }

    /// Notes that the member begins a read barrier. Call the result if the barrier passes: the entries after it
    /// were committed after this call. The times in the archive need a barrier about twice a second.
    pub fn begin_barrier(&self) -> impl FnOnce() + Send {
        let asked = self.context.now();
        move || self.context.tail.lock().confirm(asked)
    }

    /// Notes that a snapshot from the leader has replaced the state. Call it before readers see that state.
    pub fn skip(&self) {
        self.context.tail.lock().skip(self.context.now());
    }

    /// Writes the entries that are not archived to `path`, after [`Archiver::finish`]. A failure is only
    /// logged.
    pub fn save(&self, path: &Path, machine: &Machine) {
        self.context.loaded.lock().take();
        let Some(tail) = self.context.tail.lock().save(self.context.now()) else { return };
        let term = machine.applied().map_or(0, |applied| applied.term);
        if let Err(error) = saved::write(path, &SavedTail { term, ..tail }) {
            tracing::warn!(%error, "failed to keep the entries that are not archived");
        }
    }

    /// Continues from the file of [`Archiver::save`], if it ends where `machine` is. Call it before the first
    /// batch.
    pub fn load(&self, path: &Path, machine: &Machine) {
        let fits = |saved: &SavedTail| {
            let last = saved.records.last().unwrap_or(&saved.start);
            machine.applied().is_ok_and(|applied| (applied.index, applied.term) == (last.index, saved.term))
                && machine.store().revision() == last.revision
                && !self.context.options.is_forced
        };
        match saved::read(path).map(|saved| saved.filter(fits)) {
            Ok(Some(saved)) => {
                *self.context.loaded.lock() =
                    Some((path.to_owned(), saved.records.last().unwrap_or(&saved.start).index));
                return self.context.tail.lock().load(saved, self.context.now());
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "failed to read the entries that were not archived"),
        }
        let _ = fs::remove_file(path);
    }

    /// Starts uploading. Call it once the member has joined its cluster, and before it serves: it takes the
    /// view for its first base now, so that every later revision can be restored. Does not wait for the
    /// store.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn start(&self, source: Arc<dyn Source>) -> Result<(), Error> {
        let settings = self.context.options.settings(source.cluster_id());
        let member = Member { context: self.context.clone(), source };
        let mut uploader = Uploader::new(member, settings);
        let (stop, stopping) = mpsc::channel();
        let (running, ended) = mpsc::channel();
        let context = self.context.clone();
        thread::Builder::new().name("archive".into()).spawn(move || {
            let _running = running;
            let tick = Duration::from_micros(uploader.tick_us().unsigned_abs());
            // A panic must not stop the member: all members use the same store, and would stop together.
            loop {
                let stepped =
                    catch_panic(|| complete(uploader.step())).inspect_err(|panic| uploader.restart(panic));
                let pause = if stepped.is_ok() { tick } else { RESTART_DELAY };
                if stopping.recv_timeout(pause) != Err(mpsc::RecvTimeoutError::Timeout) {
                    break;
                }
                context.expire_loaded();
            }
            let finished = catch_panic(|| {
                while !complete(uploader.finish()) {
                    thread::sleep(Duration::from_millis(1));
                }
            });
            if let Err(error) = finished {
                tracing::error!(%error, "the last upload to the archive failed; please report this bug");
            }
            drop(uploader);
        })?;
        *self.uploader.lock() = Some((stop, ended));
        Ok(())
    }

    /// Uploads the rest, after the last entry was applied. Gives up if the store fails or takes too long.
    pub fn finish(&self) {
        let Some((stop, ended)) = self.uploader.lock().take() else { return };
        drop(stop);
        if self.status().age.is_zero() {
            if !self.context.options.retention.is_zero() {
                let _ = ended.recv_timeout(RETENTION_STOP_TIMEOUT);
            }
            self.context.store.cancel();
        }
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

    /// The archive's progress.
    pub fn status(&self) -> Status {
        let tail = self.context.tail.lock();
        let age_us = tail.age_us(self.context.now()).map_or(0, |age_us| age_us.max(1));
        Status {
            age: Duration::from_micros(age_us.unsigned_abs()),
            revision: tail.health.revision,
            highest_revision: tail.health.highest_revision,
            failures: tail.health.failures,
            losses: tail.health.losses,
        }
    }
}
