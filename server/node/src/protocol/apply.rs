//! The order in which committed entries are applied, and their effects become visible.
//!
//! Readers are released first, then watchers get their events, and last the proposers their responses. A client that has
//! an event or a response therefore reads its effect.

use super::{DecidedChange, Entry, Payload};
use crate::FatalError;
use bytes::Bytes;
use oxetcd_machine::{
    ApplyError, AuthChange, Effects, Kind, Machine, Outcome, Response, Turn, meta::Applied,
};
use oxetcd_mvcc::Compaction;
use oxetcd_watch::Hub;
use std::sync::Arc;

/// The member around the state machine.
pub trait ApplyHost {
    fn now_ms(&self) -> u64;

    fn hub(&self) -> &Hub;

    /// The index that was last passed to [`ApplyHost::set_applied`], or the machine's at the start.
    fn applied(&self) -> u64;

    /// Publishes the applied index to the other threads.
    fn set_applied(&self, index: u64);

    /// Releases those who wait for entries up to `index`.
    fn release_reads(&self, index: u64);

    /// Whether a client of this member waits for the proposal.
    fn is_awaited(&self, id: u64) -> bool;

    /// Runs a compaction in the background.
    fn compact(&self, machine: &Arc<Machine>, compaction: Compaction);

    /// Brings the tokens to a new auth `revision`. Without a `change`, all users may have changed.
    fn update_logins(&self, change: Option<AuthChange>, revision: u64);

    /// Answers the proposers of membership changes, by their proposals' ids.
    fn respond_to_changes(&self, outcomes: Vec<(u64, Outcome)>);

    /// Answers the proposers of requests.
    fn respond(&self, outcomes: Vec<(u64, Kind, Outcome)>);
}

/// Sees each entry of one turn before any client does, for the metrics and the archive.
pub trait TurnObserver: Sized {
    fn entry(&mut self, _at: Applied, _data: &Bytes, _id: u64, _outcome: &Outcome, _effects: &Effects) {}

    fn change(&mut self, _at: Applied, _change: &DecidedChange) {}

    /// Whether the remaining entries are left for the next turn.
    fn is_full(&self) -> bool {
        false
    }

    /// The turn is in the write buffer.
    fn finish(self) {}
}

impl TurnObserver for () {}

/// Applies some of `entries` as one step, and publishes their effects. `observe` is called once the step is open.
///
/// # Errors
/// When an entry is missing or cannot be applied. The member must stop.
pub fn turn<O: TurnObserver>(
    host: &impl ApplyHost,
    machine: &Arc<Machine>,
    entries: &mut impl ExactSizeIterator<Item = Entry>,
    observe: impl FnOnce() -> O,
) -> Result<(), FatalError> {
    let (mut outcomes, mut changes, mut events) = (Vec::with_capacity(entries.len()), Vec::new(), Vec::new());
    let mut applied = host.applied();
    let mut turn = machine.begin(host.now_ms());
    let mut observer = observe();
    for Entry { index, term, payload } in entries {
        // Entries that the engine already has are delivered again after a restart, and after a snapshot whose database
        // is newer than its index.
        if index <= applied {
            continue;
        }
        // Applying past a gap would store an applied index that claims the missing entries for good.
        if index != applied + 1 {
            return Err(FatalError::LogGap { applied, next: index });
        }
        applied = index;
        let at = Applied { index, term };
        let data = match payload {
            Payload::Data(data) => data,
            Payload::Change(change) => {
                observer.change(at, &change);
                changes.push((change.id, change_members(machine, &mut turn, at, *change)));
                continue;
            }
        };
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("beforeApplyOneEntryNormal");
        let (id, outcome, effects) = turn.apply(at, data.clone(), &|id| host.is_awaited(id))?;
        observer.entry(at, &data, id, &outcome, &effects);
        events.extend(effects.events);
        if let Some(compaction) = effects.compaction {
            host.compact(machine, compaction);
        }
        if effects.auth.is_some() {
            host.update_logins(effects.auth, machine.auth().revision());
        }
        if id != 0 {
            outcomes.push((id, effects.kind, outcome));
        }
        if observer.is_full() {
            break;
        }
    }
    #[cfg(feature = "failpoints")]
    oxetcd_failpoints::hit("commitBeforePreCommitHook");
    drop(turn);
    #[cfg(feature = "failpoints")]
    oxetcd_failpoints::hit("commitAfterPreCommitHook");
    observer.finish();
    #[cfg(feature = "failpoints")]
    oxetcd_failpoints::hit("beforeWritebackBuf");
    host.set_applied(applied);
    #[cfg(feature = "failpoints")]
    oxetcd_failpoints::hit("afterWritebackBuf");
    // These go first: once those who wait are released, a removed member fails every pending proposal.
    if !changes.is_empty() {
        host.respond_to_changes(changes);
    }
    host.release_reads(applied);
    if !events.is_empty() {
        host.hub().publish(events);
    }
    host.respond(outcomes);
    Ok(())
}

fn change_members(machine: &Machine, turn: &mut Turn<'_>, at: Applied, change: DecidedChange) -> Outcome {
    let refusal = change.verdict.as_ref().err().copied();
    turn.apply_conf_change(at, change.verdict.ok(), change.conf_state);
    match refusal {
        Some(refusal) => Err(ApplyError::Member(refusal)),
        None => Ok(Response::Members(machine.members().list())),
    }
}

/// Whether the leader's snapshot at `index` must be installed. An older one would take back what clients have seen.
pub fn needs_snapshot(host: &impl ApplyHost, index: u64) -> bool {
    host.applied() < index
}

/// Publishes `machine`, which was built from a snapshot and has replaced the host's. `compaction` was in progress in it.
///
/// # Errors
/// When the engine fails.
pub fn publish_snapshot(
    host: &impl ApplyHost,
    machine: &Arc<Machine>,
    compaction: Option<Compaction>,
) -> Result<(), FatalError> {
    let applied = machine.applied()?.index;
    if let Some(compaction) = compaction {
        host.compact(machine, compaction);
    }
    // Before reads are released, because they pair their tokens with the auth revision.
    host.update_logins(None, machine.auth().revision());
    host.set_applied(applied);
    host.release_reads(applied);
    // Watchers catch up from the new store's history, unless it is compacted.
    host.hub().reset();
    Ok(())
}
