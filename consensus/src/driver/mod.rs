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
mod log_store;
mod machine;
mod memory_log;
mod transport;

use std::io;

pub use log_store::LogStore;
pub use machine::StateMachine;
pub use memory_log::MemoryLog;
pub use transport::{Transport, decode_message, encode_message};

use crate::node::{Node, ReadState, SoftState};
use crate::replica::Work;
pub use crate::replica::order::snapshot_record;
use crate::replica::order::{Step, Steps};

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
