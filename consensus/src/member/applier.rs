//! Applies entries to the state, and matches them with the requests that wait.
//!
//! An entry is the proposer's run, the request's number in that run, and the command. A run is one opening of one member. Its
//! id is random, so that no entry of another member or from before a restart completes a request.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf, Bytes};

use super::files::Position;
use super::{MemberError, Replicated};
use crate::pb::raftpb::{Entry, Snapshot};
use crate::replica::Host;
use crate::replica::order::snapshot_record;

/// Names a proposal or a read until its member is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub(super) u64);

/// The result of a request. Each gets exactly one, unless the member stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply<T> {
    /// The command is durable on a majority, and was applied with this output.
    Applied(T),
    /// [`Member::state`](super::Member::state) has every command that was acknowledged anywhere before the read began.
    Readable,
    /// There was no result in time. A command may have been applied, or may still be.
    TimedOut,
}

/// The requests that a turn has completed.
pub type Replies<T> = Vec<(RequestId, Reply<T>)>;

pub(super) struct Applier<S: Replicated> {
    pub(super) state: S,
    pub(super) applied: Position,
    /// The size of the entries applied since the last snapshot.
    pub(super) applied_bytes: usize,
    run: u64,
    /// By request. Later requests have later deadlines.
    deadlines: BTreeMap<u64, Duration>,
    /// The index that each confirmed read waits for.
    read_indexes: BTreeMap<u64, u64>,
    replies: Replies<S::Output>,
}

impl<S: Replicated> Applier<S> {
    pub(super) fn new(state: S, applied: Position, run: u64) -> Self {
        Applier {
            state,
            applied,
            applied_bytes: 0,
            run,
            deadlines: BTreeMap::new(),
            read_indexes: BTreeMap::new(),
            replies: Vec::new(),
        }
    }

    pub(super) fn encode(&self, id: u64, command: &[u8]) -> Bytes {
        [&self.run.to_be_bytes(), &id.to_be_bytes(), command].concat().into()
    }

    pub(super) fn wait_for(&mut self, id: u64, deadline: Duration) {
        self.deadlines.insert(id, deadline);
    }

    pub(super) fn confirm_reads(&mut self, reads: Vec<u64>, index: u64) {
        self.read_indexes.extend(reads.into_iter().map(|id| (id, index)));
    }

    pub(super) fn apply(&mut self, entry: &Entry) -> Result<(), MemberError> {
        let mut data = entry.data();
        self.applied_bytes += data.len();
        // A new leader's first entry is empty.
        if !data.is_empty() {
            let (Ok(run), Ok(id)) = (data.try_get_u64(), data.try_get_u64()) else {
                return Err(MemberError::ForeignEntry(entry.index()));
            };
            let output = self.state.apply(data).map_err(MemberError::Machine)?;
            if run == self.run {
                self.reply(id, Reply::Applied(output));
            }
        }
        self.applied = Position { term: entry.term(), index: entry.index() };
        Ok(())
    }

    pub(super) fn restore(&mut self, snapshot: &Snapshot) -> Result<(), MemberError> {
        self.state.restore(snapshot.data()).map_err(MemberError::Machine)?;
        let record = snapshot_record(snapshot);
        self.applied = Position { term: record.term(), index: record.index() };
        self.applied_bytes = 0;
        Ok(())
    }

    /// Completes the reads that can be served and the requests that are overdue, and returns all replies.
    pub(super) fn take_replies(&mut self, now: Duration) -> Replies<S::Output> {
        for (id, index) in std::mem::take(&mut self.read_indexes) {
            if index <= self.applied.index {
                self.reply(id, Reply::Readable);
            } else if self.is_awaited(id) {
                self.read_indexes.insert(id, index);
            }
        }
        while let Some((&id, _)) = self.deadlines.first_key_value().filter(|(_, deadline)| **deadline <= now)
        {
            self.reply(id, Reply::TimedOut);
        }
        std::mem::take(&mut self.replies)
    }

    fn reply(&mut self, id: u64, reply: Reply<S::Output>) {
        if self.deadlines.remove(&id).is_some() {
            self.replies.push((RequestId(id), reply));
        }
    }
}

impl<S: Replicated> Host<u64> for Applier<S> {
    fn applied(&self) -> u64 {
        self.applied.index
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.deadlines.contains_key(&id)
    }

    fn is_abandoned(&self, read: &u64) -> bool {
        !self.is_awaited(*read)
    }

    /// Always true: only early elections use this, and a `Member` does not hold those.
    fn is_connected(&self, _: u64) -> bool {
        true
    }

    fn is_removed(&self) -> bool {
        false
    }
}
