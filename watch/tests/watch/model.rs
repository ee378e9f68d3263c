//! The hub and the history in memory against the model, and the exported suite against broken histories.

use bytes::Bytes;
use oxetcd_api::{Event, EventKind, KeyRange};
use oxetcd_watch::{
    History, HistoryError, MemoryHistory, ReadLimit,
    contract::{Change, Subject, check_history},
};

oxetcd_watch::history_suite!(MemoryHistory::new);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    HidesDeletions,
    SkipsARevision,
    PreviousIsCurrent,
    HidesCompaction,
    IgnoresByteLimit,
    LittleEndianRevisions,
    KeysEndAtZero,
    PreviousOfPrefix,
    EmptyValueDeletes,
    CutsValues,
}

struct Broken(MemoryHistory, Fault);

impl History for Broken {
    fn current_revision(&self) -> i64 {
        self.0.current_revision()
    }

    fn compacted_revision(&self) -> i64 {
        self.0.compacted_revision()
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        mut limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        if self.1 == Fault::IgnoresByteLimit {
            limit.size_bytes = usize::MAX;
        }
        let mut events = Vec::new();
        let read = self.0.events(range, from_rev, to_rev, limit, &mut |event| {
            if self.1 != Fault::HidesDeletions || event.kind == EventKind::Put {
                events.push(event);
            }
        });
        if self.1 == Fault::LittleEndianRevisions {
            events.sort_by_key(|event| event.revision.main.to_le_bytes());
        }
        for event in events {
            visit(event);
        }
        match (self.1, read) {
            (Fault::SkipsARevision, Ok(next)) => Ok(next.min(to_rev) + 1),
            (Fault::HidesCompaction, Err(_)) => Ok(to_rev + 1),
            (_, read) => read,
        }
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        if self.1 == Fault::PreviousOfPrefix {
            return (1..=key.len()).rev().find_map(|length| self.0.previous(&key[..length], mod_rev));
        }
        self.0.previous(key, mod_rev + i64::from(self.1 == Fault::PreviousIsCurrent))
    }
}

impl Subject for Broken {
    fn write(&self, changes: &[Change]) {
        self.0.write(changes.iter().cloned().map(|(mut key, mut value)| {
            match self.1 {
                Fault::KeysEndAtZero => key.truncate(key.iter().take_while(|byte| **byte != 0).count()),
                Fault::EmptyValueDeletes => value = value.filter(|value| !value.is_empty()),
                Fault::CutsValues => {
                    if let Some(value) = &mut value {
                        value.truncate(1 << 16);
                    }
                }
                _ => {}
            }
            (key, value)
        }));
    }

    fn compact(&self, revision: i64) {
        self.0.compact(revision);
    }
}

#[test]
fn suite_catches_broken_histories() {
    for fault in [
        Fault::HidesDeletions,
        Fault::SkipsARevision,
        Fault::PreviousIsCurrent,
        Fault::HidesCompaction,
        Fault::IgnoresByteLimit,
        Fault::LittleEndianRevisions,
        Fault::KeysEndAtZero,
        Fault::PreviousOfPrefix,
        Fault::EmptyValueDeletes,
        Fault::CutsValues,
    ] {
        let failure =
            check_history(|| Broken(MemoryHistory::new(), fault)).expect_err("the suite must find the fault");
        println!("{failure}");
        assert!(
            (1..=8).contains(&failure.steps.len()) && failure.to_string().len() < 2000,
            "{fault:?}: {failure}"
        );
    }
}

#[test]
fn a_compaction_frees_superseded_values() {
    let history = MemoryHistory::new();
    let old = Bytes::from(vec![1]);
    let deleted = Bytes::from(vec![2]);
    let records =
        [history.put("a", old), history.put(deleted.clone(), "")].map(|mut batch| batch.events.remove(0).kv);
    history.put("a", "new");
    history.delete(deleted.clone());
    assert!(!records[0].is_unique());
    history.compact(history.put("b", "").revision);
    assert!(records.iter().all(Bytes::is_unique) && deleted.is_unique());
    assert_eq!(history.put("a", "newer").events[0].key_value().unwrap().version, 3);
}
