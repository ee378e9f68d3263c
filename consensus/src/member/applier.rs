//! Applies entries to the state, and matches them with the requests that wait.
//!
//! A command's entry is the proposer's run, the request's number in that run, and the command. A run is one opening of one member. Its
//! id is random, so that no entry of another member or from before a restart completes a request.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf, Bytes};

use super::founding::Assembly;
use super::membership::{Change, Membership};
use super::snapshot::{self, FIRST, Position};
use super::{MemberError, Replicated};
use crate::pb::raftpb::{Entry, Snapshot};
use crate::replica::Host;
use crate::replica::order::snapshot_record;

/// Names a proposal, a read, a membership change or a handover until its member is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub(super) u64);

/// The result of a proposal or a read. Each gets exactly one, unless the member stops.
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
    /// The size of the commands applied since the last snapshot. A snapshot of just the initial state would save nothing.
    pub(super) applied_bytes: usize,
    pub(super) members: Membership,
    /// The index of the last membership change that this run has applied.
    pub(super) last_change: u64,
    /// The state in a founder's first snapshot, until the cluster has a common one. A leader proposes these bytes: a slow
    /// [`Replicated::snapshot`] after each election would cost it the leadership every time.
    pub(super) own_state: Option<Bytes>,
    initial_state: Assembly,
    run: u64,
    /// By request. Later requests have later deadlines.
    deadlines: BTreeMap<u64, Duration>,
    /// The index that each confirmed read waits for.
    read_indexes: BTreeMap<u64, u64>,
    replies: Replies<S::Output>,
}

impl<S: Replicated> Applier<S> {
    pub(super) fn new(state: S, run: u64) -> Self {
        Applier {
            state,
            applied: Position::default(),
            members: Membership::default(),
            last_change: 0,
            own_state: None,
            initial_state: Assembly::default(),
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

    /// A request that was held keeps its first deadline.
    pub(super) fn wait_for(&mut self, id: u64, deadline: Duration) {
        self.deadlines.entry(id).or_insert(deadline);
    }

    pub(super) fn confirm_reads(&mut self, reads: Vec<u64>, index: u64) {
        self.read_indexes.extend(reads.into_iter().map(|id| (id, index)));
    }

    pub(super) fn apply(&mut self, entry: &Entry) -> Result<(), MemberError> {
        let mut data = entry.data();
        if !self.initial_state.take_entry(data) {
            self.applied_bytes += data.len();
            let (Ok(run), Ok(id)) = (data.try_get_u64(), data.try_get_u64()) else {
                return Err(MemberError::ForeignEntry(entry.index()));
            };
            // Earlier releases log no initial state, and one that came later would erase their commands.
            self.own_state = None;
            let output = self.state.apply(data).map_err(MemberError::Machine)?;
            if run == self.run {
                self.reply(id, Reply::Applied(output));
            }
        } else if let Some(state) = self.initial_state.finish()
            && self.own_state.take().is_some_and(|own| own != state)
        {
            // Equal bytes were restored at the opening, and a slow restore can cause an election.
            self.state.restore(&state).map_err(MemberError::Machine)?;
        }
        self.applied = Position { term: entry.term(), index: entry.index() };
        Ok(())
    }

    /// Applies a membership change, and returns it if it has an effect.
    pub(super) fn apply_change(&mut self, entry: &Entry) -> Result<Option<Change>, MemberError> {
        let change = Change::decode(entry.data()).ok_or(MemberError::ForeignEntry(entry.index()))?;
        self.applied = Position { term: entry.term(), index: entry.index() };
        let Ok(Some(members)) = self.members.after(change) else { return Ok(None) };
        self.members = members;
        self.last_change = entry.index();
        self.own_state = None;
        Ok(Some(change))
    }

    /// Whether the state is the cluster's, and no longer just the one that this member was opened with.
    pub(super) fn is_founded(&self) -> bool {
        self.applied.index > 0 && self.own_state.is_none()
    }

    /// A snapshot counts as founded, and cannot hold a part of an initial state.
    pub(super) fn can_snapshot(&self) -> bool {
        self.is_founded() && !self.initial_state.has_begun()
    }

    pub(super) fn restore(&mut self, snapshot: &Snapshot) -> Result<(), MemberError> {
        let contents = snapshot::decode(snapshot)
            .ok_or_else(|| MemberError::ForeignEntry(snapshot_record(snapshot).index()))?;
        self.state.restore(contents.state).map_err(MemberError::Machine)?;
        self.applied = contents.at;
        self.applied_bytes = 0;
        self.members = contents.members;
        // A sole founder has nobody to agree with.
        let is_founded = self.applied.index > FIRST.index || self.members.voters.len() == 1;
        self.own_state =
            snapshot.data.as_ref().filter(|_| !is_founded).map(|data| data.slice_ref(contents.state));
        self.initial_state = Assembly::default();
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

    /// Always false: a removed `Member` stops as a whole.
    fn is_removed(&self) -> bool {
        false
    }
}
