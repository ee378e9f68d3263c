//! Runs a history, and a hub over it, beside the model.

use super::{
    model::{Change, Model},
    reader::{Check, Reader},
    step::{Flag, Range, STREAMS, Step, steps},
};
use crate::{CatchUp, History, HistoryError, Hub, MemoryHistory, ReadLimit};
use bytes::Bytes;
use oxetcd_api::{
    Event, EventBatch, KeyRange,
    etcdserverpb::{WatchCreateRequest, watch_create_request::FilterType},
    testing::{Failure, check_steps, holds, proptest::prelude::ProptestConfig, same},
};
use parking_lot::Mutex;
use std::sync::Arc;

/// Far more than any sequence needs to catch up.
const MAX_ROUNDS: usize = 100_000;

/// A history under test. It must begin empty, at revision 1.
pub trait Subject: History + 'static {
    /// Applies changes in the next revision. There is at least one; no key occurs twice, and each deleted key
    /// exists. Their events must be those of [`Model::write`].
    fn write(&self, changes: &[Change]);

    /// Compacts at `revision`, which is above the compacted one and not in the future.
    fn compact(&self, revision: i64);
}

impl Subject for MemoryHistory {
    fn write(&self, changes: &[Change]) {
        MemoryHistory::write(self, changes.to_vec());
    }

    fn compact(&self, revision: i64) {
        MemoryHistory::compact(self, revision);
    }
}

/// The test of [`history_suite!`](crate::history_suite).
///
/// # Errors
/// When a read or a watcher's reply differs from the model.
pub fn check_history<S: Subject>(new: impl Fn() -> S) -> Result<(), Failure> {
    check_history_with(ProptestConfig::default(), new)
}

/// As [`check_history`], with your own number of cases, seed or regression file.
///
/// # Errors
/// As [`check_history`].
pub fn check_history_with<S: Subject>(config: ProptestConfig, new: impl Fn() -> S) -> Result<(), Failure> {
    check_steps(config, steps(), |steps| {
        let faults = Mutex::new(Faults { indexed: true, read_revisions: 1000, failing: false });
        let history = Arc::new(Faulty { subject: Box::new(new()), faults, unpublished: Mutex::default() });
        let hub = Hub::new(history.clone(), || {});
        let readers = (0..STREAMS).map(|_| Reader::new(&hub)).collect();
        let mut test = Test { history, hub, readers, model: Model::default(), compacted: 0 };
        steps.iter().try_for_each(|step| test.run(step))?;
        test.finish()
    })
}

#[derive(Clone, Copy)]
struct Faults {
    indexed: bool,
    read_revisions: i64,
    failing: bool,
}

/// The subject as the hub sees it.
struct Faulty {
    subject: Box<dyn Subject>,
    faults: Mutex<Faults>,
    /// A write that the next read publishes.
    unpublished: Mutex<Option<(Arc<Hub>, EventBatch)>>,
}

impl Faulty {
    fn publish(&self) {
        let unpublished = self.unpublished.lock().take();
        if let Some((hub, batch)) = unpublished {
            hub.publish([batch]);
        }
    }

    /// The last revision of a read, unless it fails.
    fn end(&self, from_rev: i64, to_rev: i64) -> Result<i64, HistoryError> {
        self.publish();
        let faults = *self.faults.lock();
        if faults.failing {
            return Err(HistoryError::Unavailable("injected fault".into()));
        }
        Ok(to_rev.min(from_rev + faults.read_revisions - 1))
    }
}

impl History for Faulty {
    fn current_revision(&self) -> i64 {
        self.subject.current_revision()
    }

    fn compacted_revision(&self) -> i64 {
        self.subject.compacted_revision()
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        self.subject.events(range, from_rev, self.end(from_rev, to_rev)?, limit, visit)
    }

    fn indexed_events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Option<Result<i64, HistoryError>> {
        if !self.faults.lock().indexed {
            return None;
        }
        let end = self.end(from_rev, to_rev);
        end.map_or_else(
            |error| Some(Err(error)),
            |end| self.subject.indexed_events(range, from_rev, end, limit, visit),
        )
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        self.subject.previous(key, mod_rev)
    }

    fn try_previous(&self, key: &[u8], mod_rev: i64) -> Result<Option<Bytes>, HistoryError> {
        self.subject.try_previous(key, mod_rev)
    }
}

struct Test {
    history: Arc<Faulty>,
    hub: Arc<Hub>,
    readers: Vec<Reader>,
    model: Model,
    compacted: i64,
}

impl Test {
    fn run(&mut self, step: &Step) -> Check {
        let now = self.model.revision();
        match *step {
            Step::Write(ref changes) => {
                let batch = self.write(&changes.0);
                self.hub.publish(batch);
            }
            Step::UnpublishedWrite(ref changes) => drop(self.write(&changes.0)),
            Step::Preload { revisions, keys } => {
                let puts: Vec<Change> =
                    (0..keys).map(|key| (format!("e{key}").into(), Some("v".into()))).collect();
                for _ in 0..revisions {
                    let batch = self.write(&puts);
                    self.hub.publish(batch);
                }
                self.read_all()?;
            }
            Step::Compact { back } if now - back > self.compacted => {
                self.compacted = now - back;
                self.history.subject.compact(self.compacted);
            }
            Step::Compact { .. } => {}
            Step::Read { range: Range(ref key, ref end), back, span, max_revisions, max_bytes } => {
                let from = (now - back).max(1);
                let limit = ReadLimit { revisions: max_revisions, size_bytes: max_bytes };
                self.read(&KeyRange::new(key.clone(), end.clone()), from, now.min(from + span), limit)?;
            }
            Step::Watch { stream, ref range, back, ref flags } => {
                let start = back.map_or(0, |back| (now - back).max(1));
                self.readers[stream].create(&self.model, request(range.clone(), start, flags))?;
            }
            Step::Cancel { stream, watcher } => drop(self.readers[stream].stream.cancel(watcher)),
            Step::Take { stream, max } => self.readers[stream].take(&self.model, max)?,
            Step::CatchUp { rounds } => drop(self.hub.catch_up(rounds)),
            Step::CatchUpBesideWrite(ref changes) => {
                let batch = self.write(&changes.0);
                *self.history.unpublished.lock() = batch.map(|batch| (self.hub.clone(), batch));
                self.hub.catch_up(1);
                self.history.publish();
            }
            Step::Progress { stream } => self.readers[stream].stream.request_progress(),
            Step::Tick { stream } => self.readers[stream].stream.tick(),
            Step::Close { stream } => self.readers[stream] = Reader::new(&self.hub),
            Step::Reset => self.hub.reset(),
            Step::Configure { indexed, tight, read_revisions } => {
                self.hub.set_memory_limit(if tight { 0 } else { usize::MAX });
                let mut faults = self.history.faults.lock();
                (faults.indexed, faults.read_revisions) = (indexed, read_revisions);
            }
            Step::FailReads(failing) => self.history.faults.lock().failing = failing,
        }
        same("the current revision", self.history.current_revision(), self.model.revision())?;
        same("the compacted revision", self.history.compacted_revision().max(0), self.compacted)
    }

    fn write(&mut self, changes: &[Change]) -> Option<EventBatch> {
        let mut changes = changes.to_vec();
        changes.retain(|(key, value)| value.is_some() || self.model.get(key).is_some());
        self.model.write(&changes).inspect(|_| self.history.subject.write(&changes))
    }

    /// Checks a read of all events that are not compacted: random reads and watchers miss many.
    fn read_all(&self) -> Check {
        let limit = ReadLimit { revisions: 1000, size_bytes: 1 << 20 };
        self.read(&KeyRange::prefix(Bytes::new()), self.compacted.max(1), self.model.revision(), limit)
    }

    /// Checks one read by a scan and, if the history has one, through its index.
    fn read(&self, range: &KeyRange, from: i64, to: i64, limit: ReadLimit) -> Check {
        let subject = &*self.history.subject;
        for is_indexed in [false, true] {
            let mut found = Vec::new();
            let visit = &mut |event: Event| found.extend(range.contains(&event.key).then_some(event));
            let read = match is_indexed {
                true => subject.indexed_events(range, from, to, limit, visit),
                false => Some(subject.events(range, from, to, limit, visit)),
            };
            let Some(read) = read else { continue };
            if from < self.compacted {
                same("a read of compacted events", read, Err(HistoryError::Compacted(self.compacted)))?;
                continue;
            }
            let next = read?;
            holds(
                "a read covers at least one revision, and none after its last",
                from < next && next <= to + 1,
            )?;
            let expected = self.model.events(range, from).filter(|event| event.revision.main < next);
            same("the events of a read", &found, &expected.cloned().collect())?;
            for Event { key, revision, .. } in
                found.iter().filter(|event| event.revision.main > self.compacted)
            {
                same(
                    "a previous value",
                    subject.previous(key, revision.main),
                    self.model.previous(key, revision.main),
                )?;
            }
            // The last revision may exceed the limit. Records contain their keys, so a history need not count
            // those again.
            let last = found.last().map(|event| event.revision.main);
            let earlier = found.iter().filter(|event| Some(event.revision.main) != last);
            let size_bytes: usize = earlier.map(|event| event.kv.len()).sum();
            holds("a read stops at its limit of bytes", size_bytes <= limit.size_bytes)?;
            found.dedup_by_key(|event| event.revision.main);
            holds("a read stops at its limit of revisions", found.len() <= limit.revisions)?;
        }
        Ok(())
    }

    /// Catches up completely, and checks that no watcher lacks an event.
    fn finish(mut self) -> Check {
        self.read_all()?;
        self.history.faults.lock().failing = false;
        self.hub.reset();
        let mut is_quiet = false;
        for _ in 0..MAX_ROUNDS {
            if self.hub.catch_up(1) == CatchUp::More {
                continue;
            }
            is_quiet = self.readers.iter().all(|reader| reader.queue.is_empty());
            self.readers.iter_mut().try_for_each(|reader| reader.take(&self.model, usize::MAX))?;
            // Taken replies count against a stream's share of memory until its reader returns for more.
            self.readers.iter_mut().try_for_each(|reader| reader.take(&self.model, 0))?;
            if is_quiet {
                break;
            }
        }
        holds("watchers catch up", is_quiet && self.hub.stats().slow_watchers == 0)?;
        same("the memory of queued events", self.hub.memory_bytes(), 0)?;
        self.readers.iter().try_for_each(|reader| reader.finish(&self.model))
    }
}

fn request(Range(key, end): Range, start_revision: i64, flags: &[Flag]) -> WatchCreateRequest {
    let mut request = WatchCreateRequest { range_end: end, start_revision, ..WatchCreateRequest::key(key) };
    for flag in flags {
        match flag {
            Flag::NoPut => request.filters.push(FilterType::Noput.into()),
            Flag::NoDelete => request.filters.push(FilterType::Nodelete.into()),
            Flag::Progress => request.progress_notify = true,
            Flag::PrevKv => request.prev_kv = true,
            Flag::Fragment => request.fragment = true,
        }
    }
    request
}
