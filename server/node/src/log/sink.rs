//! The output of a log, and its queries to the member.

use super::ReadWaiter;
use crate::{FatalError, protocol::Entry};
use arc_swap::Guard;
use oxetcd_datadir::Export;
use oxetcd_gate::{Refusal, Subject};
use oxetcd_machine::Machine;
use std::{ops::Deref, sync::Arc};

/// The member, as its [`Log`](super::Log) sees it. Only [`Sink::wait_applied`], [`Sink::view`] and the
/// storing of a refusal block.
pub(crate) trait Sink: Send + Sync {
    /// Queues committed entries for the apply loop. Calls must be in log order. Fails if the apply loop has
    /// stopped.
    fn commit(&self, committed: Committed) -> Result<(), FatalError>;

    /// Shows entries, as index and data, that may commit. A log calls this if other members can apply an
    /// entry while its own [`Sink::commit`] still waits for a disk or for the apply loop.
    fn announce(&self, entries: &mut dyn Iterator<Item = (u64, &[u8])>);

    /// Reports a change of leadership or of this member's standing.
    fn report(&self, event: Event);

    /// Lets `reads` proceed once the entry at `index` is applied.
    fn release_reads(&self, index: u64, reads: Vec<ReadWaiter>);

    /// Fails a proposal without waiting for its timeout.
    fn proposal_failed(&self, id: u64);

    /// Whether a client still waits for the proposal. If not, the log may drop it.
    fn is_awaited(&self, id: u64) -> bool;

    /// As [`Sink::is_awaited`], but `false` once the client has gone, whatever the kind of request.
    fn is_client_waiting(&self, id: u64) -> bool;

    /// Marks proposals that are about to be appended or forwarded. Returns those that have timed out or lost
    /// their client, which the log must drop. See [`Log::marks_sent`](super::Log::marks_sent).
    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64>;

    /// Reverts [`Sink::mark_sent`] for a proposal of which no attempt so far can commit.
    fn mark_unsent(&self, id: u64);

    /// Whether an operator has asked this member to transfer leadership in `term`.
    fn is_move_requested(&self, term: u64) -> bool;

    /// Whether this member was removed from the cluster.
    fn is_removed(&self) -> bool;

    /// The index of the last applied entry.
    fn applied(&self) -> u64;

    /// The size of the entries that wait to be applied.
    fn unapplied_bytes(&self) -> usize;

    /// The space in use in the database, as last measured.
    fn database_bytes(&self) -> u64;

    /// Blocks until the entry at `index` is applied. Fails if the apply loop has stopped.
    fn wait_applied(&self, index: u64) -> Result<(), FatalError>;

    /// The applied state, for reading.
    fn state(&self) -> Guard<Arc<Machine>>;

    /// Commits the write buffer, and opens a consistent view of the applied state, to read its metadata.
    fn view(&self) -> Result<View, FatalError>;

    /// As [`Sink::view`], for reading all data. A scan that finds damage stops the member.
    fn guarded_view(&self) -> Result<View, FatalError>;

    /// Stops the member, because the log cannot continue.
    fn fail(&self, error: FatalError);

    /// Ends the output. The apply loop stops after the entries that are queued. The end of the log's thread
    /// does this too.
    fn close(&self);
}

/// See [`Sink::view`].
pub(crate) type View = Box<dyn Deref<Target = Export>>;

/// The next part of the log.
pub(crate) enum Committed {
    /// At least one entry, in order.
    Entries(Vec<Entry>),
    /// Replaces entries that the log no longer has.
    Snapshot(Snapshot),
}

/// Another member's state, whose files are durable in the data directory.
pub(crate) struct Snapshot {
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// As in [`DecidedChange`](super::DecidedChange).
    pub(crate) conf_state: Option<Vec<u8>>,
}

/// See [`Sink::report`].
pub(crate) enum Event {
    /// The term has risen.
    Term(u64),
    /// The leader has changed; 0 for none.
    Leader { leader: u64, term: u64 },
    /// The raft loop has finished a piece of work, or a round. An idle one does so at every heartbeat
    /// interval.
    Progress,
    /// The leader is transferring leadership to this member, apparently on an operator's request.
    LeaderMoved,
    /// Whether every acknowledged write is certain to be applied here, so that reads may skip the barrier.
    LocalReads(bool),
    /// Whether the external database works. While it does not, requests fail at once.
    Available(bool),
    /// Whether this member itself can write to the external database. While it cannot, it is not ready.
    Attached(bool),
    /// A peer says that this member was removed from the cluster.
    Removed,
    /// The log is unfit for its cluster, which the next start must know.
    Refused(Refusal, Option<Subject>),
    /// The reason of an earlier refusal is gone.
    Cleared(Refusal),
}
