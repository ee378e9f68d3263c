//! Checks a store's reads of events, and its streamed ranges.

use super::model::{Model, Refusal};
use crate::{HistoryLimit, RangeReader, Result, Store, check};
use oxetcd_api::{
    Event, EventBatch, EventKind, KeyRange,
    etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader},
    mvccpb::KeyValue,
    testing::{Mismatch, holds, same},
};
use prost::Message;

pub(super) type Check<T = ()> = Result<T, Mismatch>;

/// Separates a response from a failure of the engine.
pub(super) fn answer<T>(result: Result<T>) -> Check<Result<T, Refusal>> {
    Ok(match result {
        Ok(response) => Ok(response),
        Err(error) => Err(Refusal::try_from(error)?),
    })
}

pub(super) fn response(revision: i64, kvs: Vec<KeyValue>, more: bool, count: i64) -> RangeResponse {
    RangeResponse { header: Some(ResponseHeader { revision, ..Default::default() }), kvs, more, count }
}

/// A store, and what it should hold.
pub(super) struct Reads<'a> {
    pub(super) store: &'a Store,
    pub(super) model: &'a Model,
    /// The events that its writes have returned.
    pub(super) events: &'a [EventBatch],
    pub(super) is_compacting: bool,
}

impl Reads<'_> {
    /// Reads the events from `from` on, by a scan and through the index.
    pub(super) fn history(&self, from: i64, range: &KeyRange, limit: HistoryLimit) -> Check {
        let compacted = self.model.compacted();
        for is_indexed in [false, true] {
            let read = |from| match is_indexed {
                true => answer(self.store.indexed_events(range, from, limit)),
                false => answer(self.store.events(range, from, limit).map(Some)),
            };
            if from < compacted {
                same("a read of compacted events", read(from)?, Err(Refusal::Compacted))?;
                continue;
            }
            let mut found = Vec::new();
            let mut next = from;
            while next <= self.model.revision() {
                let (batches, then) = read(next)??.ok_or(Mismatch::new("the index serves no events"))?;
                holds(
                    "a read of events advances within its limit",
                    then > next && batches.len() <= limit.revisions,
                )?;
                found.extend(batches);
                next = then;
            }
            // An unfinished compaction still has records to remove.
            let first = from + i64::from(from == compacted && self.is_compacting);
            if first > from {
                found.retain(|batch| batch.revision >= first);
            }
            same("the history", &found, &self.expected(first, range))?;
            found.iter().flat_map(|batch| &batch.events).try_for_each(|event| self.event(event))?;
        }
        Ok(())
    }

    fn expected(&self, from: i64, range: &KeyRange) -> Vec<EventBatch> {
        let mut expected = Vec::new();
        for EventBatch { revision, events } in self.events.iter().filter(|batch| batch.revision >= from) {
            // At the compacted revision only the last change of a key is kept.
            let is_kept = |at: usize| {
                *revision > self.model.compacted()
                    || events[at + 1..].iter().all(|later| later.key != events[at].key)
            };
            let wanted = (0..events.len()).filter(|at| is_kept(*at) && range.contains(&events[*at].key));
            let events: Vec<_> = wanted.map(|at| events[at].clone()).collect();
            expected.extend((!events.is_empty()).then_some(EventBatch { revision: *revision, events }));
        }
        expected
    }

    /// An event must agree with the content before its revision.
    fn event(&self, event: &Event) -> Check {
        let revision = event.revision.main;
        let kv = event.key_value()?;
        same("an event's record", (&kv.key, kv.mod_revision), (&event.key, revision))?;
        let before = self.model.at(revision - 1).and_then(|content| content.get(&event.key[..]));
        let previous = self.store.previous(&event.key, revision)?.map(KeyValue::decode).transpose()?;
        same("a previous value", previous.as_ref(), before.filter(|_| revision > self.model.compacted()))?;
        holds("a put creates version 1", event.kind != EventKind::Put || event.created == (kv.version == 1))
    }

    /// Reads a range in pages of `keys`.
    pub(super) fn stream(&self, mut range: RangeRequest, keys: usize) -> Check {
        if check::range_stream(&range).is_err() {
            range = RangeRequest { sort_order: 0, min_mod_revision: 0, max_mod_revision: 0, ..range };
            range = RangeRequest { min_create_revision: 0, max_create_revision: 0, ..range };
        }
        let expected = self.model.range(&range);
        let is_sorted = range.sort_target != 0 && !range.count_only;
        let found = match answer(self.store.range_stream(range))? {
            Ok(stream) => self.pages(stream, keys, is_sorted)?,
            Err(refusal) => Err(refusal),
        };
        same("the streamed response", found, expected)
    }

    fn pages(
        &self,
        mut stream: RangeReader,
        keys: usize,
        is_sorted: bool,
    ) -> Check<Result<RangeResponse, Refusal>> {
        let measured = answer(stream.clone().measured(&crate::Work::unlimited()))?;
        let measured = measured.map(|reader| Some((reader.remaining_len(), reader.totals())));
        let mut kvs = Vec::new();
        let mut bytes = 0;
        loop {
            let page = match answer(stream.next_page(keys))? {
                Ok(page) => page.ok_or(Mismatch::new("a stream ended without its last page"))?,
                Err(refusal) => return Ok(Err(refusal)),
            };
            holds("a page keeps its limit", is_sorted || page.kvs.len() <= keys)?;
            kvs.extend(page.kvs.decode()?);
            bytes += page.kvs.encoded_len();
            if let Some(end) = page.end {
                same("a stream's measured size", measured, Ok(Some((bytes, end))))?;
                holds("nothing follows the last page", stream.next_page(keys)?.is_none())?;
                return Ok(Ok(response(end.revision, kvs, end.more, end.count)));
            }
        }
    }
}
