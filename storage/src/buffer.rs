//! The write buffer, which holds applied changes in memory until they are committed to the engine.
//!
//! An engine commit is slow, and applying a log entry must not wait for one. It need not wait, because the
//! entry is already durable in the write-ahead log (WAL). After a crash, the member replays the WAL from the
//! applied index that the engine has stored. That is correct only if the engine holds exactly the changes up
//! to that index, which this module ensures.
//!
//! # Terms
//! * A *step* ([`Step`]) is a group of writes that reaches the engine in one commit. A member writes the
//!   changes of some entries, and the index of the last of them, in one step.
//! * A *layer* is a sorted map of changes for each table. A change is a new value or a deletion.
//! * The *open* layer receives all writes. A commit *seals* it between two steps: the layer becomes
//!   immutable, and an empty one takes its place. Steps continue while the engine writes the sealed layer.
//!
//! ```text
//!   writes -> [ open layer ] -> sealed layer -> engine
//!   reads  ->   first          second           last
//! ```
//!
//! # Invariants
//! * A layer contains only whole steps when it is sealed, so the stored applied index matches the data.
//! * At most one layer is sealed, and layers are committed in the order in which they were sealed.
//! * A layer is dropped only after its commit, and readers check the layers before the engine. A change that
//!   a reader misses in the layers is therefore in the engine.
//! * An aborted step ([`Step::fail`], or a panic) leaves a partial change in the open layer. That layer is
//!   never sealed: all further commits fail, and the member recovers from its WAL.
//!
//! There is one exception to the atomic commit of a layer. The deletions of a compaction may reach the engine
//! ahead of the rest; `Buffer::prepare_compaction` says why that is safe.
//!
//! The lock order is `commit`, `step`, `layers`.

mod step;

pub use step::Step;

use crate::{
    Batch, Checkpoint, Durability, Engine, Error, Op, Result, Size, Table, Visit, VisitFound,
    checksum::{self, AUTH_TABLES, Checksum, Keeper, Tally, revision_of},
    pieces::commit_in_pieces,
    sorted_map::SortedMap,
};
use bytes::Bytes;
use parking_lot::{Mutex, ReentrantMutex, RwLock};
use std::{
    iter::Peekable,
    ops::ControlFlow,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

/// The changes of one table, by key. `None` is a deletion, which hides the key in the older layer and in the
/// engine.
type Map = SortedMap<Option<Bytes>>;

/// Changes that the engine does not have yet.
#[derive(Default)]
struct Layer {
    tables: [Map; Table::ALL.len()],
    pending: Pending,
    /// What the sealed layer does to the checksum. It is computed only once, because a commit that fails may
    /// have deleted some of the records.
    checksum_change: OnceLock<checksum::Change>,
}

impl Layer {
    /// The change of `key`, if this layer has one; the inner `None` is a deletion.
    fn get(&self, table: Table, key: &[u8]) -> Option<&Option<Bytes>> {
        let map = &self.tables[table.index()];
        // Skip the search if the key precedes the whole layer. That is the common case: records are keyed by
        // revision, most reads are for old revisions, and a layer holds mostly new ones.
        if key < &map.first_key()?[..] { None } else { map.get(key) }
    }

    fn write(&mut self, table: Table, key: Bytes, value: Option<Bytes>) {
        debug_assert!(
            self.checksum_change.get().is_none(),
            "a layer does not change once its commit has begun"
        );
        self.pending.ops += 1;
        self.pending.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        self.tables[table.index()].insert(key, value);
    }

    /// The changes as a batch in key order. [`commit_in_pieces`] relies on that order.
    fn to_batch(&self) -> Batch {
        let ops = |table: Table| {
            let entries = self.tables[table.index()].iter();
            entries.map(move |(key, value)| Op { table, key: key.clone(), value: value.clone() })
        };
        let batch: Batch = Table::ALL.into_iter().flat_map(ops).collect();
        debug_assert!(
            batch.ops().is_sorted_by(|a, b| a.table != b.table || a.key < b.key),
            "a layer's batch has each key once, in key order"
        );
        batch
    }

    /// What the layer does to the checksum of `engine`, from which it reads the records that it deletes or
    /// replaces.
    fn checksum_change(&self, engine: &dyn Engine) -> Result<checksum::Change> {
        if let Some(change) = self.checksum_change.get() {
            return Ok(*change);
        }
        let mut change = checksum::Change::default();
        let mut deleted = Vec::new();
        for (key, record) in self.tables[Table::Key.index()].iter() {
            match record {
                Some(record) => {
                    change.added.add(key, record);
                    change.revision = revision_of(key);
                }
                None => deleted.push(&key[..]),
            }
        }
        change.deletions = deleted.len() as u64;
        if !deleted.is_empty() {
            engine.get_many(Table::Key, &deleted, &mut |at, record| {
                change.removed.add(deleted[at], record.unwrap_or_default());
                ControlFlow::Continue(())
            })?;
        }
        for table in AUTH_TABLES {
            for (key, record) in self.tables[table.index()].iter() {
                change.auth_removed.add_auth(
                    table,
                    key,
                    engine.get(table, key)?.as_deref().unwrap_or_default(),
                );
                change.auth_added.add_auth(table, key, record.as_deref().unwrap_or_default());
            }
        }
        Ok(*self.checksum_change.get_or_init(|| change))
    }
}

#[derive(Default)]
struct Layers {
    /// The layer that steps write to.
    open: Layer,
    /// The layer that is being committed, or whose commit has failed. It is older than `open`.
    sealed: Option<Arc<Layer>>,
    /// The number of layers sealed so far. A scan uses it to notice that a commit has overtaken it.
    seals: u64,
}

impl Layers {
    /// The newest change of `key`, if a layer has one; the inner `None` is a deletion.
    fn get(&self, table: Table, key: &[u8]) -> Option<&Option<Bytes>> {
        let sealed = || self.sealed.as_ref().and_then(|layer| layer.get(table, key));
        self.open.get(table, key).or_else(sealed)
    }
}

/// The size of the uncommitted changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pending {
    /// Number of changes written.
    pub ops: usize,
    /// Bytes of their keys and values.
    pub bytes: usize,
}

/// The open write batch over an engine. Writes are readable at once, and reach the engine only when the
/// caller runs [`Buffer::commit`]. There is no background thread: dropping the buffer discards what is
/// pending.
///
/// # Examples
/// ```
/// use oxetcd_storage::{Buffer, Durability, Memory, Table};
/// use std::sync::Arc;
///
/// let buffer = Buffer::new(Arc::new(Memory::new()));
/// buffer.begin().put(Table::Key, "job", "queued");
/// assert!(buffer.get(Table::Key, b"job")?.is_some());
/// assert!(buffer.engine().get(Table::Key, b"job")?.is_none());
///
/// buffer.commit(Durability::Synced)?;
/// assert!(buffer.engine().get(Table::Key, b"job")?.is_some());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Buffer {
    /// See [`Buffer::keep_checksum`].
    checksum: OnceLock<Arc<Checksum>>,
    engine: Arc<dyn Engine>,
    layers: RwLock<Layers>,
    /// Each step holds this lock, and sealing takes it, so that no step is split between two layers. No
    /// thread locks it twice. It is reentrant only because that type knows its owner, so that a thread which
    /// would wait for itself gets an error instead of a deadlock.
    step: ReentrantMutex<()>,
    /// Held during a whole commit, so that layers reach the engine one at a time and in order.
    commit: Mutex<()>,
    /// Whether the engine got a buffered commit after the last sync. It changes only under the lock `commit`.
    /// It covers only the commits of this buffer; whoever commits to the engine directly has to sync too.
    needs_sync: AtomicBool,
    /// Why a step was aborted, if one was. Once this is set, no layer is sealed again.
    failure: OnceLock<String>,
    /// See [`Buffer::observe_commits`].
    observer: OnceLock<Box<dyn Fn(Duration) + Send + Sync>>,
    /// Whether a compaction's deletions may be committed ahead of the rest of their layer. Set by
    /// [`Buffer::prepare_compaction`].
    commits_in_pieces: AtomicBool,
}

impl std::fmt::Debug for Buffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Buffer").finish_non_exhaustive()
    }
}

impl Buffer {
    /// An empty buffer over `engine`.
    pub fn new(engine: Arc<dyn Engine>) -> Self {
        Buffer {
            checksum: OnceLock::new(),
            engine,
            layers: RwLock::default(),
            step: ReentrantMutex::new(()),
            commit: Mutex::new(()),
            needs_sync: AtomicBool::new(false),
            failure: OnceLock::new(),
            observer: OnceLock::new(),
            commits_in_pieces: AtomicBool::new(false),
        }
    }

    /// Reports the duration of every commit to `observer`, including those that a checkpoint or a
    /// defragmentation makes. A buffer keeps its first observer.
    #[doc(hidden)]
    pub fn observe_commits(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
    }

    /// Updates the checksum with each commit from now on. `tally` describes the engine as it
    /// is, and no record may be pending. A buffer keeps its first checksum.
    #[doc(hidden)]
    pub fn keep_checksum(&self, tally: Tally, keeper: Box<dyn Keeper>) {
        self.checksum.get_or_init(|| Arc::new(Checksum::new(tally, keeper)));
    }

    /// The checksum, if one is kept.
    #[doc(hidden)]
    pub fn checksum(&self) -> Option<&Checksum> {
        self.checksum.get().map(Arc::as_ref)
    }

    /// Reads the auth tables, and compares them with the checksum, if one is kept. Call it outside any step.
    ///
    /// # Errors
    /// When the engine fails, and [`Error::Corrupt`] if they differ.
    #[doc(hidden)]
    pub fn verify_auth(&self) -> Result<()> {
        let Some(checksum) = self.checksum() else { return Ok(()) };
        if checksum.current().auth_sum == checksum::auth_sum(&*self.engine)? {
            return Ok(());
        }
        // A commit may have changed the tables while they were read, so they are read again between commits.
        let _committing = self.commit.lock();
        if self.layers.read().sealed.is_some() {
            // The last commit has failed, so the engine may or may not have its changes.
            return Ok(());
        }
        checksum.verify_auth(checksum.current(), checksum::auth_sum(&*self.engine)?)
    }

    /// The underlying engine, which lacks the pending changes.
    pub fn engine(&self) -> &Arc<dyn Engine> {
        &self.engine
    }

    /// The value of `key`, pending changes included.
    ///
    /// # Errors
    /// As [`Engine::get`].
    pub fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        // The layers must be checked first. In the other order, a commit between the two lookups could move
        // the change from a layer to the engine, and both lookups would miss it.
        if let Some(change) = self.layers.read().get(table, key) {
            return Ok(change.clone());
        }
        self.engine.get(table, key)
    }

    /// As [`Engine::get_many`], pending changes included; visited in the order of `keys`. The engine gets all
    /// other keys in one call, so that it can read them concurrently.
    ///
    /// # Errors
    /// As [`Engine::get`].
    pub fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        // Copy the pending changes with their positions in `keys`, so that no lock is held during the visits.
        let changes: Vec<(usize, Option<Bytes>)> = {
            let layers = self.layers.read();
            let change = |(at, key): (usize, &&[u8])| Some((at, layers.get(table, key)?.clone()));
            keys.iter().enumerate().filter_map(change).collect()
        };
        if changes.is_empty() {
            return self.engine.get_many(table, keys, visit);
        }
        // The engine is asked for the remaining keys. `places[n]` is the position of `stored[n]` in `keys`.
        let mut changed = changes.iter().map(|(at, _)| *at).peekable();
        let (places, stored): (Vec<usize>, Vec<&[u8]>) =
            keys.iter().copied().enumerate().filter(|(at, _)| changed.next_if_eq(at).is_none()).unzip();
        let mut changes = changes.iter().peekable();
        // Visits the pending changes that precede `stored[number]` in `keys`, or all that are left if there
        // is no such key. Calling it between the engine's results restores the order of `keys`.
        let mut visit_changes = |number: usize, visit: &mut VisitFound<'_>| {
            let end = places.get(number).copied().unwrap_or(keys.len());
            std::iter::from_fn(|| changes.next_if(|(at, _)| *at < end))
                .try_for_each(|(at, change)| visit(*at, change.as_deref()))
        };
        if visit_changes(0, visit).is_break() || stored.is_empty() {
            return Ok(());
        }
        self.engine.get_many(table, &stored, &mut |number, value| {
            visit(places[number], value)?;
            visit_changes(number + 1, visit)
        })
    }

    /// As [`Engine::scan`], pending changes included.
    ///
    /// # Errors
    /// As [`Engine::get`].
    pub fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        if to.is_some_and(|to| to <= from) {
            return Ok(());
        }
        while self.try_scan(table, from, to, visit)? == ScanAttempt::Overtaken {}
        Ok(())
    }

    /// Merges a snapshot of the layers with a scan of the engine.
    ///
    /// The layers are captured first, and the engine opens its view a moment later. If the captured sealed
    /// layer is committed in between, no harm is done: its changes are merely seen twice. But a layer that is
    /// sealed in between may hold writes that the captured open layer lacks. If the engine's view included
    /// those, the older captured values would override some of them and not others, and the scan would show a
    /// state that never existed. Such an attempt visits nothing, and must be repeated.
    fn try_scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<ScanAttempt> {
        let (view, seals) = {
            let layers = self.layers.read();
            (LayersView::new(&layers, table), layers.seals)
        };
        let mut changes = view.changes(from, to).peekable();
        if changes.peek().is_none() {
            // There is nothing to merge, and the engine's view is consistent by itself.
            return self.engine.scan(table, from, to, visit).map(|()| ScanAttempt::Finished);
        }
        let mut flow = ControlFlow::Continue(());
        // The check is made once, at the engine's first callback, when its view is certainly open. Later
        // commits cannot change that view, and visits that were made could not be taken back.
        //
        // The records of a remote engine are exempt. Opening its view may take longer than a commit every
        // time, so the retries might never end. A record is never overwritten, so no captured value is stale.
        let mut verdict = (table == Table::Key && self.engine.remote().is_some()).then_some(false);
        let mut is_overtaken = || *verdict.get_or_insert_with(|| self.layers.read().seals != seals);
        self.engine.scan(table, from, to, &mut |key, value| {
            if is_overtaken() {
                return ControlFlow::Break(());
            }
            // Visit the pending keys that sort before the engine's key. Then a pending change of that key
            // replaces or hides the engine's value.
            flow = visit_before(&mut changes, Some(key), visit);
            if flow.is_continue() {
                flow = match changes.next_if(|(changed, _)| *changed == key) {
                    Some((_, Some(changed))) => visit(key, changed),
                    Some((_, None)) => ControlFlow::Continue(()),
                    None => visit(key, value),
                };
            }
            flow
        })?;
        // If the engine has no key in the range, this is the first check.
        if is_overtaken() {
            return Ok(ScanAttempt::Overtaken);
        }
        if flow.is_continue() {
            // Visit the pending keys that follow the engine's last key.
            let _ = visit_before(&mut changes, None, visit);
        }
        Ok(ScanAttempt::Finished)
    }

    /// The size of the uncommitted changes.
    pub fn pending(&self) -> Pending {
        let layers = self.layers.read();
        let sealed = layers.sealed.as_ref().map(|layer| layer.pending).unwrap_or_default();
        let open = layers.open.pending;
        Pending { ops: open.ops + sealed.ops, bytes: open.bytes + sealed.bytes }
    }

    /// Commits all pending changes to the engine, without blocking writers or readers. Returns whether there
    /// were any. With [`Durability::Synced`] it also syncs the changes that earlier calls have committed
    /// without a sync.
    ///
    /// # Errors
    /// As [`Engine::commit`] and [`Buffer::check_outside_step`], and after a step has failed. The changes
    /// stay readable and pending; the caller stops the member, whose log still has them.
    pub fn commit(&self, durability: Durability) -> Result<bool> {
        self.check_outside_step("a commit")?;
        let _committing = self.commit.lock();
        self.commit_locked(durability)
    }

    /// Commits the pending changes, which must include the marker that a compaction is scheduled. From now
    /// on, the engine may commit deletions of records [in pieces](commit_in_pieces), ahead of their step.
    ///
    /// A crash between two pieces leaves a partial compaction, which startup completes only if it finds the
    /// marker. Pieces stay allowed, so call this before the first deletion of every later compaction too.
    ///
    /// # Errors
    /// As [`Buffer::commit`].
    #[doc(hidden)]
    pub fn prepare_compaction(&self) -> Result<()> {
        // No sync is needed. A power cut loses only the latest commits, so no deletion survives without the
        // marker.
        self.commit(Durability::Buffered)?;
        self.commits_in_pieces.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Commits both layers, the older one first. The caller holds the lock `commit`.
    fn commit_locked(&self, durability: Durability) -> Result<bool> {
        // A layer that is still sealed is one whose commit has failed, for example on a full disk. It is
        // retried on its own, and even after a step was aborted, because it holds only whole steps. Pieces
        // that the failed attempt has committed are deletions, which are harmless to repeat.
        let has_retried = self.commit_sealed(durability)?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("beforeStartDBTxn");
        self.seal()?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("afterStartDBTxn");
        let has_committed = self.commit_sealed(durability)? || has_retried;
        // If there was nothing to commit, the engine may still hold earlier commits that are not synced. The
        // caller may release its WAL once this returns, so those must be synced now.
        if durability == Durability::Synced && self.needs_sync.load(Ordering::Relaxed) {
            self.engine.sync()?;
            self.needs_sync.store(false, Ordering::Relaxed);
        }
        if let Some(checksum) = self.checksum() {
            checksum.save();
        }
        debug_assert!(
            durability != Durability::Synced || !self.needs_sync.load(Ordering::Relaxed),
            "a synced commit leaves no earlier commit unsynced"
        );
        Ok(has_committed)
    }

    /// Commits the sealed layer and then drops it. Returns whether there was one. After an error the layer
    /// stays sealed, so its changes remain readable.
    fn commit_sealed(&self, durability: Durability) -> Result<bool> {
        debug_assert!(self.commit.is_locked(), "layers reach the engine one at a time");
        let Some(sealed) = self.layers.read().sealed.clone() else { return Ok(false) };
        let timer = self.observer.get().map(|observer| (observer, Instant::now()));
        let change = self.checksum().map(|_| sealed.checksum_change(&*self.engine)).transpose()?;
        if let Some(checksum) = self.checksum() {
            checksum.before_commit();
        }
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("beforeCommit");
        if self.commits_in_pieces.load(Ordering::Relaxed) {
            commit_in_pieces(&sealed.to_batch(), &|piece| self.engine.commit(piece, durability))?;
        } else {
            self.engine.commit(&sealed.to_batch(), durability)?;
        }
        if let (Some(checksum), Some(change)) = (self.checksum(), change) {
            checksum.apply(change);
        }
        // A synced commit makes all earlier commits durable too.
        self.needs_sync.store(durability == Durability::Buffered, Ordering::Relaxed);
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("afterCommit");
        if let Some((observer, began)) = timer {
            observer(began.elapsed());
        }
        // The engine has the changes now, so readers no longer need the layer. Freeing a large layer is slow,
        // so the binding keeps it alive until the lock is released.
        let done = self.layers.write().sealed.take();
        assert!(done.is_some_and(|done| Arc::ptr_eq(&done, &sealed)), "only the committed layer is dropped");
        Ok(true)
    }

    /// Seals the open layer between two steps. No layer may be sealed already.
    fn seal(&self) -> Result<()> {
        // Wait for the current step to end. An aborted step sets `failure` before it releases this lock, so
        // the check below cannot miss a partial change.
        let _between_steps = self.step.lock();
        if let Some(cause) = self.failure.get() {
            return Err(Error::Engine { engine: "write buffer", message: cause.clone() });
        }
        let mut layers = self.layers.write();
        assert!(layers.sealed.is_none(), "a sealed layer is committed before the next one replaces it");
        if layers.open.pending.ops > 0 {
            layers.sealed = Some(Arc::new(std::mem::take(&mut layers.open)));
            layers.seals += 1;
        }
        debug_assert!(
            layers.open.tables.iter().all(|map| map.first_key().is_none()),
            "sealing leaves no change in the open layer"
        );
        Ok(())
    }

    /// Commits, then takes a consistent view of all tables. It holds only complete steps, including all that
    /// had ended before this call.
    ///
    /// # Errors
    /// As [`Engine::commit`] and [`Engine::checkpoint`].
    pub fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.check_outside_step("a commit")?;
        // The lock is held until the view is open. Otherwise the view could fall between two pieces of
        // another thread's commit.
        let _committing = self.commit.lock();
        self.commit_locked(Durability::Buffered)?;
        let checkpoint = self.engine.checkpoint()?;
        Ok(match self.checksum.get() {
            Some(checksum) => checksum.guard(checkpoint),
            None => checkpoint,
        })
    }

    /// Commits and syncs, then calls [`Engine::defragment`]. Steps and reads continue; whether commits do
    /// depends on the engine.
    ///
    /// The commit lets the engine reclaim the space of pending deletions too. A change that misses this
    /// commit is not at risk: it stays in a layer until a later commit.
    ///
    /// # Errors
    /// As [`Engine::defragment`].
    pub fn defragment(&self) -> Result<()> {
        self.commit(Durability::Synced)?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("defragBeforeCopy");
        self.engine.defragment()
    }

    /// The engine's size, without pending changes.
    ///
    /// # Errors
    /// As [`Engine::size`].
    pub fn size(&self) -> Result<Size> {
        self.engine.size()
    }
}

/// The outcome of [`Buffer::try_scan`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum ScanAttempt {
    /// The scan has reached the end of its range, or the visitor has stopped it.
    Finished,
    /// A layer was sealed while the engine opened its view. Nothing was visited.
    Overtaken,
}

/// A snapshot of one table in both layers. The maps are copy-on-write, so taking it is cheap, and later steps
/// do not change it.
struct LayersView {
    open: Map,
    sealed: Map,
}

/// A change of a key; the inner `None` is a deletion.
type Change<'m> = (&'m Bytes, &'m Option<Bytes>);

impl LayersView {
    fn new(layers: &Layers, table: Table) -> Self {
        let sealed = layers.sealed.as_ref().map(|layer| layer.tables[table.index()].clone());
        LayersView { open: layers.open.tables[table.index()].clone(), sealed: sealed.unwrap_or_default() }
    }

    /// The changes from `from` up to `to` in key order. If both layers change a key, the open layer wins.
    fn changes<'m>(&'m self, from: &[u8], to: Option<&'m [u8]>) -> impl Iterator<Item = Change<'m>> {
        let mut open = self.open.range(from, to).peekable();
        let mut sealed = self.sealed.range(from, to).peekable();
        std::iter::from_fn(move || {
            let Some((newer, _)) = open.peek() else { return sealed.next() };
            if let Some(older) = sealed.next_if(|(older, _)| older < newer) {
                return Some(older);
            }
            sealed.next_if(|(older, _)| older == newer);
            open.next()
        })
    }
}

/// Visits the changes whose keys come before `key` (all of them for `None`).
fn visit_before<'m>(
    changes: &mut Peekable<impl Iterator<Item = Change<'m>>>,
    key: Option<&[u8]>,
    visit: &mut Visit<'_>,
) -> ControlFlow<()> {
    while let Some((changed, value)) = changes.next_if(|(changed, _)| key.is_none_or(|key| *changed < key)) {
        if let Some(value) = value {
            visit(changed, value)?;
        }
    }
    ControlFlow::Continue(())
}
