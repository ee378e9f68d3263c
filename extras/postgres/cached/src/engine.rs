//! The cached engine, which makes a database that all members share look like a local engine.
//!
//! A commit changes only this member's memory. The leader's background thread later *flushes* the same
//! changes to the database. Records that are no longer in memory are read from there.

use crate::{
    Error, Options, Reader, RecordStore,
    audit::Audit,
    census::Census,
    error::NAME,
    format::Data,
    history::History,
    open,
    read::{GROUP_BYTES, Purpose},
    shared::Shared,
    view::{AllTables, View},
    worker,
};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_datastore::Registration;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Remote, Result, Size, Table, Visit, VisitFound, VisitMetadata,
    retrying,
};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

/// How long closing waits for the last flush.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum size of a probe for disk space: too large for the free space in a table's existing pages.
const PROBE_BYTES_MIN: usize = 32 << 10;

/// An engine over a shared database; see the crate's documentation.
///
/// No commit is durable when it returns: the log is, and is replayed from the flushed index after a restart.
pub struct CachedEngine {
    shared: Arc<Shared>,
    /// Taken by the first scan of the metadata.
    audit: Mutex<Option<Audit>>,
}

impl CachedEngine {
    /// Registers as a reader, loads the state as of the flushed index, and starts the background thread.
    /// Blocks.
    ///
    /// # Errors
    /// When the database refuses, stays unreachable for ten seconds, or holds an incomplete restore.
    pub fn open(store: Arc<dyn RecordStore>, options: Options) -> Result<Arc<CachedEngine>, Error> {
        let (shared, audit) = open::load(store, options)?;
        let shared = Arc::new(shared);
        worker::start(shared.clone())?;
        Ok(Arc::new(CachedEngine { shared, audit: Mutex::new(Some(audit)) }))
    }

    /// Sets the term in which this member leads. While it does, it flushes, deletes compacted records and old
    /// batches of the log, and expires readers. Does not block.
    pub fn set_leader_term(&self, term: Option<u64>) {
        self.shared.update(|control| {
            control.is_woken |= std::mem::replace(&mut control.leader_term, term) != term;
        });
    }

    /// The registered readers at the last heartbeat, this one included, in order.
    pub fn readers(&self) -> Vec<u64> {
        self.shared.control.lock().readers.iter().map(|reader| reader.id).collect()
    }

    /// Whether any member, this one included, had [`Options::is_forced`] when it was last seen.
    pub fn has_forced_reader(&self) -> bool {
        !self.shared.control.lock().forced.is_empty()
    }

    /// The session under which this start is registered.
    pub fn session(&self) -> u64 {
        self.shared.session
    }

    /// The number of heartbeats so far, and the registrations at the last one, by their readers' ids.
    pub fn registrations(&self) -> (u64, Vec<(u64, Registration)>) {
        let control = self.shared.control.lock();
        let registration = |reader: &Reader| {
            let session = reader.session;
            let beat = reader.beat;
            let is_following = reader.is_following();
            (reader.id, Registration { session, beat, is_following })
        };
        (control.heartbeats, control.readers.iter().map(registration).collect())
    }

    /// Declares that this member follows the log, so that the leader may expect progress of it. `names` are
    /// those of the members, by their readers' ids, for messages.
    pub fn set_following(&self, names: BTreeMap<u64, String>) {
        self.shared.control.lock().names = Some(names);
    }

    /// How long the last successful heartbeat took, which is one commit.
    pub fn heartbeat_time(&self) -> Duration {
        self.shared.control.lock().heartbeat_time
    }

    /// For how long this member's heartbeats have gone unconfirmed by the database.
    pub fn outage(&self) -> Duration {
        self.shared.control.lock().unconfirmed_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// How far the flush is behind: 0 while a quarter of [`Options::backlog_bytes`] or less is unflushed, and
    /// rising to 1 where commits begin to wait. Does not block.
    pub fn flush_pressure(&self) -> f64 {
        let options = &self.shared.options;
        let usual = options.usual_backlog_bytes();
        let excess = self.shared.backlog_bytes.load(Ordering::Relaxed).saturating_sub(usual);
        (excess as f64 / (options.backlog_bytes - usual).max(1) as f64).min(1.0)
    }

    /// Asks the background thread to probe whether the log has room for a batch of `bytes` (at least
    /// `PROBE_BYTES_MIN`). The thread repeats the probe until it succeeds.
    pub fn probe_space(&self, bytes: usize) {
        let wanted = &mut self.shared.control.lock().probe_bytes;
        *wanted = (*wanted).max(Some(bytes.max(PROBE_BYTES_MIN)));
    }

    /// Whether the database refused the last probe that `probe_space` requested.
    pub fn is_refused(&self) -> bool {
        self.shared.control.lock().is_refused
    }

    /// Closes the engine, as dropping it does. All retries and waits end, and reads that need the database
    /// fail from now on. If the database is reachable, a leader flushes and the member unregisters, which
    /// blocks for two seconds at most. Then the store is closed.
    pub fn close(&self) {
        let shared = &self.shared;
        shared.update(|control| control.is_closed = true);
        shared.changed.wait_while_for(
            &mut shared.control.lock(),
            |control| !(control.has_worker_ended || control.has_failed || control.is_unreachable),
            CLOSE_TIMEOUT,
        );
        shared.store.close();
    }

    fn view(&self) -> View {
        View::new(&self.shared, &self.shared.local.read())
    }

    fn look_up(
        &self,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<Bytes>) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut visit = |at: usize, data: Option<Data>| {
            // Records are stored by revision, but a tombstone's key has an extra byte. A record matches only
            // the form of the key that it was written with.
            let is_tombstone = keys[at].len() > Revision::default().to_bytes().len();
            visit(at, data.filter(|data| data.tombstone == is_tombstone).map(|data| data.bytes))
        };
        let _ = self.shared.read(self.shared.slots(keys), (Purpose::Lookup, GROUP_BYTES), &mut visit)?;
        Ok(())
    }

    fn tables(&self) -> Result<Box<dyn Checkpoint>> {
        self.shared.local.read().tables.checkpoint()
    }
}

impl Drop for CachedEngine {
    fn drop(&mut self) {
        self.close();
    }
}

impl Engine for CachedEngine {
    fn name(&self) -> &'static str {
        NAME
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        if table != Table::Key {
            return self.shared.local.read().tables.get(table, key);
        }
        let mut found = None;
        self.look_up(&[key], &mut |_, bytes| {
            found = bytes;
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        if table == Table::Key {
            return self.look_up(keys, &mut |at, bytes| visit(at, bytes.as_deref()));
        }
        let local = self.shared.local.read();
        let values = keys.iter().map(|key| local.tables.get(table, key)).collect::<Result<Vec<_>>>()?;
        drop(local);
        let _ = values.iter().enumerate().try_for_each(|(at, value)| visit(at, value.as_deref()));
        Ok(())
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        if table == Table::Key {
            return self.view().scan(from, to, visit);
        }
        self.tables()?.scan(table, from, &mut |key, value| {
            if to.is_some_and(|to| key >= to) { ControlFlow::Break(()) } else { visit(key, value) }
        })
    }

    fn commit(&self, batch: &Batch, _durability: Durability) -> Result<()> {
        let shared = &self.shared;
        // Unflushed changes cannot be evicted. Wait for a flush if they take too much memory.
        shared.changed.wait_while(&mut shared.control.lock(), |control| {
            !control.is_closed && shared.local.read().backlog_bytes() > shared.options.backlog_bytes
        });
        shared.change_backlog(|local| local.commit(batch))?;
        shared.repeat(|local| local.trim());
        shared.update(|control| control.is_woken = true);
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        self.commit(&Batch::new(), Durability::Synced)
    }

    fn size(&self) -> Result<Size> {
        self.shared.local.read().size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        let local = self.shared.local.read();
        Ok(Box::new(AllTables {
            others: local.tables.checkpoint()?,
            records: View::new(&self.shared, &local),
        }))
    }

    fn remote(&self) -> Option<&dyn Remote> {
        Some(self)
    }
}

impl Remote for CachedEngine {
    fn scan_metadata(&self, visit: &mut VisitMetadata<'_>) -> Result<()> {
        // Startup can take minutes, and should not begin again because of one lost connection.
        retrying(|| {
            let newest_main = self.shared.local.read().newest_main;
            // The first scan also builds the summaries that later scans are checked against. They are valid
            // only if the scan is complete, and no record was committed since the engine was opened.
            let mut audit = self.audit.lock().take().filter(|audit| audit.revision == newest_main);
            let mut found_bytes = 0;
            let mut usage = self.shared.local.read().usage.part();
            let mut census = Census::default();
            let mut history = History::default();
            let compacted = self.shared.local.read().compacted;
            self.view().scan_metadata(&mut |key, record, len| {
                found_bytes += len as u64;
                if let Some((revision, is_tombstone)) = Revision::from_bytes(key) {
                    census.add(revision);
                    if revision.main >= compacted {
                        history.push(revision);
                    }
                    if !is_tombstone {
                        usage.add(revision.main, len);
                    }
                }
                let flow = visit(key, record, len);
                audit.take_if(|_| flow.is_break());
                flow
            })?;
            let Some(audit) = audit else { return Ok(()) };
            let mut local = self.shared.local.write();
            local.usage.merge(&usage);
            local.census = Some(census);
            local.history = history;
            drop(local);
            Ok(audit.check(&self.shared, found_bytes)?)
        })
    }

    fn compacted(&self, bytes: u64) {
        self.shared.local.write().usage.remove(bytes);
    }

    fn prefetch(&self, keys: &[&[u8]]) -> Result<()> {
        // Budget only half the probation queue, because the last group fetched may overshoot by a whole
        // budget.
        let budget_bytes = self.shared.local.read().cache.probation_share() / 2;
        let slots = self.shared.slots(keys);
        let mut bytes = 0;
        let _ =
            self.shared.read(slots, (Purpose::Prefetch, budget_bytes.min(GROUP_BYTES)), &mut |_, data| {
                bytes += data.map_or(0, |data| data.weight());
                if bytes < budget_bytes { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        Ok(())
    }
}
