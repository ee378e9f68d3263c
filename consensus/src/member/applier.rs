//! Applies entries to the state, and matches them with the requests that wait.
//!
//! A command's entry consists of the proposer's *run* id, the request's number within that run, and the
//! command. A run lasts from the opening of a member until it is dropped. The run id is random, so an entry
//! of another member, or from before a restart, cannot complete a request that has the same number.
//!
//! The log of a new cluster begins with the common initial state; see `initial_state`. A member is
//! *bootstrapped* once it has that state.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf, Bytes};

use super::initial_state::Assembly;
use super::membership::{Change, Membership};
use super::snapshot::{self, FIRST, Position};
use super::{MemberError, Replicated};
use crate::pb::raftpb::{Entry, Snapshot};
use crate::replica::Host;
use crate::replica::order::snapshot_record;

/// Identifies a proposal, a read, a membership change or a leadership transfer. It is valid until its member
/// is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub(super) u64);

/// The result of a proposal or a read. Each request gets exactly one reply, unless the member stops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply<T> {
    /// The command is durable on a majority, and was applied with this output.
    Applied(T),
    /// [`Member::state`](super::Member::state) has every command that was acknowledged anywhere before the
    /// read began.
    Readable,
    /// There was no result in time. A command may have been applied, or may still be.
    TimedOut,
}

/// The requests that a turn has completed.
pub type Replies<T> = Vec<(RequestId, Reply<T>)>;

/// The replicated state, the membership, and the requests that wait for either.
pub(super) struct Applier<S: Replicated> {
    pub(super) state: S,
    pub(super) applied: Position,
    /// The total size of the commands applied since the last snapshot. The initial state does not count,
    /// because a snapshot of only that state would save nothing.
    pub(super) applied_bytes: usize,
    pub(super) members: Membership,
    /// The index of the last membership change that this run has applied.
    pub(super) last_change: u64,
    /// The state in this initial member's first snapshot, until the cluster has agreed on a common state. A
    /// leader proposes these bytes. Calling a slow [`Replicated::snapshot`] after each election instead would
    /// cost it the leadership every time.
    pub(super) own_state: Option<Bytes>,
    initial_state: Assembly,
    run: u64,
    /// The deadline of each pending request, by id. A higher id never has an earlier deadline.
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

    /// Builds the payload of the entry for request `id`.
    pub(super) fn encode(&self, id: u64, command: &[u8]) -> Bytes {
        [&self.run.to_be_bytes(), &id.to_be_bytes(), command].concat().into()
    }

    /// Registers a request. A request that is submitted again after being held keeps its first deadline.
    pub(super) fn wait_for(&mut self, id: u64, deadline: Duration) {
        self.deadlines.entry(id).or_insert(deadline);
    }

    /// Notes the read index that the leader has confirmed for `reads`. They complete once it is applied here.
    pub(super) fn confirm_reads(&mut self, reads: Vec<u64>, index: u64) {
        self.read_indexes.extend(reads.into_iter().map(|id| (id, index)));
    }

    /// Applies an ordinary entry: a command, a part of the initial state, or a new leader's empty entry.
    ///
    /// The caller passes committed entries once each, in the order of the log. An error stops the member, and
    /// the next startup restores a snapshot, so a half-applied command does not last.
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<(), MemberError> {
        let mut data = entry.data();
        // `take_entry` consumes all but commands. A new leader's empty entry discards an incomplete initial
        // state, so that the commands of later terms are not taken for its missing parts.
        if !self.initial_state.take_entry(data) {
            self.applied_bytes += data.len();
            let (Ok(run), Ok(id)) = (data.try_get_u64(), data.try_get_u64()) else {
                return Err(MemberError::ForeignEntry(entry.index()));
            };
            // A command ends the bootstrap. Earlier releases log no initial state, and restoring a state that
            // is logged after their commands would erase those commands.
            self.own_state = None;
            let output = self.state.apply(data).map_err(MemberError::Machine)?;
            if run == self.run {
                self.reply(id, Reply::Applied(output));
            }
        } else if let Some(state) = self.initial_state.finish()
            && self.own_state.take().is_some_and(|own| own != state)
        {
            // This is the first complete initial state, and it differs from this member's own. An equal state
            // is not restored again, because a slow restore can cause an election. In both cases `take` has
            // ended the bootstrap.
            self.state.restore(&state).map_err(MemberError::Machine)?;
        }
        self.applied = Position { term: entry.term(), index: entry.index() };
        Ok(())
    }

    /// Applies a membership change, and returns it if it has an effect. An invalid change has none; all
    /// members reach that verdict from the same log.
    pub(super) fn apply_change(&mut self, entry: &Entry) -> Result<Option<Change>, MemberError> {
        let change = Change::decode(entry.data()).ok_or(MemberError::ForeignEntry(entry.index()))?;
        self.applied = Position { term: entry.term(), index: entry.index() };
        let Ok(Some(members)) = self.members.after(change) else { return Ok(None) };
        self.members = members;
        self.last_change = entry.index();
        // A change ends the bootstrap, as a command does. The member that it adds needs a snapshot, which
        // only a bootstrapped member may take.
        self.own_state = None;
        Ok(Some(change))
    }

    /// Whether this member has the cluster's state, and not just the state that it was opened with.
    pub(super) fn is_bootstrapped(&self) -> bool {
        self.applied.index > 0 && self.own_state.is_none()
    }

    /// Whether a snapshot may be taken now. A member that restores a snapshot counts as bootstrapped, and a
    /// snapshot has no room for a partly received initial state.
    pub(super) fn can_snapshot(&self) -> bool {
        self.is_bootstrapped() && !self.initial_state.has_begun()
    }

    /// Replaces the state and the membership with those of `snapshot`.
    ///
    /// A pending command that the snapshot covers is never applied here. Its output is unknown, so its
    /// request times out.
    pub(super) fn restore(&mut self, snapshot: &Snapshot) -> Result<(), MemberError> {
        let contents = snapshot::decode(snapshot)
            .ok_or_else(|| MemberError::ForeignEntry(snapshot_record(snapshot).index()))?;
        self.state.restore(contents.state).map_err(MemberError::Machine)?;
        self.applied = contents.at;
        self.applied_bytes = 0;
        self.members = contents.members;
        // The first snapshot holds only this member's own state. That is the cluster's state if there is no
        // other initial member to agree with. Later snapshots are taken only by bootstrapped members.
        let is_bootstrapped = self.applied.index > FIRST.index || self.members.voters.len() == 1;
        self.own_state =
            snapshot.data.as_ref().filter(|_| !is_bootstrapped).map(|data| data.slice_ref(contents.state));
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

    /// Completes request `id`, unless it has had its reply. A command that is applied after its timeout gets
    /// no second one.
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

    fn declares_failover(&self, _peer: u64) -> bool {
        false
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.is_awaited(id)
    }

    fn mark_sent(&self, _ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        Vec::new()
    }

    fn mark_unsent(&self, _id: u64) {}

    fn repeats_appended(&self) -> bool {
        false
    }
}
