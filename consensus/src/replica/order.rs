//! The order of saving, sending and applying, for [`Replica`](super::Replica) and [`Driver`](crate::Driver).
//!
//! Each `Ready` of raft becomes these steps. A crash may come between any two of them.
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
//! Raft emits a committed entry only once an earlier `Ready` has made it durable here. A replica therefore applies ordinary
//! entries before the append, so that they do not wait for the sync of later ones; see [`Steps::hand_over_early`].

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
    HandedOver(u64),
}

/// The queue of pending steps.
pub(crate) struct Steps<R>(VecDeque<Step<R>>);

impl<R> Default for Steps<R> {
    fn default() -> Self {
        Steps(VecDeque::new())
    }
}

impl<R> Steps<R> {
    /// Takes from `ready` the committed entries that need not wait for its sync, and queues them behind a leader's messages.
    ///
    /// A membership change waits, because a member that acted on it and then lost the commit index would restart with the former
    /// voters. Entries after a snapshot need that restored first.
    pub(super) fn hand_over_early(&mut self, ready: &mut Ready) {
        if ready.must_sync && ready.snapshot.is_none() && !ready.committed.iter().any(changes_members) {
            self.send(std::mem::take(&mut ready.messages));
            self.hand_over(std::mem::take(&mut ready.committed));
        }
    }

    /// Queues the network, disk and state machine work of `ready`.
    pub(crate) fn add(&mut self, ready: Ready) {
        let Ready { entries, hard_state, snapshot, .. } = ready;
        self.send(ready.messages);
        if let Some(snapshot) = &snapshot {
            self.push(Work::SaveSnapshot(Box::new(snapshot.clone())));
            self.push(Work::RecordSnapshot(snapshot_record(snapshot)));
        }
        // A restart ignores a snapshot record above the logged commit index, so the hard state must be durable too.
        let sync = ready.must_sync || snapshot.is_some();
        if sync || hard_state.is_some() || !entries.is_empty() {
            self.push(Work::Append { entries, hard_state, sync });
        }
        self.send(ready.persisted_messages);
        self.0.push_back(Step::Persisted(ready.number));
        if let Some(snapshot) = snapshot {
            let index = snapshot_record(&snapshot).index();
            self.push(Work::Restore(Box::new(snapshot)));
            self.push(Work::ReleaseLog(index));
            self.0.push_back(Step::HandedOver(index));
        }
        self.hand_over(ready.committed);
    }

    /// Queues committed entries for the state machine. Each membership change is a step of its own.
    fn hand_over(&mut self, mut entries: Vec<Entry>) {
        let Some(last) = entries.last().map(Entry::index) else { return };
        while let Some(at) = entries.iter().position(changes_members) {
            let later = entries.split_off(at + 1);
            let change = entries.remove(at);
            self.apply(std::mem::replace(&mut entries, later));
            // Whether a change is valid depends on everything before it.
            self.push(Work::AwaitApplied(change.index().saturating_sub(1)));
            self.push(Work::ChangeMembers(change));
        }
        self.apply(entries);
        self.0.push_back(Step::HandedOver(last));
    }

    fn apply(&mut self, entries: Vec<Entry>) {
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

pub(super) fn changes_members(entry: &Entry) -> bool {
    entry.r#type() == EntryType::EntryConfChange
}

/// The log's record of a snapshot.
pub fn snapshot_record(snapshot: &raftpb::Snapshot) -> walpb::Snapshot {
    let metadata = snapshot.metadata.clone().unwrap_or_default();
    walpb::Snapshot { index: metadata.index, term: metadata.term, conf_state: metadata.conf_state }
}
