//! The order of saving, sending and applying, for [`Replica`](super::Replica) and [`Driver`](crate::Driver).
//!
//! Raft returns its work as a `Ready`, which becomes the following steps. The host finishes each step before
//! it takes the next, and a crash may come between any two of them.
//!
//! | Step | Why here |
//! |---|---|
//! | Send a leader's messages. | They promise nothing about its disk, so all members can write in parallel. |
//! | Save a received snapshot, then log its record. | A restart must find the snapshot that a record names. |
//! | Append the entries and the hard state. | The entries continue the snapshot. |
//! | Send votes and acknowledgements. | They are promises, which a crash must not take back. |
//! | Restore the snapshot, and release the older log. | A restart no longer needs that part of the log. |
//! | Apply the committed entries. | A membership change follows the sync of the hard state that commits it. |
//!
//! A driver has no snapshot files. It saves a snapshot by restoring the state machine from it, so its restore
//! precedes the record, and it skips the later restore and release.
//!
//! Raft emits a committed entry only once an earlier `Ready` has made it durable here. A replica therefore
//! applies ordinary entries before the append, so that they do not wait for the sync of later entries; see
//! [`Steps::apply_early`].

use super::{Event, Work};
use crate::node::Ready;
use crate::pb::raftpb::{self, Entry, EntryType, Message};
use crate::pb::walpb;
use std::collections::VecDeque;

/// Work, or a notification for the node once the preceding work is finished.
pub(crate) enum Step<R> {
    Work(Work<R>),
    /// The `Ready` of this number is on disk.
    Persisted(u64),
    /// Entries up to this index are queued for the state machine, and their membership changes are applied.
    QueuedForApply(u64),
}

/// The queue of pending steps.
pub(crate) struct Steps<R>(VecDeque<Step<R>>);

impl<R> Default for Steps<R> {
    fn default() -> Self {
        Steps(VecDeque::new())
    }
}

impl<R> Steps<R> {
    /// Queues a leader's messages and the committed entries of `ready` ahead of its sync, and removes both
    /// from `ready`. This saves the clients of those entries one sync.
    ///
    /// There are two exceptions. A membership change must wait for the sync: a member that acted on the
    /// change and then lost the commit index would restart with the former voters. Entries that follow a
    /// snapshot must wait until the snapshot is restored.
    ///
    /// The commit index of ordinary entries need not be durable. If a crash loses it, the entries are still
    /// in the log, and the node restarts with a commit index of at least the state machine's applied index.
    /// If `ready` needs no sync, applying early gains nothing, and `add` queues everything.
    pub(super) fn apply_early(&mut self, ready: &mut Ready) {
        if ready.must_sync && ready.snapshot.is_none() && !ready.committed.iter().any(changes_members) {
            self.send(std::mem::take(&mut ready.messages));
            self.queue_committed(std::mem::take(&mut ready.committed));
        }
    }

    /// Queues the network, disk and state machine work of `ready`.
    pub(crate) fn add(&mut self, ready: Ready) {
        let Ready { entries, hard_state, snapshot, .. } = ready;
        // The node puts only a leader's messages here, and none that would reveal an unsynced vote or an
        // unsynced commit of a membership change. All others are in `persisted_messages`.
        self.send(ready.messages);
        if let Some(snapshot) = &snapshot {
            self.push(Work::SaveSnapshot(Box::new(snapshot.clone())));
            self.push(Work::RecordSnapshot(snapshot_record(snapshot)));
        }
        // The node also sets `must_sync` if the committed entries include a membership change, so the commit
        // index is durable before the change is applied. A snapshot needs the sync because a restart ignores
        // a snapshot record above the logged commit index.
        let sync = ready.must_sync || snapshot.is_some();
        if sync || hard_state.is_some() || !entries.is_empty() {
            self.push(Work::Append { entries, hard_state, sync });
        }
        // Votes and acknowledgements follow the append, and so does the report that lets a leader count its
        // own copy towards the quorum. New entries, a new term and a new vote all set `must_sync`. So without
        // a sync, these messages promise only what an earlier `Ready` has made durable.
        self.send(ready.persisted_messages);
        self.0.push_back(Step::Persisted(ready.number));
        if let Some(snapshot) = snapshot {
            let index = snapshot_record(&snapshot).index();
            self.push(Work::Restore(Box::new(snapshot)));
            // The restore is only queued, but the release need not wait for it. The snapshot and its record
            // are durable, and after a crash the state machine is restored from them.
            self.push(Work::ReleaseLog(index));
            self.0.push_back(Step::QueuedForApply(index));
        }
        self.queue_committed(ready.committed);
    }

    /// Queues committed entries for the state machine. Each membership change is a step of its own.
    fn queue_committed(&mut self, mut entries: Vec<Entry>) {
        let Some(last) = entries.last().map(Entry::index) else { return };
        while let Some(at) = entries.iter().position(changes_members) {
            let later = entries.split_off(at + 1);
            let change = entries.remove(at);
            self.apply(std::mem::replace(&mut entries, later));
            // The state machine validates the change, and its verdict depends on all earlier entries. Every
            // member must reach the same verdict, so the change waits until those entries are applied.
            self.push(Work::AwaitApplied(change.index().saturating_sub(1)));
            self.push(Work::ChangeMembers(change));
        }
        self.apply(entries);
        self.0.push_back(Step::QueuedForApply(last));
    }

    fn apply(&mut self, entries: Vec<Entry>) {
        debug_assert!(!entries.iter().any(changes_members), "a membership change is a step of its own");
        if !entries.is_empty() {
            self.push(Work::Apply(entries));
        }
    }

    fn send(&mut self, messages: Vec<Message>) {
        if !messages.is_empty() {
            self.push(Work::Send(messages));
        }
    }

    pub(super) fn push(&mut self, work: Work<R>) {
        self.0.push_back(Step::Work(work));
    }

    pub(super) fn report(&mut self, event: Event) {
        self.push(Work::Report(event));
    }

    pub(crate) fn pop(&mut self) -> Option<Step<R>> {
        self.0.pop_front()
    }
}

/// Whether `entry` is a membership change. Joint consensus (`EntryConfChangeV2`) is not supported. The node
/// refuses proposals of that type, and etcd makes none, so no leader logs one. If a leader did, a replica
/// would pass the entry to the state machine as ordinary data, and keep its former voters.
pub(super) fn changes_members(entry: &Entry) -> bool {
    entry.r#type() == EntryType::EntryConfChange
}

/// Returns the WAL record that refers to `snapshot`.
pub fn snapshot_record(snapshot: &raftpb::Snapshot) -> walpb::Snapshot {
    let metadata = snapshot.metadata.clone().unwrap_or_default();
    walpb::Snapshot { index: metadata.index, term: metadata.term, conf_state: metadata.conf_state }
}
