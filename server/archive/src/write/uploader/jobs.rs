//! The uploading member's background work: base snapshots and retention.

use crate::{
    catalog::Catalog,
    error::Error,
    format::{Mark, Segment},
    store::Store,
    write::{Context, Source, View, base, retention},
};
use std::{
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

/// A base is due when the log after the last one exceeds both this and twice its size, which bounds the time of a restore.
const LOG_BYTES_PER_BASE: u64 = 256 << 20;
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);
const MAX_RETENTION_PERIOD: Duration = Duration::from_secs(3600);
/// How long the apply loop may take to hand over the entries that a view holds.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Work on another thread. Dropping it cancels the work.
struct Job<T> {
    store: Store,
    result: mpsc::Receiver<Result<T, Error>>,
}

impl<T> Drop for Job<T> {
    fn drop(&mut self) {
        self.store.cancel();
    }
}

/// Takes the result of a job that has ended, or waits for it.
fn collect<T>(job: &mut Option<Job<T>>, waits: bool) -> Option<Result<T, Error>> {
    let result = &job.as_ref()?.result;
    let result = match if waits { result.recv().map_err(Into::into) } else { result.try_recv() } {
        Err(mpsc::TryRecvError::Empty) => return None,
        result => result.unwrap_or(Err(Error::Cancelled)),
    };
    *job = None;
    Some(result)
}

/// The newest complete base of a chain.
#[derive(Clone, Copy)]
struct Newest {
    mark: Mark,
    bytes: u64,
}

pub(super) struct Jobs {
    context: Arc<Context>,
    source: Arc<dyn Source>,
    /// The chain that the fields below describe; `None` while another member uploads.
    chain: Option<u32>,
    newest: Option<Newest>,
    /// Stored bytes of log since then.
    log_bytes: u64,
    base: Option<Job<Newest>>,
    /// The index of the last base that was started.
    pub(super) base_index: u64,
    retention: Option<Job<bool>>,
    next_retention: Instant,
    /// Failed work is retried at this time, after a delay that doubles.
    retry: (Instant, Duration),
}

impl Jobs {
    pub(super) fn new(context: Arc<Context>, source: Arc<dyn Source>) -> Jobs {
        let now = Instant::now();
        Jobs {
            context,
            source,
            chain: None,
            newest: None,
            log_bytes: 0,
            base: None,
            base_index: 0,
            retention: None,
            next_retention: now,
            retry: (now, Duration::ZERO),
        }
    }

    /// The index of the newest base in the chain of `head`; 0 for none.
    pub(super) fn base_of(&self, head: Segment) -> u64 {
        self.newest.filter(|_| self.chain == Some(head.chain)).map_or(head.base, |newest| newest.mark.index)
    }

    pub(super) fn logged(&mut self, bytes: u64) {
        self.log_bytes += bytes;
    }

    /// A view of the state with its mark: `earlier` if the tail still covers it, or else a new one.
    pub(super) fn view(&self, earlier: Option<View>) -> Result<(Mark, View), Error> {
        let covered = |view: &View| {
            self.context.tail.lock().start().is_some_and(|start| start.index <= view.applied().index)
        };
        let view = earlier.filter(covered).map_or_else(|| self.source.view(), Ok)?;
        let began = Instant::now();
        loop {
            let mark = self.context.tail.lock().mark(view.applied().index);
            match mark {
                Some(mark) => return Ok((mark, view)),
                None if began.elapsed() > HANDOVER_TIMEOUT => return Err(Error::BaseOutsideLog),
                None => thread::sleep(Duration::from_millis(1)),
            }
        }
    }

    /// Uploads the first base of a chain. `since` is when the oldest change was applied that only this base will hold.
    pub(super) fn begin_chain(
        &mut self,
        head: Segment,
        view: View,
        since: Option<Instant>,
    ) -> Result<(), Error> {
        self.enter(head, None, since);
        self.start_base(head, head.last, view)
    }

    fn enter(&mut self, head: Segment, newest: Option<Newest>, since: Option<Instant>) {
        (self.chain, self.newest, self.log_bytes) = (Some(head.chain), newest, 0);
        (self.base, self.retention) = (None, None);
        let mut baseless = self.context.baseless_since.lock();
        *baseless = baseless.or(since).or(Some(Instant::now())).filter(|_| newest.is_none());
    }

    /// Collects finished work, and starts what is due. `head` is `None` unless this member uploads.
    pub(super) fn poll(&mut self, head: Option<Segment>) -> Result<(), Error> {
        let done = self.collect(false).and_then(|()| match head {
            Some(head) if Instant::now() >= self.retry.0 => self.start_due(head),
            Some(_) => Ok(()),
            None => {
                (self.chain, self.base, self.retention) = (None, None, None);
                *self.context.baseless_since.lock() = None;
                Ok(())
            }
        });
        if done.is_err() {
            let delay = (2 * self.retry.1).max(self.context.options.interval).min(MAX_RETRY_DELAY);
            self.retry = (Instant::now() + delay, delay);
        }
        done
    }

    /// At a stop: waits for a base without which the log is useless, and for deletions in progress.
    pub(super) fn finish(&mut self, head: Option<Segment>) -> Result<(), Error> {
        if self.newest.is_some() {
            self.base = None;
        }
        let waited = self.collect(true);
        match head {
            Some(head) if self.look_up(head)?.is_none() => {
                let (mark, view) = self.view(None)?;
                self.start_base(head, mark, view)?;
                self.collect(true)
            }
            _ => waited,
        }
    }

    fn collect(&mut self, waits: bool) -> Result<(), Error> {
        if let Some(newest) = collect(&mut self.base, waits).transpose()? {
            tracing::info!(revision = newest.mark.revision, bytes = newest.bytes, "archived a base snapshot");
            (self.newest, self.log_bytes, self.retry.1) = (Some(newest), 0, Duration::ZERO);
            *self.context.baseless_since.lock() = None;
        }
        if collect(&mut self.retention, waits).transpose()? == Some(false) {
            tracing::warn!("objects are missing from the archive; taking a new base snapshot");
            self.newest = None;
            self.context.baseless_since.lock().get_or_insert_with(Instant::now);
        }
        Ok(())
    }

    /// The newest base of the chain of `head`, from the store if this member has just taken the chain over.
    fn look_up(&mut self, head: Segment) -> Result<Option<Newest>, Error> {
        if self.chain != Some(head.chain) {
            let catalog = Catalog::all(self.context.store.list(&head.history.bases())?).remove(&head.history);
            let bases = catalog.iter().flat_map(Catalog::complete_bases);
            let base = bases.map(|(_, base)| base).rfind(|base| base.chain() == head.chain);
            self.enter(head, base.map(|base| Newest { mark: base.mark(), bytes: base.bytes() }), None);
        }
        Ok(self.newest)
    }

    fn start_due(&mut self, head: Segment) -> Result<(), Error> {
        let newest = self.look_up(head)?;
        let options = &self.context.options;
        let retention =
            Some(options.retention).filter(|retention| !retention.is_zero()).unwrap_or(Duration::MAX);
        let period_us = options.base_interval.min(retention).as_micros();
        let is_due = newest.is_none_or(|Newest { mark, bytes }| {
            // By the head's time, so that an idle cluster takes none.
            let is_old =
                u128::try_from(head.last.time_us - mark.time_us).is_ok_and(|age_us| age_us >= period_us);
            head.last.index > mark.index && (is_old || self.log_bytes > LOG_BYTES_PER_BASE.max(2 * bytes))
        });
        if self.base.is_some() || self.retention.is_some() {
            return Ok(());
        }
        if newest.is_some() && Instant::now() >= self.next_retention {
            self.next_retention = Instant::now() + (retention / 4).min(MAX_RETENTION_PERIOD);
            self.retention =
                Some(self.spawn(move |context, store| retention::enforce(context, store, head))?);
        } else if is_due {
            let (mark, view) = self.view(None)?;
            self.start_base(head, mark, view)?;
        }
        Ok(())
    }

    fn start_base(&mut self, head: Segment, mark: Mark, view: View) -> Result<(), Error> {
        self.base_index = mark.index;
        self.base = Some(self.spawn(move |context, store| {
            let bytes = base::upload(store, &context.options.recipients, head, mark, view)?;
            Ok(Newest { mark, bytes })
        })?);
        Ok(())
    }

    fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Context, &Store) -> Result<T, Error> + Send + 'static,
    ) -> Result<Job<T>, Error> {
        let (context, store) = (self.context.clone(), self.context.store.child());
        let ((sender, result), own) = (mpsc::channel(), store.clone());
        self.source.spawn_background(Box::new(move || drop(sender.send(work(&context, &own)))))?;
        Ok(Job { store, result })
    }
}
