//! The contract between a member and its replicated log, which is raft, unless an extra brings an
//! [`OpenedLog`](crate::OpenedLog) of its own.
//!
//! ```text
//!   requests ──> LogClient ── Log ──> the log's thread ── Sink ──> apply loop, health, peers
//!                    ^                       │
//!                    └── fate of proposals and reads
//! ```
//!
//! The member calls the [`Log`]. The log settles each call with the `LogClient`, where its caller
//! waits, and delivers the committed entries to
//! the [`Sink`].

pub use crate::protocol::{DecidedChange, Entry, Payload};

use crate::FatalError;
use arc_swap::Guard;
use bytes::Bytes;
use oxetcd_datadir::Export;
use oxetcd_gate::{Refusal, Subject};
use oxetcd_machine::{Machine, MemberChange, MemberId};
use std::{ops::Deref, sync::Arc, time::Instant};
use tokio::sync::oneshot;

/// The rules of membership that differ between clusters. Startup sets them together with the log.
#[derive(Clone, Copy)]
pub struct ClusterRules {
    /// Whether a majority of the listed voters commits entries and elects leaders. Otherwise a leader needs
    /// no other member, each member adds itself to the list, and the list may name members that are gone.
    pub has_quorum: bool,
    /// Whether official members of etcd may share the log, or run on its files later. It must then get no
    /// entry that they cannot apply.
    pub admits_etcd: bool,
}

/// A request for a confirmation of the leader.
pub struct Read {
    /// Sending on it lets the read proceed; dropping it fails the read.
    pub waiter: oneshot::Sender<()>,
    /// Whether it also waits until the committed entries are applied.
    pub needs_state: bool,
}

/// When [`Log::checkpoint`] takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CheckpointTime {
    /// When the log has grown enough.
    WhenDue,
    /// In this call, so that a restart replays none of the applied entries.
    Now,
}

/// The log has stopped, and did not accept the proposal.
#[derive(Debug)]
pub struct Stopped;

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
pub trait Log: Send + Sync {
    /// Proposes `data` for the waiter `id`. With a `term`, it must not be appended unless this member leads
    /// in that term.
    ///
    /// The member may withdraw the proposal until the log has marked its waiter as sent. So the log must do
    /// that before the proposal can commit, and must drop the proposal if the waiter is gone.
    fn propose(&self, id: u64, data: Bytes, term: Option<u64>) -> Result<(), Stopped>;

    /// Proposes a membership change. Once it is committed and all earlier entries are applied, the log
    /// validates it against the member list, and delivers it as a [`DecidedChange`] with the same `id`.
    fn propose_change(&self, id: u64, change: MemberChange) -> Result<(), Stopped>;

    /// Confirms the leader, and releases `read` with an index no lower than that of any entry committed before
    /// this call. Drops it if no such index can be confirmed within the request timeout.
    fn read(&self, read: Read);

    /// Drops the unconfirmed reads that began before `deadline`, and returns whether there were any. The
    /// member calls this regularly, for a log whose own timers stop while its disk hangs.
    fn expire_reads(&self, _deadline: Instant) -> bool {
        false
    }

    /// Starts to transfer leadership. Success shows as an [`Event::Leader`]; a failure is not reported.
    fn transfer_leadership(&self, to: MemberId);

    /// Asks for the replication status. The receiver fails if the log has stopped.
    fn replication(&self) -> oneshot::Receiver<Replication>;

    /// The number of calls that the log has not processed yet.
    fn queue_len(&self) -> usize;

    /// Entries up to `index` are applied, so they may leave memory. Not called for every entry.
    fn applied(&self, index: u64);

    /// Called by the commit loop after each engine commit. The log may sync the engine, and then discard the
    /// entries up to `applied`.
    fn checkpoint(&self, sink: &dyn Sink, applied: u64, when: CheckpointTime) -> Result<(), FatalError>;

    /// Processes the earlier calls, then ends the log's thread, which closes the [`Sink`]. May be called more
    /// than once.
    fn stop(&self);
}

/// The rest of the member, as its [`Log`] sees it. Only the views and the storing of a refusal block.
pub trait Sink: Send + Sync {
    /// Queues committed entries for the apply loop. Calls must be in log order. Fails if the apply loop has
    /// stopped.
    fn commit(&self, committed: Committed) -> Result<(), FatalError>;

    /// Reports a change of leadership or of this member's standing.
    fn report(&self, event: Event);

    /// Whether an operator has asked this member to transfer leadership in `term`.
    fn is_move_requested(&self, term: u64) -> bool;

    /// The space in use in the database, as last measured.
    fn database_bytes(&self) -> u64;

    /// The applied state, for reading.
    fn state(&self) -> Guard<Arc<Machine>>;

    /// Commits the write buffer, and opens a consistent view of the applied state, to read its metadata.
    fn view(&self) -> Result<View, FatalError>;

    /// As [`Sink::view`], for reading all data. A scan that finds damage stops the member.
    fn guarded_view(&self) -> Result<View, FatalError>;

    /// Ends the output. The apply loop stops after the entries that are queued. The end of the log's thread
    /// does this too.
    fn close(&self);
}

/// See [`Sink::view`].
pub type View = Box<dyn Deref<Target = Export>>;

/// The next part of the log.
pub enum Committed {
    /// At least one entry, in order.
    Entries(Vec<Entry>),
    /// Replaces entries that the log no longer has.
    Snapshot(Snapshot),
}

/// Another member's state, whose files are durable in the data directory.
pub struct Snapshot {
    /// The index of the last entry that it covers.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// As in [`DecidedChange`].
    pub conf_state: Option<Vec<u8>>,
}

/// See [`Sink::report`].
pub enum Event {
    /// The term has risen.
    Term(u64),
    /// The leader has changed, or was lost.
    Leader {
        /// The new leader.
        leader: Option<MemberId>,
        /// Its term.
        term: u64,
    },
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

/// How far the log is replicated, as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replication {
    /// The reporting member.
    pub id: MemberId,
    /// The leader, if one is known.
    pub leader: Option<MemberId>,
    /// All members, sorted by id; empty unless the reporting member leads.
    pub progress: Vec<MemberProgress>,
}

/// The leader's view of one member's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    /// The member.
    pub id: MemberId,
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
