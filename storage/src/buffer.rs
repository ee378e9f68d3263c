//! The write buffer: the open batch over an engine.
//!
//! Applying a log entry must not wait for the engine. So changes go into an in-memory layer, where they are readable at
//! once, and a committer (a server thread, or the simulator) moves whole layers into the engine:
//!
//! ```text
//!   writes -> [ open layer ] -> sealed layer -> engine
//!   reads  ->   first          second           last
//! ```
//!
//! A [`Step`] is the unit of atomicity: its writes reach the engine in one commit, so the applied index always matches
//! the data. Readers check the layers *before* the engine. A layer is dropped only after its commit, so a record
//! missing from the layers is in the engine.
//!
//! An aborted step ([`Step::fail`], or a panic) leaves a partial change, which must never reach the engine. All further
//! commits fail, and the member recovers from its log.

mod step;

pub use step::Step;

use crate::{
    Batch, Checkpoint, Durability, Engine, Error, Op, Result, Size, Table, Visit, VisitFound,
    pieces::commit_in_pieces, sorted_map::SortedMap,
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

type Map = SortedMap<Option<Bytes>>;

/// Changes that the engine does not have yet.
#[derive(Default)]
struct Layer {
    tables: [Map; Table::ALL.len()],
    pending: Pending,
}

impl Layer {
    /// The change of `key`, if this layer has one; the inner `None` is a deletion.
    fn get(&self, table: Table, key: &[u8]) -> Option<&Option<Bytes>> {
        let map = &self.tables[table.index()];
        // Most reads are for old revisions, and a layer holds only new ones.
        if key < &map.first_key()?[..] { None } else { map.get(key) }
    }

    fn write(&mut self, table: Table, key: Bytes, value: Option<Bytes>) {
        self.pending.ops += 1;
        self.pending.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        self.tables[table.index()].insert(key, value);
    }

    fn to_batch(&self) -> Batch {
        let ops = |table: Table| {
            let entries = self.tables[table.index()].iter();
            entries.map(move |(key, value)| Op { table, key: key.clone(), value: value.clone() })
        };
        Table::ALL.into_iter().flat_map(ops).collect()
    }
}

#[derive(Default)]
struct Layers {
    open: Layer,
    sealed: Option<Arc<Layer>>,
    /// How often the open layer was sealed.
    seals: u64,
}

impl Layers {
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

/// The open write batch over an engine. Writes are readable at once, and reach the engine only when the caller
/// runs [`Buffer::commit`]. There is no background thread: dropping the buffer discards what is pending.
pub struct Buffer {
    engine: Arc<dyn Engine>,
    layers: RwLock<Layers>,
    /// Held by a step, and taken to seal the open layer, so that no step is split. It is never locked twice: a
    /// reentrant mutex is used only because it knows its owner.
    step: ReentrantMutex<()>,
    /// Held for the whole of a commit: one at a time, in order.
    commit: Mutex<()>,
    /// Whether the engine got a buffered commit after the last sync. It changes only under the lock `commit`.
    needs_sync: AtomicBool,
    /// Why a step was aborted, if one was.
    failure: OnceLock<String>,
    observer: OnceLock<Box<dyn Fn(Duration) + Send + Sync>>,
    /// See [`Buffer::prepare_compaction`].
    commits_in_pieces: AtomicBool,
}

impl Buffer {
    /// An empty buffer over `engine`.
    pub fn new(engine: Arc<dyn Engine>) -> Self {
        Buffer {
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

    /// Reports the duration of every commit to `observer`, including those that a checkpoint or a defragmentation makes.
    /// A buffer keeps its first observer.
    pub fn observe_commits(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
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
        if let Some(change) = self.layers.read().get(table, key) {
            return Ok(change.clone());
        }
        self.engine.get(table, key)
    }

    /// As [`Engine::get_many`], pending changes included; visited in the order of `keys`. The engine gets all other
    /// keys in one call, so that it can read them concurrently.
    ///
    /// # Errors
    /// As [`Engine::get`].
    pub fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        let changes: Vec<(usize, Option<Bytes>)> = {
            let layers = self.layers.read();
            let change = |(at, key): (usize, &&[u8])| Some((at, layers.get(table, key)?.clone()));
            keys.iter().enumerate().filter_map(change).collect()
        };
        if changes.is_empty() {
            return self.engine.get_many(table, keys, visit);
        }
        let mut changed = changes.iter().map(|(at, _)| *at).peekable();
        let (places, stored): (Vec<usize>, Vec<&[u8]>) =
            keys.iter().copied().enumerate().filter(|(at, _)| changed.next_if_eq(at).is_none()).unzip();
        let mut changes = changes.iter().peekable();
        // Visits the changes that precede stored key number `number`, or all that are left.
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
        while self.try_scan(table, from, to, visit)?.is_none() {}
        Ok(())
    }

    /// Scans, or returns `None` without visiting anything if a layer was sealed while the engine opened its view. The
    /// engine could then be newer than the captured layers, and the result inconsistent.
    fn try_scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<Option<()>> {
        let (view, seals) = {
            let layers = self.layers.read();
            (LayersView::new(&layers, table), layers.seals)
        };
        let mut changes = view.changes(from, to).peekable();
        if changes.peek().is_none() {
            return self.engine.scan(table, from, to, visit).map(Some);
        }
        let mut flow = ControlFlow::Continue(());
        // Skip the check for a remote engine's records: opening its view may take longer than a commit every time, so
        // retries might never end. Records are immutable, so a newer view is safe.
        let mut is_mixed = (table == Table::Key && self.engine.remote().is_some()).then_some(false);
        let mut check = || *is_mixed.get_or_insert_with(|| self.layers.read().seals != seals);
        self.engine.scan(table, from, to, &mut |key, value| {
            if check() {
                return ControlFlow::Break(());
            }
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
        if check() {
            return Ok(None);
        }
        if flow.is_continue() {
            let _ = visit_before(&mut changes, None, visit);
        }
        Ok(Some(()))
    }

    /// The size of the uncommitted changes.
    pub fn pending(&self) -> Pending {
        let layers = self.layers.read();
        let sealed = layers.sealed.as_ref().map(|layer| layer.pending).unwrap_or_default();
        let open = layers.open.pending;
        Pending { ops: open.ops + sealed.ops, bytes: open.bytes + sealed.bytes }
    }

    /// Commits all pending changes to the engine, without blocking writers or readers. Returns whether there were any.
    /// With [`Durability::Synced`] it also syncs the changes that earlier calls have committed without a sync.
    ///
    /// # Errors
    /// As [`Engine::commit`] and [`Buffer::check_outside_step`], and after a step has failed. The changes stay readable
    /// and pending; the caller stops the member, whose log still has them.
    pub fn commit(&self, durability: Durability) -> Result<bool> {
        self.check_outside_step("a commit")?;
        let _one = self.commit.lock();
        self.commit_locked(durability)
    }

    /// Commits the marker of a scheduled compaction. From now on the engine may get deletions of records
    /// [in pieces](commit_in_pieces), so the caller must call this before the first batch of every later compaction too.
    ///
    /// # Errors
    /// As [`Buffer::commit`].
    #[doc(hidden)]
    pub fn prepare_compaction(&self) -> Result<()> {
        self.commit(Durability::Buffered)?;
        self.commits_in_pieces.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn commit_locked(&self, durability: Durability) -> Result<bool> {
        // A layer whose commit failed is retried first, on its own. Later steps are in the open layer.
        let is_left = self.commit_sealed(durability)?;
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("beforeStartDBTxn");
        self.seal()?;
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("afterStartDBTxn");
        let has_committed = self.commit_sealed(durability)? || is_left;
        if durability == Durability::Synced && self.needs_sync.load(Ordering::Relaxed) {
            self.engine.sync()?;
            self.needs_sync.store(false, Ordering::Relaxed);
        }
        Ok(has_committed)
    }

    fn commit_sealed(&self, durability: Durability) -> Result<bool> {
        let Some(sealed) = self.layers.read().sealed.clone() else { return Ok(false) };
        let timer = self.observer.get().map(|observer| (observer, Instant::now()));
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("beforeCommit");
        if self.commits_in_pieces.load(Ordering::Relaxed) {
            commit_in_pieces(&sealed.to_batch(), &|piece| self.engine.commit(piece, durability))?;
        } else {
            self.engine.commit(&sealed.to_batch(), durability)?;
        }
        self.needs_sync.store(durability == Durability::Buffered, Ordering::Relaxed);
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("afterCommit");
        if let Some((observer, began)) = timer {
            observer(began.elapsed());
        }
        // Dropped after the lock is released, because freeing a large layer is slow.
        let done = self.layers.write().sealed.take();
        assert!(done.is_some_and(|done| Arc::ptr_eq(&done, &sealed)), "only the committed layer is dropped");
        Ok(true)
    }

    /// Seals the open layer between two steps. No layer may be sealed already.
    fn seal(&self) -> Result<()> {
        let _turn = self.step.lock();
        if let Some(cause) = self.failure.get() {
            return Err(Error::Engine { engine: "write buffer", message: cause.clone() });
        }
        let mut layers = self.layers.write();
        assert!(layers.sealed.is_none(), "a sealed layer is committed before the next one replaces it");
        if layers.open.pending.ops > 0 {
            layers.sealed = Some(Arc::new(std::mem::take(&mut layers.open)));
            layers.seals += 1;
        }
        Ok(())
    }

    /// Commits, then takes a consistent view of all tables. It holds only complete steps, including all that had ended
    /// before this call.
    ///
    /// # Errors
    /// As [`Engine::commit`] and [`Engine::checkpoint`].
    pub fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.check_outside_step("a commit")?;
        let _one = self.commit.lock();
        self.commit_locked(Durability::Buffered)?;
        self.engine.checkpoint()
    }

    /// Commits, then calls [`Engine::defragment`]. Steps and reads continue; whether commits do depends on the engine.
    ///
    /// # Errors
    /// As [`Engine::defragment`].
    pub fn defragment(&self) -> Result<()> {
        self.commit(Durability::Synced)?;
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("defragBeforeCopy");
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

/// A table of both layers at one moment.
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

    /// Changes of an interval in order, the newest of each key.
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
