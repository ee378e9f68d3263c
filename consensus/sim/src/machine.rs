//! The interface of the simulated state machine and its clients.

use crate::random::{Random, mix_bytes};
use bytes::Bytes;
use oxetcd_consensus::raftpb::{ConfChange, ConfState, Entry};

/// The result of a check. An error describes the violation, and ends the run.
pub type Check<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// One member's state machine, and the clients that talk to that member. To check anything across members,
/// let the machines of a run share an `Rc<RefCell<_>>`.
///
/// Four methods are enough for an in-memory machine, which recovers from its last snapshot. One with an
/// engine of its own also implements [`recover`](Self::recover), [`checkpoint`](Self::checkpoint) and
/// [`change_members`](Self::change_members).
pub trait Machine {
    /// Issues a client request: [propose](Context::propose) or [read](Context::read).
    fn request(&mut self, context: &mut Context<'_>) -> Check;

    /// Applies a committed entry.
    fn apply(&mut self, command: Command, context: &mut Context<'_>) -> Check;

    /// The whole state.
    fn snapshot(&self) -> Check<Bytes>;

    /// Replaces the whole state, durably.
    fn restore(&mut self, snapshot: Bytes) -> Check;

    /// The state is now linearizable for the read of this id.
    fn read(&mut self, _id: u64, _context: &mut Context<'_>) -> Check {
        Ok(())
    }

    /// Background work. Called at every tick until the faults end, and when the leader changes.
    fn tick(&mut self, _context: &mut Context<'_>) -> Check {
        Ok(())
    }

    /// A state digest, equal on members that have applied the same entries. Called after every entry.
    fn digest(&self) -> Check<u64> {
        Ok(mix_bytes(0, &self.snapshot()?))
    }

    /// Applies a membership change, which is `None` if it was rejected. `members` is the resulting
    /// membership.
    fn change_members(
        &mut self,
        _entry: &Entry,
        _change: Option<&ConfChange>,
        _members: &ConfState,
    ) -> Check {
        Ok(())
    }

    /// The log is about to be trimmed. Returns the data of the snapshot file; an engine may sync itself
    /// instead.
    fn checkpoint(&mut self) -> Check<Bytes> {
        self.snapshot()
    }

    /// Reverts to the state that survived a crash, and returns its applied index. With `None`, a new machine
    /// is created.
    fn recover(&mut self, _power_cut: bool, _random: &mut Random) -> Check<Option<u64>> {
        Ok(None)
    }

    /// The run is over, and every member has applied everything.
    fn finish(&mut self) -> Check {
        Ok(())
    }
}

/// A committed entry.
#[derive(Clone, Debug)]
pub struct Command {
    /// Its log index.
    pub index: u64,
    /// The term in which it was appended.
    pub term: u64,
    /// The proposed data. Entries of a new leader, and of the simulator itself, are empty.
    pub data: Bytes,
    /// The id of its proposal, if a client waits for it at this member.
    pub awaited: Option<u64>,
}

#[derive(Debug)]
pub(crate) enum Call {
    Propose { id: u64, data: Bytes, term: Option<u64> },
    Read(u64),
}

impl Call {
    /// Describes the call for a failure report, without the `prefix` that the simulator has added to a
    /// command.
    pub(crate) fn describe(&self, prefix: &[u8]) -> String {
        match self {
            Call::Propose { data, .. } => {
                format!("propose \"{}\"", data.strip_prefix(prefix).unwrap_or(data).escape_ascii())
            }
            Call::Read(_) => "read".to_owned(),
        }
    }
}

/// A [`Machine`]'s access to its member. Requests may get no response.
#[derive(Debug)]
pub struct Context<'a> {
    /// The run's only source of randomness.
    pub random: &'a mut Random,
    /// The member's own clock.
    pub clock_ms: u64,
    /// The true time, for checks only.
    pub true_ms: u64,
    /// The maximum clock drift, in percent.
    pub drift_percent: u64,
    /// The election timeout.
    pub election_ms: u64,
    /// The term in which this member believes it leads.
    pub leads_in: Option<u64>,
    pub(crate) last_id: &'a mut u64,
    pub(crate) calls: Vec<Call>,
}

impl Context<'_> {
    /// Proposes an entry. Returns the id for [`Command::awaited`].
    pub fn propose(&mut self, data: impl Into<Bytes>) -> u64 {
        self.call(|id| Call::Propose { id, data: data.into(), term: None })
    }

    /// Proposes an entry that is dropped unless this member still leads in `term`.
    pub fn propose_in_term(&mut self, data: impl Into<Bytes>, term: u64) -> u64 {
        self.call(|id| Call::Propose { id, data: data.into(), term: Some(term) })
    }

    /// Begins a linearizable read. Returns the id for [`Machine::read`].
    pub fn read(&mut self) -> u64 {
        self.call(Call::Read)
    }

    fn call(&mut self, call: impl FnOnce(u64) -> Call) -> u64 {
        *self.last_id += 1;
        self.calls.push(call(*self.last_id));
        *self.last_id
    }
}
