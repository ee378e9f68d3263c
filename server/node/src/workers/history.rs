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
                for event in wanted.flat_map(|batch| batch.events) {
                    visit(event);
                }
                Ok(next.min(to_rev + 1))
            }
            Err(error) => Err(self.read_failed(machine, error)),
        }
    }

    /// Translates the error of a read, and reports a damaged database.
    fn read_failed(&self, machine: &Machine, error: oxetcd_mvcc::Error) -> HistoryError {
        if matches!(error, oxetcd_mvcc::Error::Compacted) {
            return HistoryError::Compacted(machine.store().compacted());
        }
        // A member keeps running after a shared database has lost rows, so its watchers must not wait for
        // them.
        if machine.buffer().engine().remote().is_some() && !is_unavailable(&error) {
            return HistoryError::Lost(error.to_string());
        }
        let unavailable = HistoryError::Unavailable(error.to_string());
        if is_store_damage(&error) {
            (self.fail)(error);
        }
        unavailable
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

    /// Cannot report a failure, so it waits through an outage of a remote engine. Watches use `try_previous`.
    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        oxetcd_storage::retrying(|| self.try_previous(key, mod_rev)).ok().flatten()
    }

    fn try_previous(&self, key: &[u8], mod_rev: i64) -> Result<Option<Bytes>, HistoryError> {
        let machine = (self.machine)();
        machine.store().previous(key, mod_rev).map_err(|error| self.read_failed(&machine, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::{Revision, etcdserverpb::PutRequest};
    use oxetcd_lease::LeaseConfig;
    use oxetcd_mvcc::NoLeases;
    use oxetcd_storage::{Batch, Buffer, Durability, Engine, Memory, Table};

    #[test]
    fn lost_previous_value_is_an_error() {
        let engine = Arc::new(Memory::new());
        let buffer = Arc::new(Buffer::new(engine.clone()));
        let machine = Arc::new(
            Machine::open(buffer.clone(), LeaseConfig::default(), oxetcd_mvcc::Store::open).unwrap().0,
        );
        for value in ["old", "new"] {
            machine
                .store()
                .apply_put(&buffer.begin(), &PutRequest::new("key", value), &mut NoLeases)
                .unwrap();
        }
        buffer.commit(Durability::Synced).unwrap();
        let history = StoreHistory { machine: Box::new(move || machine.clone()), fail: Box::new(drop) };
        assert_eq!(history.try_previous(b"key", 2), Ok(None));
        assert!(history.try_previous(b"key", 3).unwrap().is_some());

        let mut loss = Batch::new();
        loss.delete(Table::Key, Revision::new(2, 0).to_bytes().to_vec());
        engine.commit(&loss, Durability::Synced).unwrap();
        let error = history.try_previous(b"key", 3).unwrap_err();
        assert!(error.to_string().contains("the record of revision 2.0 is missing"), "{error}");
    }
}
