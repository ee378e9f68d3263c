//! The compaction loop: removes superseded records in small batches with pauses between, so that requests are
//! not delayed. Between compactions it writes the *index cache*, a copy of the key index that shortens
//! startup.
//!
//! The apply loop has already recorded the compaction, so reads below its revision fail, and the removal is
//! invisible to clients. If it is interrupted, startup finds that record and resumes it.

use super::index_caching::IndexCaching;
use crate::{
    FatalError,
    database::Database,
    integrity::Integrity,
    space::quota,
    tasks::{Shutdown, Tasks},
};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use oxetcd_config::Config;
use oxetcd_datadir::index_cache::IndexCache;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::{Compaction, Progress};
use oxetcd_storage::Durability;
use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
    thread::JoinHandle,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// Records that are removed under one lock.
const SLICE_RECORDS: usize = 100;
/// A batch with this many deletions is committed at once. The commit loop would write ten such batches
/// together.
const COMMIT_RECORDS: u64 = 50;
/// A compaction continues beside a long reader, such as a snapshot, only with this much free disk space.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// Deleting one record may copy a page that holds this many of the largest values.
const VALUES_PER_PAGE: u64 = 4;
/// How often an idle loop checks whether the index cache is due.
const TICK_MS: u64 = 1000;

/// A handle on the compaction loop.
pub(crate) struct CompactLoop(Sender<Job>);

/// A compaction, and the state that it belongs to.
struct Job {
    machine: Weak<Machine>,
    compaction: Compaction,
}

struct Worker {
    database: Arc<Database>,
    integrity: Arc<Integrity>,
    shutdown: Shutdown,
    metrics: Arc<Metrics>,
    max_request_bytes: usize,
    caching: Option<IndexCaching>,
    batch_limit: usize,
    pause: Duration,
    queue: Receiver<Job>,
    /// Jobs that arrived during a pause.
    waiting: VecDeque<Job>,
}

impl CompactLoop {
    /// Starts the loop: a batch of records, then a pause, and so on.
    ///
    /// # Errors
    /// When no thread can be started.
    pub(crate) fn start(
        database: &Arc<Database>,
        integrity: Arc<Integrity>,
        tasks: &Tasks,
        metrics: Arc<Metrics>,
        config: &Config,
        index_cache: Option<IndexCache>,
    ) -> std::io::Result<(CompactLoop, JoinHandle<()>)> {
        let (jobs, queue) = unbounded();
        let mut worker = Worker {
            database: database.clone(),
            integrity,
            shutdown: tasks.shutdown().clone(),
            metrics,
            max_request_bytes: config.limits.max_request_bytes,
            caching: index_cache.map_or(Ok(None), |cache| IndexCaching::start(database, tasks, cache))?,
            batch_limit: config.storage.compaction_batch_limit,
            pause: config.storage.compaction_sleep_interval,
            queue,
            waiting: VecDeque::new(),
        };
        let thread = tasks.essential_thread("compact", move || worker.run())?;
        Ok((CompactLoop(jobs), thread))
    }

    /// Queues a compaction of `machine`. It is abandoned if a snapshot replaces that machine.
    pub(crate) fn run(&self, machine: &Arc<Machine>, compaction: Compaction) {
        let job = Job { machine: Arc::downgrade(machine), compaction };
        // The loop ends before its handles only when the member has failed.
        let _ = self.0.send(job);
    }
}

impl Worker {
    fn run(&mut self) {
        self.run_jobs();
        self.cache(IndexCaching::stop);
    }

    fn cache(&mut self, work: impl FnOnce(&mut IndexCaching, &Database)) {
        if let Some(caching) = &mut self.caching {
            work(caching, &self.database);
        }
    }

    /// `None` once the apply loop has ended.
    fn next_job(&mut self) -> Option<Job> {
        let tick = Duration::from_millis(Limit::CacheTickMs.cap(TICK_MS));
        loop {
            match self.waiting.pop_front().map_or_else(|| self.queue.recv_timeout(tick), Ok) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Timeout) => self.cache(IndexCaching::tick),
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
    }

    fn run_jobs(&mut self) {
        while let Some(mut job) = self.next_job() {
            // A leader's snapshot has replaced that machine. Its installation has queued any compaction that
            // the new state needs.
            let Some(machine) = job.machine.upgrade() else { continue };
            // A compaction can hash the records for the corruption check. Only a compaction whose hash nobody
            // wants may be skipped in favor of a later one.
            if machine.buffer().engine().remote().is_none()
                && !self.integrity.decide_compaction_hash(job.compaction.revision())
            {
                self.waiting.extend(self.queue.try_iter());
                // A later compaction removes these records too, and releases the clients that wait for this
                // one.
                if self.waiting.iter().any(|later| later.machine.ptr_eq(&job.machine)) {
                    continue;
                }
                CodePath::CompactionHashSkipped.taken();
                job.compaction.skip_hash();
            }
            self.cache(IndexCaching::before_compaction);
            if let Err(error) = self.compact(&machine, job.compaction) {
                self.shutdown.fail(error);
                return;
            }
        }
    }

    /// Pauses between batches; `false` if the member stops during the pause.
    fn pause_between_batches(&mut self) -> bool {
        let end = Instant::now() + self.pause;
        loop {
            match self.queue.recv_deadline(end) {
                Ok(job) => {
                    // Updates the index cache although this compaction is only queued. Its record may reach
                    // the engine at any time, and a startup that found it beyond the cache's revision could
                    // not use the cache, since it cannot tell that no record was deleted yet.
                    self.cache(IndexCaching::before_compaction);
                    self.waiting.push_back(job);
                }
                Err(RecvTimeoutError::Timeout) => return true,
                Err(RecvTimeoutError::Disconnected) => return false,
            }
        }
    }

    fn batch(
        &self,
        machine: &Machine,
        job: &mut Compaction,
        max_deletions: usize,
    ) -> Result<Progress, FatalError> {
        let limit = self.batch_limit.min(max_deletions).max(1);
        let removed = job.removed();
        let mut progress = Progress::More;
        let mut worked = Duration::ZERO;
        let slice = Limit::CompactionSliceRecords.cap(SLICE_RECORDS);
        for done in (0..limit).step_by(slice) {
            let began = Instant::now();
            progress = job.run_batch(slice.min(limit - done))?;
            worked += began.elapsed();
            if progress != Progress::More {
                break;
            }
        }
        self.metrics.mvcc.compaction_pause_ms.observe(worked.as_secs_f64() * 1e3);
        // On a nearly full disk every batch is committed, so that the next batch is sized by the space that
        // is really left.
        let is_tight = max_deletions < self.batch_limit;
        let commit_records = if is_tight { 1 } else { Limit::CompactionCommitRecords.cap(COMMIT_RECORDS) };
        if progress == Progress::More && job.removed() - removed >= commit_records {
            CodePath::CompactionBatchCommitted.taken();
            // No sync is needed: if a power cut undoes these deletions, startup repeats them.
            machine.buffer().commit(Durability::Buffered)?;
        }
        Ok(progress)
    }

    fn compact(&mut self, machine: &Arc<Machine>, mut job: Compaction) -> Result<(), FatalError> {
        let began = Instant::now();
        let revision = job.revision();
        let was_full = machine.alarms().no_space();
        let is_local = machine.buffer().engine().remote().is_none();
        if is_local {
            // The record of this compaction must be in the engine before any deletion, or a crash could leave
            // a history with holes that startup would not know about. On a remote engine, the first batch
            // commits the buffer itself.
            machine.buffer().prepare_compaction()?;
        }
        let mut has_waited = false;
        loop {
            let max_deletions = max_deletions_for_free_disk(&self.database, self.max_request_bytes);
            if max_deletions == 0 {
                if !std::mem::replace(&mut has_waited, true) {
                    tracing::warn!(
                        "the disk is nearly full, so the compaction waits until no snapshot is being read and no check of the database is running"
                    );
                }
            } else if self.batch(machine, &mut job, max_deletions)? == Progress::Done {
                break;
            }
            // After a shutdown, the next startup resumes the compaction. If a snapshot has replaced the
            // machine, these records are obsolete.
            if self.shutdown.is_over() || !Arc::ptr_eq(&self.database.machine(), machine) {
                return Ok(());
            }
            if !self.pause_between_batches() {
                return Ok(());
            }
        }
        // A client that waits for a physical compaction expects it to survive a crash. `note_compacted`
        // answers that client, so it comes after this sync.
        machine.buffer().commit(Durability::Synced)?;
        // This may free enough space to end a NOSPACE alarm.
        self.database.measure();
        if is_local
            && job.removed() > 0
            && (was_full || machine.alarms().no_space())
            && let Some(quota_bytes) = self.database.policy().quota_bytes
        {
            quota::defragment_if_still_full(&self.database, quota_bytes);
        }
        self.database.note_compacted(revision);
        let mvcc = &self.metrics.mvcc;
        mvcc.compacted_keys.inc_by(job.removed());
        mvcc.compaction_total_ms.observe(began.elapsed().as_secs_f64() * 1e3);
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        mvcc.compaction_last.set(unix.as_secs() as i64);
        tracing::info!(
            "compact-revision" = revision,
            took = ?began.elapsed(),
            "number-of-keys-compacted" = job.removed(),
            "finished scheduled compaction"
        );
        self.cache(|caching, database| caching.after_compaction(database, machine.store()));
        // Compactions may follow each other without a pause.
        self.cache(IndexCaching::tick);
        Ok(())
    }
}

/// How many records a batch may delete without the risk of filling the disk, which would stop the member; 0
/// if the compaction must wait. Deletions copy pages, and a [long reader](Database::long_reader) keeps the
/// old pages from being reused.
fn max_deletions_for_free_disk(database: &Database, max_request_bytes: usize) -> usize {
    let Some(free_bytes) = database.has_long_readers().then(|| database.free_disk_bytes()).flatten() else {
        return usize::MAX;
    };
    if free_bytes < MIN_FREE_BYTES {
        return 0;
    }
    // No batch copies more than the whole database.
    if free_bytes - MIN_FREE_BYTES >= database.size().total_bytes {
        return usize::MAX;
    }
    let page_bytes = VALUES_PER_PAGE.saturating_mul(max_request_bytes as u64);
    (free_bytes / page_bytes.max(1)).max(1) as usize
}
