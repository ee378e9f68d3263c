//! The replicated log: the [`Log`] trait, the [`Sink`] that receives its output, and its implementations by
//! [`raft`] and by an external [`datastore`].

pub(crate) mod datastore;
pub(crate) mod raft;
mod sink;

pub(crate) use crate::protocol::{DecidedChange, Entry, Payload};
pub(crate) use sink::{Committed, Event, Sink, Snapshot, View};

use crate::FatalError;
use bytes::Bytes;
use oxetcd_machine::MemberChange;
use std::time::Instant;
use tokio::sync::oneshot;

/// A linearizable read. Sending on it lets the read proceed; dropping it fails the read.
pub(crate) type ReadWaiter = oneshot::Sender<()>;

/// A request for a confirmation of the leader.
pub(crate) struct Read {
    pub(crate) waiter: ReadWaiter,
    /// Whether it also waits until the committed entries are applied.
    pub(crate) needs_state: bool,
}

impl Read {
    /// Releases confirmed reads: at once, or when the entry at `index` is applied.
    pub(crate) fn release(reads: Vec<Read>, index: u64, sink: &dyn Sink) {
        let waiting = reads.into_iter().filter_map(|Read { waiter, needs_state }| match needs_state {
            true => Some(waiter),
            // The waiter may be gone.
            false => waiter.send(()).ok().and(None),
        });
        sink.release_reads(index, waiting.collect());
    }
}

/// When [`Log::checkpoint`] takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckpointTime {
    /// When the log has grown enough.
    WhenDue,
    /// In this call, so that a restart replays none of the applied entries.
    Now,
}

/// The log has stopped, and did not accept the proposal.
#[derive(Debug)]
pub(crate) struct Stopped;

/// Puts the proposals of all members into one order, and delivers it to each member's [`Sink`].
///
/// * **Order.** All members receive the same entries under the same indexes, which rise without gaps, except
///   across a [`Snapshot`]. After a restart, applied entries may be delivered again; the member skips them.
/// * **Durability.** An entry is delivered only once it survives the loss of any minority of the members (of
///   all of them, on a database). The log keeps it until [`Log::checkpoint`] has found it durable in the
///   engine.
/// * **Loss.** A proposal is committed at most once. It may be lost without notice, for example when the
///   leader changes; the proposer then times out. Proposals need not commit in the order of the calls.
/// * **Leadership.** A term has at most one leader, and terms only rise. A new leader commits an entry in its
///   term, an empty one if need be: the member takes over the leases when it has applied that.
///
/// Only [`Log::checkpoint`] may block.
pub(crate) trait Log: Send + Sync {
    /// Whether a majority of the listed voters commits entries and elects leaders. Otherwise a leader needs
    /// no other member, each member adds itself to the list, and the list may name members that are gone.
    fn has_quorum_rule(&self) -> bool;

    /// Whether official members of etcd may share this log, or run on its files later. It must then get no
    /// entry that they cannot apply.
    fn admits_etcd(&self) -> bool;

    /// Whether each member writes its own copy of the log, so that one member's disk can be slow or hang.
    /// Such a log reports [`Event::Progress`].
    fn has_own_disk(&self) -> bool;

    /// Proposes `data`. `id` names it to [`Sink::is_awaited`] and [`Sink::proposal_failed`]. With a `term`,
    /// it must not be appended unless this member leads in that term.
    fn propose(&self, id: u64, data: Bytes, term: Option<u64>) -> Result<(), Stopped>;

    /// Whether the data of [`Log::propose`] can commit only after [`Sink::mark_sent`]. The member may
    /// withdraw it until then.
    fn marks_sent(&self) -> bool {
        false
    }

    /// Proposes a membership change. Once it is committed and all earlier entries are applied, the log
    /// validates it against the member list, and delivers it as a [`DecidedChange`] with the same `id`.
    fn propose_change(&self, id: u64, change: MemberChange) -> Result<(), Stopped>;

    /// Passes `waiter` to [`Sink::release_reads`], with an index no lower than that of any entry committed
    /// before this call. Drops it if no such index can be confirmed within the request timeout.
    fn read_barrier(&self, waiter: ReadWaiter);

    /// As [`Log::read_barrier`], but may release `waiter` as soon as the leader is confirmed, before any
    /// entry is applied.
    fn confirm_leader(&self, waiter: ReadWaiter) {
        self.read_barrier(waiter);
    }

    /// Drops the unconfirmed reads that began before `deadline`, and returns whether there were any. The
    /// member calls this regularly, for a log whose own timers stop while its disk hangs.
    fn expire_reads(&self, _deadline: Instant) -> bool {
        false
    }

    /// Starts to transfer leadership. Success shows as an [`Event::Leader`]; a failure is not reported.
    fn transfer_leadership(&self, to: u64);

    /// Asks for the replication status. The receiver fails if the log has stopped.
    fn replication(&self) -> oneshot::Receiver<Replication>;

    /// The number of calls that the log has not processed yet.
    fn queue_len(&self) -> usize;

    /// Entries up to `index` are applied, so they may leave memory. Not called for every entry.
    fn applied(&self, index: u64);

    /// Called by the commit loop after each engine commit. The log may sync the engine, and then discard the
    /// entries that it covers.
    fn checkpoint(&self, sink: &dyn Sink, when: CheckpointTime) -> Result<(), FatalError>;

    /// Processes the earlier calls, then ends the log's thread, which closes the [`Sink`]. May be called more
    /// than once.
    fn stop(&self);
}

/// How far the log is replicated, as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replication {
    /// The reporting member.
    pub id: u64,
    /// The leader; 0 if none is known.
    pub leader: u64,
    /// All members, sorted by id; empty unless the reporting member leads.
    pub progress: Vec<MemberProgress>,
}

/// The leader's view of one member's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberProgress {
    /// The member.
    pub id: u64,
    /// The highest index known to be in its log.
    pub matched: u64,
    /// The next index to send to it.
    pub next: u64,
    /// Whether it responded within the last election timeout.
    pub recently_active: bool,
    /// Whether it is a learner.
    pub learner: bool,
    /// Whether a snapshot is being sent to it.
    pub snapshot_pending: bool,
}
