//! Gives the watch hub access to the store's history.

use crate::database::{is_store_damage, is_unavailable};
use bytes::Bytes;
use oxetcd_api::{Event, EventBatch, KeyRange};
use oxetcd_machine::Machine;
use oxetcd_mvcc::HistoryLimit;
use oxetcd_watch::{History, HistoryError, ReadLimit};
use std::sync::Arc;

/// The [`History`] of a state machine's store, from which slow watchers catch up.
pub struct StoreHistory {
    /// The current machine, which a snapshot may replace.
    pub machine: Box<dyn Fn() -> Arc<Machine> + Send + Sync>,
    /// Called when a read finds the database damaged.
    pub fail: Box<dyn Fn(oxetcd_mvcc::Error) + Send + Sync>,
}

fn store_limit(limit: ReadLimit) -> HistoryLimit {
    HistoryLimit { revisions: limit.revisions, bytes: limit.size_bytes }
}

impl StoreHistory {
    /// Passes the events of a read to `visit`, or translates its error.
    fn pass_on(
        &self,
        machine: &Machine,
        read: oxetcd_mvcc::Result<(Vec<EventBatch>, i64)>,
        to_rev: i64,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        match read {
            Ok((batches, next)) => {
                // Events after `to_rev` are read again by a later call.
                let wanted = batches.into_iter().take_while(|batch| batch.revision <= to_rev);
                wanted.flat_map(|batch| batch.events).for_each(visit);
                Ok(next.min(to_rev + 1))
            }
            Err(oxetcd_mvcc::Error::Compacted) => Err(HistoryError::Compacted(machine.store().compacted())),
            // The member keeps running after it finds rows lost, so its watchers must not wait for them.
            Err(error) if machine.buffer().engine().remote().is_some() && !is_unavailable(&error) => {
                Err(HistoryError::lost(error))
            }
            Err(error) => {
                let unavailable = HistoryError::Unavailable(error.to_string());
                if is_store_damage(&error) {
                    (self.fail)(error);
                }
                Err(unavailable)
            }
        }
    }
}

impl History for StoreHistory {
    fn current_revision(&self) -> i64 {
        (self.machine)().store().revision()
    }

    fn compacted_revision(&self) -> i64 {
        (self.machine)().store().compacted()
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        let machine = (self.machine)();
        let read = machine.store().events(range, from_rev, store_limit(limit));
        self.pass_on(&machine, read, to_rev, visit)
    }

    fn indexed_events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Option<Result<i64, HistoryError>> {
        let machine = (self.machine)();
        let read = machine.store().indexed_events(range, from_rev, store_limit(limit)).transpose()?;
        Some(self.pass_on(&machine, read, to_rev, visit))
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        // The stream has prefetched it. If it was evicted since, the event must still not go out without it.
        match oxetcd_storage::retrying(|| (self.machine)().store().previous(key, mod_rev)) {
            Ok(previous) => previous,
            // The member is stopping.
            Err(error) if is_unavailable(&error) => None,
            Err(error) => {
                (self.fail)(error);
                None
            }
        }
    }
}
