//! The properties that every run must have.

use oxetcd_datastore::Entry;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type Verdict = Result<(), String>;

#[derive(Clone, Default)]
pub(crate) struct History {
    /// The term and proposal of each entry that any member has delivered. A leader's first entry is
    /// proposal 0.
    pub(crate) log: Vec<(u64, u64)>,
    pub(crate) committed: BTreeSet<u64>,
    rejected: BTreeSet<u64>,
    /// The proposals of this database's members, with their terms if they are fenced.
    proposals: BTreeMap<u64, Option<u64>>,
    leaders: BTreeMap<u64, u64>,
    pub(crate) reads: u64,
}

fn ensure(holds: bool, violation: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(violation()) }
}

impl History {
    pub(crate) fn proposed(&mut self, id: u64, term: Option<u64>) {
        self.proposals.insert(id, term);
    }

    /// `durable` is the last index that the database could not lose.
    pub(crate) fn delivered(&mut self, index: u64, term: u64, entry: &Entry, durable: u64) -> Verdict {
        let (Entry::Data(data) | Entry::Change(data)) = entry;
        let id = data[..].try_into().map_or(0, u64::from_be_bytes);
        ensure(id == 0 || self.proposals.contains_key(&id), || format!("{id} is from another database"))?;
        if let Some(known) = self.log.get(index as usize - 1) {
            return ensure(*known == (term, id), || {
                format!("entry {index} is both {known:?} and {:?}", (term, id))
            });
        }
        ensure(index <= durable, || format!("entry {index} is not durable"))?;
        ensure(self.log.len() as u64 + 1 == index, || format!("a gap before entry {index}"))?;
        ensure(self.log.last().is_none_or(|last| last.0 <= term), || format!("the term falls at {index}"))?;
        ensure(id == 0 || self.committed.insert(id), || format!("proposal {id} is committed twice"))?;
        ensure(!self.rejected.contains(&id), || format!("proposal {id} was rejected"))?;
        ensure(self.proposals.get(&id).copied().flatten().is_none_or(|own| own == term), || {
            format!("proposal {id} left its term")
        })?;
        self.log.push((term, id));
        Ok(())
    }

    pub(crate) fn rejected(&mut self, id: u64) -> Verdict {
        self.rejected.insert(id);
        ensure(!self.committed.contains(&id), || format!("proposal {id} was committed"))
    }

    /// `floor` is the length of the log when the read began.
    pub(crate) fn read(&mut self, floor: u64, index: u64) -> Verdict {
        self.reads += 1;
        ensure(index >= floor, || format!("stale read: index {index} after entry {floor}"))
    }

    pub(crate) fn leads(&mut self, id: u64, term: u64) -> Verdict {
        ensure(id == 0 || *self.leaders.entry(term).or_insert(id) == id, || {
            format!("term {term} has two leaders")
        })
    }
}
