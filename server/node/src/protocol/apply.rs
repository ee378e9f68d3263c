//! The order in which committed entries are applied, and in which their effects become visible.
//!
//! Entries are applied in batches. A batch is one *step* of the write buffer:
//! its changes and its applied index reach the engine in the same commit. After a crash the
//! member therefore replays exactly the entries that the engine lacks. Nothing here waits for that commit,
//! because a committed entry is already durable in the log.
//!
//! A step is atomic only for the engine. Each entry's revision is readable as soon as that entry is applied,
//! so a read that does not wait for an index may see a part of a batch. That is safe, because the entries
//! are committed, and a restart would apply them again.
//!
//! After the step, the applied index is published and membership changes are answered. Then readers are
//! released, then watchers get their events, and last the other proposers get their responses. A client that
//! has an event or a response therefore reads its effect.

use super::{DecidedChange, Entry, Payload};
use crate::FatalError;
use bytes::Bytes;
use oxetcd_auth::AuthStore;
use oxetcd_machine::{
    ApplyBatch, ApplyError, AuthChange, Effects, Kind, Machine, Outcome, Response, meta::Applied,
};
use oxetcd_mvcc::Compaction;
use oxetcd_watch::Hub;
use std::sync::Arc;

/// The parts of a member that the apply loop publishes to. Only the apply loop calls these methods.
pub trait ApplyHost {
    /// The member's monotonic clock.
    fn now_ms(&self) -> u64;

    /// The registry of watchers.
    fn hub(&self) -> &Hub;

    /// The index that was last passed to [`ApplyHost::set_applied`], or the machine's at the start.
    fn applied(&self) -> u64;

    /// Publishes the applied index to the other threads.
    fn set_applied(&self, index: u64);

    /// Releases the readers that wait for an index up to `index`.
    fn release_reads(&self, index: u64);

    /// Whether a client of this member waits for the proposal.
    fn is_awaited(&self, id: u64) -> bool;

    /// Runs a compaction in the background.
    fn compact(&self, machine: &Arc<Machine>, compaction: Compaction);

    /// Updates the tokens and the watch streams for the new `auth`. Without a `change`, any user may have changed.
    fn update_logins(&self, change: Option<AuthChange>, auth: &AuthStore);

    /// Answers the proposers of membership changes, by their proposals' ids.
    fn respond_to_changes(&self, outcomes: Vec<(u64, Outcome)>);

    /// Answers the proposers of requests.
    fn respond(&self, outcomes: Vec<(u64, Kind, Outcome)>);
}

/// Sees each entry of one batch before any client does, for the metrics and the extras.
pub trait BatchObserver: Sized {
    /// Sees an applied request.
    fn entry(&mut self, _at: Applied, _data: &Bytes, _id: u64, _outcome: &Outcome, _effects: &Effects) {}

    /// Sees an applied membership change.
    fn change(&mut self, _at: Applied, _change: &DecidedChange) {}

    /// Whether the batch ends here, and leaves the remaining entries to the next batch.
    fn is_full(&self) -> bool {
        false
    }

    /// Called when the whole batch is in the write buffer, before its effects are published.
    fn finish(self) {}
}

impl BatchObserver for () {}

/// Applies entries as one step until `entries` ends or the observer is full, and publishes their effects. The
/// other entries stay in the iterator. `observe` creates the observer once the step is open.
///
/// # Errors
/// When an entry is missing or cannot be applied. The member must stop.
pub fn batch<O: BatchObserver>(
    host: &impl ApplyHost,
    machine: &Arc<Machine>,
    entries: &mut impl ExactSizeIterator<Item = Entry>,
    observe: impl FnOnce() -> O,
) -> Result<(), FatalError> {
    let mut outcomes = Vec::with_capacity(entries.len());
    let mut changes = Vec::new();
    let mut events = Vec::new();
    let mut has_compaction = false;
    let mut applied = host.applied();
    let mut batch = machine.begin(host.now_ms());
    let revision_before = machine.store().revision();
    let mut observer = observe();
    for Entry { index, term, payload } in entries {
        // The log delivers entries again after a restart, and after a snapshot whose database is newer than
        // its index. Applying such an entry twice would give this member revisions that no other member has.
        if index <= applied {
            continue;
        }
        // Applying past a gap would store an applied index that covers the missing entries, so that no
        // restart would ever apply them.
        if index != applied + 1 {
            return Err(FatalError::LogGap { applied, next: index });
        }
        applied = index;
        let at = Applied { index, term };
        let data = match payload {
            Payload::Data(data) => data,
            Payload::Change(change) => {
                observer.change(at, &change);
                changes.push((change.id, change_members(machine, &mut batch, at, *change)));
                continue;
            }
        };
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("beforeApplyOneEntryNormal");
        // A request that fails on every member alike, such as a put with an unknown lease, is an `outcome`.
        // An error is a local failure: if this member continued, its data would differ from those of its
        // peers.
        //
        // Returning early drops `batch`, but stores no partial entry. If the entry may be half applied,
        // `apply` has failed the step, and the write buffer never commits it. Otherwise the step holds only
        // the earlier entries, with their applied index. `is_awaited` only saves the work for a response that
        // nobody reads.
        let (id, outcome, effects) = batch.apply(at, data.clone(), &|id| host.is_awaited(id))?;
        observer.entry(at, &data, id, &outcome, &effects);
        events.extend(effects.events);
        // This only queues the compaction. Its deletions have to wait for this step to close, so they cannot
        // reach the engine ahead of the entry that has ordered them.
        if let Some(compaction) = effects.compaction {
            host.compact(machine, compaction);
            has_compaction = true;
        }
        if effects.auth.is_some() {
            host.update_logins(effects.auth, machine.auth());
        }
        // An entry without a request, such as a new leader's first entry, has id 0 and no proposer.
        if id != 0 {
            outcomes.push((id, effects.kind, outcome));
        }
        if observer.is_full() {
            break;
        }
    }
    #[cfg(feature = "failpoints")]
    oxetcd_hooks::failpoints::hit("commitBeforePreCommitHook");
    // This adds the applied index to the step and closes it. Only a closed step can be committed.
    drop(batch);
    #[cfg(feature = "failpoints")]
    oxetcd_hooks::failpoints::hit("commitAfterPreCommitHook");
    assert!(machine.store().revision() >= revision_before, "applying entries never lowers the revision");
    observer.finish();
    #[cfg(feature = "failpoints")]
    oxetcd_hooks::failpoints::hit("beforeWritebackBuf");
    host.set_applied(applied);
    #[cfg(feature = "failpoints")]
    oxetcd_hooks::failpoints::hit("afterWritebackBuf");
    // Membership changes are answered first. A member that has applied its own removal fails all pending
    // proposals once the waiters for that index are released, and would fail the successful removal too.
    if !changes.is_empty() {
        host.respond_to_changes(changes);
    }
    host.release_reads(applied);
    if !events.is_empty() {
        host.hub().publish(events);
    }
    // A bump raises the revision without an event, and compacts.
    if has_compaction && host.hub().revision() < machine.store().revision() {
        host.hub().reset();
    }
    host.respond(outcomes);
    Ok(())
}

/// Applies a membership change that the log has already validated. A rejected change still advances the
/// applied index.
fn change_members(
    machine: &Machine,
    batch: &mut ApplyBatch<'_>,
    at: Applied,
    change: DecidedChange,
) -> Outcome {
    let refusal = change.verdict.as_ref().err().copied();
    batch.apply_conf_change(at, change.verdict.ok(), change.conf_state);
    match refusal {
        Some(refusal) => Err(ApplyError::Member(refusal)),
        None => Ok(Response::Members(machine.members().list())),
    }
}

/// Whether the leader's snapshot at `index` must be installed. Installing one at or below the applied index
/// could undo writes that clients have already seen.
pub fn needs_snapshot(host: &impl ApplyHost, index: u64) -> bool {
    host.applied() < index
}

/// Publishes `machine`, which was built from a snapshot and has replaced the host's. `compaction` was in
/// progress in it.
///
/// # Errors
/// When the engine fails.
pub fn publish_snapshot(
    host: &impl ApplyHost,
    machine: &Arc<Machine>,
    compaction: Option<Compaction>,
) -> Result<(), FatalError> {
    // The index comes from the database, which may be newer than the index in the snapshot's message.
    let applied = machine.applied()?.index;
    if let Some(compaction) = compaction {
        host.compact(machine, compaction);
    }
    // The tokens are updated before reads are released, because a read checks its token against the auth
    // revision.
    host.update_logins(None, machine.auth());
    host.set_applied(applied);
    host.release_reads(applied);
    // The skipped entries have produced no events here. Watchers read those from the new store's history, or
    // learn that it is compacted.
    host.hub().reset();
    Ok(())
}
