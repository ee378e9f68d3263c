//! A minimal driver for a replicated state machine, over three traits.
//!
//! [`LogStore`] persists, [`Transport`] sends, [`StateMachine`] applies. Call [`Driver::turn`] after each
//! batch of input. It works in the same order as a [`Replica`](crate::Replica), which also queues
//! proposals, batches reads and trims the log.
//!
//! Initial members start from [`bootstrap`](crate::node::bootstrap), members added later from an empty
//! [`RestoredLog`](crate::RestoredLog). Give the node and its log store the same initial log. An initial
//! member can campaign only after its first turn, which applies the membership. [`contract`] tests your own
//! log and state machine.
//!
//! # Restarting
//! [`Member`](crate::Member) does this for you. With a driver:
//!
//! 1. Open the log, and make the node from what it returns. Leave
//!    [`NodeConfig::applied`](crate::NodeConfig::applied) at 0.
//! 2. If the machine is behind the log's snapshot record, restore it from that snapshot.
//!
//! The machine then gets only the entries above its applied index, and raft all membership changes.
//!
//! A crash just after [`StateMachine::restore`] can leave the machine ahead of the log. The leader's next
//! snapshot repairs that. If a leader sends entries instead, the turn fails as for a lost log: compact that
//! leader's log, and restart.

pub mod contract;
mod memory_log;

use crate::{
    node::{Node, NodeError, ReadState, SoftState},
    pb::{raftpb, walpb},
    replica::{
        Work,
        order::{Step, Steps},
    },
    wal::Wal,
};
use bytes::Bytes;
use prost::Message;
use std::io;

pub use crate::replica::order::snapshot_record;
pub use memory_log::MemoryLog;

/// What happened in a turn, besides writing, sending and applying.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The last change of leader or role.
    pub soft_state: Option<SoftState>,
    /// Results of ReadIndex requests.
    pub read_states: Vec<ReadState>,
}

/// A node and its log.
pub struct Driver<L> {
    /// The node. Pass input to it directly.
    pub node: Node,
    /// The log. Only [`Driver::turn`] may write to it.
    pub log: L,
}

impl<L> std::fmt::Debug for Driver<L> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Driver").finish_non_exhaustive()
    }
}

impl<L: LogStore> Driver<L> {
    /// Performs all of the node's pending work. A committed membership change takes effect as soon as the
    /// state machine has applied its entry; [`Node::conf_state`] shows the result.
    ///
    /// # Errors
    /// The first failure of log, snapshot or state machine. What is on disk is not known then: the member
    /// has to stop, and neither node nor log may be used again.
    ///
    /// [`InvalidData`](io::ErrorKind::InvalidData) after a wrong [restart](self#restarting): the machine
    /// lacks entries that the node will not emit, the membership is missing or
    /// [known](StateMachine::rejected) to be outdated, or the log has lost entries.
    pub fn turn(
        &mut self,
        transport: &mut dyn Transport,
        machine: &mut dyn StateMachine,
    ) -> io::Result<Outcome> {
        let mut turn = Outcome::default();
        // A node halts when a peer shows that its log is unfit, and then has no work. Raft itself would not
        // notice the other mismatches between node and machine; see `# Errors`.
        self.node.check_running()?;
        self.node.check_machine_has_prefix(machine.applied())?;
        self.node.check_membership(&|index| machine.rejected(index))?;
        self.node.check_log_covers(machine.applied())?;
        self.node.applied_with_changes(machine.applied())?;
        let mut steps = Steps::<()>::default();
        while let Some(mut ready) = self.node.ready() {
            turn.soft_state = ready.soft_state.or(turn.soft_state);
            turn.read_states.append(&mut ready.read_states);
            let applied = machine.applied();
            // The changes are recorded before the filter below. After a restart, raft needs those that the
            // machine has applied already too, except the ones that the machine rejected then. If the machine
            // does not know (`None`), the change takes effect.
            self.node.expect_changes(&ready.committed, &|index| {
                index <= applied && machine.rejected(index) == Some(true)
            });
            // The machine already has the entries up to `applied`. Filtering by that index is safe although a
            // snapshot could lower it, because a `Ready` with a snapshot has no committed entries.
            ready.committed.retain(|entry| entry.index() > applied);
            steps.add(ready);
            while let Some(step) = steps.pop() {
                match step {
                    Step::Work(Work::Send(messages)) => transport.send(messages),
                    // A driver has no snapshot files. Its state machine makes the snapshot durable by
                    // restoring it.
                    Step::Work(Work::SaveSnapshot(snapshot)) => machine.restore(&snapshot)?,
                    Step::Work(Work::RecordSnapshot(record)) => self.log.save_snapshot(&record)?,
                    Step::Work(Work::Append { entries, hard_state, sync }) => {
                        self.log.append(&entries, hard_state.as_ref(), sync)?;
                    }
                    Step::Work(Work::Apply(entries)) => machine.apply(entries)?,
                    Step::Work(Work::ChangeMembers(entry)) => machine.apply(vec![entry])?,
                    Step::Persisted(number) => self.node.persisted(number),
                    // The machine reports its own progress, and the caller trims the log. The snapshot was
                    // restored above. Nothing waits before a membership change, because raft gets the change
                    // only once the machine's applied index has reached it.
                    Step::Work(_) | Step::QueuedForApply(_) => {}
                }
            }
            self.node.applied_with_changes(machine.applied())?;
        }
        // If the machine is ahead of the log, new entries would reuse applied indexes and be skipped. A
        // member with peers may wait for a snapshot, but one without must fail. The check is repeated,
        // because only the replayed membership changes show whether this member has peers.
        self.node.check_log_covers(machine.applied())?;
        Ok(turn)
    }
}

/// Applies committed entries.
///
/// The driver passes each entry above [`StateMachine::applied`] once, in log order. An error means that this
/// member's own storage has failed, and the member then stops. Refusing a command is not an error: it is a
/// result like any other, and must be the same on all members.
pub trait StateMachine {
    /// Applies entries, or queues them for another thread; [`StateMachine::applied`] reports the progress.
    /// The result need not be durable: after a crash, entries above the durable applied index are replayed
    /// from the log.
    ///
    /// Only entries of type `EntryNormal` with data are proposals. Membership changes, and the empty entry of
    /// each new leader, just advance the applied index.
    ///
    /// # Errors
    /// Local I/O errors.
    fn apply(&mut self, entries: Vec<raftpb::Entry>) -> io::Result<()>;

    /// Replaces the whole state with a leader's snapshot. It must be durable on return, because earlier log
    /// entries are discarded. The applied index becomes the snapshot's `metadata.index`.
    ///
    /// # Errors
    /// Local I/O errors, or a snapshot that is damaged or missing.
    fn restore(&mut self, snapshot: &raftpb::Snapshot) -> io::Result<()>;

    /// The index of the last applied entry, of any type. When it reaches a membership change, the driver
    /// applies that to raft. A machine that validates changes stays below the entry until its owner has
    /// called [`Node::apply_conf_change`](crate::Node::apply_conf_change), which the driver then does not
    /// repeat.
    fn applied(&self) -> u64;

    /// Whether the machine rejected the membership change at `index`, which it applied before a restart. The
    /// log does not show that. Return `Some(false)` if the machine never rejects a change.
    ///
    /// With the default, `None`, every replayed change takes effect, and a membership that lacks a change at
    /// startup causes only a warning.
    fn rejected(&self, _index: u64) -> Option<bool> {
        None
    }
}

/// Sends messages to other members.
///
/// Messages may be lost, duplicated and reordered, but not altered. `send` must not block, as the raft
/// thread calls it. Pass incoming messages to [`Node::step`](crate::Node::step), and failures to
/// [`Node::report_unreachable`](crate::Node::report_unreachable) and
/// [`Node::report_snapshot`](crate::Node::report_snapshot), all on the raft thread. A
/// [`Member`](crate::Member) takes them in its own `step`, and needs no reports.
///
/// A forwarded proposal (`MsgProp`) that arrives twice is applied twice, so do not retry a failed send.
pub trait Transport {
    /// Sends each message to the member in its `to` field, and drops it if that member has no address. The
    /// list is often empty.
    fn send(&mut self, messages: Vec<raftpb::Message>);
}

/// For a single-member cluster, which has no peers.
impl Transport for () {
    fn send(&mut self, _: Vec<raftpb::Message>) {}
}

/// Collects the messages, for a caller that sends them after the turn.
impl Transport for Vec<raftpb::Message> {
    fn send(&mut self, messages: Vec<raftpb::Message>) {
        self.extend(messages);
    }
}

/// Encodes a message as protobuf, without a length.
pub fn encode_message(message: &raftpb::Message) -> Vec<u8> {
    message.encode_to_vec()
}

/// The reverse of [`encode_message`].
///
/// # Errors
/// [`InvalidData`](io::ErrorKind::InvalidData) if the bytes are no message.
pub fn decode_message(bytes: impl Into<Bytes>) -> io::Result<raftpb::Message> {
    raftpb::Message::decode(bytes.into()).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Keeps entries, hard states and snapshot records, in order.
///
/// Any error is fatal: the stored state is then unknown, and all later calls must fail too.
pub trait LogStore {
    /// Appends entries, and then the hard state. If an entry's index was appended before, that entry and all
    /// later ones are replaced. With `sync`, everything appended so far survives a crash once the call
    /// returns. Without it, the data may be lost until the next synced call, but it never survives without
    /// the data that was appended before it. A call may consist of `sync` alone.
    ///
    /// # Errors
    /// I/O errors.
    fn append(
        &mut self,
        entries: &[raftpb::Entry],
        hard_state: Option<&raftpb::HardState>,
        sync: bool,
    ) -> io::Result<()>;

    /// Appends a snapshot record, and syncs it. The snapshot itself is already durable. The entries up to its
    /// index are no longer needed, and the next append may begin right after that index.
    ///
    /// # Errors
    /// I/O errors.
    fn save_snapshot(&mut self, record: &walpb::Snapshot) -> io::Result<()>;
}

impl LogStore for Wal {
    fn append(
        &mut self,
        entries: &[raftpb::Entry],
        hard_state: Option<&raftpb::HardState>,
        sync: bool,
    ) -> io::Result<()> {
        // Raft never replaces a committed entry, but a node that was bootstrapped again at a restart would.
        if let Some(index) = entries.first().map(raftpb::Entry::index).filter(|index| *index <= self.commit())
        {
            let text =
                format!("committed entry {index} would be replaced; start the node from the WAL's replay");
            return Err(io::Error::new(io::ErrorKind::InvalidData, NodeError::InvalidLog(text)));
        }
        Ok(Wal::append(self, entries, hard_state, sync)?)
    }

    fn save_snapshot(&mut self, record: &walpb::Snapshot) -> io::Result<()> {
        Ok(Wal::save_snapshot(self, record)?)
    }
}
