//! Test suites for your own [`LogStore`] and [`StateMachine`]. Each panics at the first rule that is broken,
//! and names it. They see a missing sync only if your `reopen` drops unsynced data, and no torn write.
//!
//! ```
//! use oxetcd_consensus::driver::{MemoryLog, contract};
//!
//! contract::log_store(MemoryLog::default(), |mut log| {
//!     let found = log.crash();
//!     (log, found)
//! });
//! ```

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::{LogStore, StateMachine};
use crate::node::{RestoredLog, bootstrap};
use crate::pb::raftpb::{ConfState, Entry, HardState, Snapshot, SnapshotMetadata};
use crate::pb::walpb;

/// Tests an empty `log`. `reopen` restarts it, by a crash if it can, and returns it with what a node would
/// start from.
///
/// # Panics
/// When the log breaks a rule of [`LogStore`].
pub fn log_store<L: LogStore>(mut log: L, mut reopen: impl FnMut(L) -> (L, RestoredLog)) {
    let mut check = |log, rule: &str, wanted: &[Entry], state: HardState| {
        let (log, found) = reopen(log);
        let fields = |entry: &Entry| {
            (entry.index(), entry.term(), entry.r#type(), entry.data.clone().unwrap_or_default())
        };
        for at in 0..wanted.len().max(found.entries.len()) {
            let [found, wanted] = [&found.entries[..], wanted].map(|entries| entries.get(at).map(fields));
            let brief = |entry| format!("{entry:?}");
            assert!(
                found == wanted,
                "{rule}\n   found: {:.200}\n  wanted: {:.200}",
                brief(&found),
                brief(&wanted)
            );
        }
        assert_eq!(found.hard_state, state, "{rule}: the hard state");
        (
            log,
            (found.snapshot_index, found.snapshot_term, [found.conf_state.voters, found.conf_state.learners]),
        )
    };
    let mut all = [first_entries(), entries(3..=5, 1)].concat();
    log.append(&all, Some(&state(1, 2)), true).expect("append");
    (log, _) = check(log, "a synced append survives", &all, state(1, 2));

    log.append(&entries(6..=8, 1), None, false).expect("append");
    log.append(&[], Some(&state(2, 3)), true).expect("append a vote alone");
    all.extend(entries(6..=8, 1));
    (log, _) = check(log, "a sync covers earlier appends", &all, state(2, 3));

    log.append(&[], Some(&state(2, 4)), false).expect("append a commit index alone");
    log.append(&[], None, true).expect("sync alone");
    (log, _) = check(log, "an empty append syncs too", &all, state(2, 4));

    log.append(&entries(5..=6, 2), None, true).expect("append over older entries");
    all.splice(4.., entries(5..=6, 2));
    (log, _) = check(log, "an index that comes again replaces the log from there on", &all, state(2, 4));

    log.save_snapshot(&record(3, 1)).expect("save a snapshot");
    let (mut log, start) = check(log, "the log holds the entries after its snapshot", &all[3..], state(2, 4));
    assert_eq!(start, (3, 1, [members().voters, vec![]]), "a snapshot record survives");

    log.save_snapshot(&record(3, 1)).expect("save a snapshot again");
    (log, _) = check(log, "a repeated snapshot record keeps the later entries", &all[3..], state(2, 4));

    log.save_snapshot(&record(20, 3)).expect("save a leader's snapshot");
    log.append(&entries(21..=22, 3), Some(&state(3, 20)), true).expect("append after a snapshot");
    let (mut log, start) =
        check(log, "a snapshot beyond the end replaces the log", &entries(21..=22, 3), state(3, 20));
    assert_eq!(start, (20, 3, [members().voters, vec![]]), "the newest snapshot record counts");

    // Use numbers that an `f64` cannot represent, and indexes whose lowest byte wraps around.
    let index = (1 << 53) + 253;
    let term = (1 << 53) + 1;
    let id = u64::MAX - 1;
    let conf_state = Some(ConfState { voters: vec![1, id], learners: vec![3], ..ConfState::default() });
    log.save_snapshot(&walpb::Snapshot { conf_state, ..record(index, term) }).expect("save a snapshot");
    let mut unusual = entries(index + 1..=index + 4, term);
    for (entry, length) in unusual.iter_mut().zip([0, 300, 70_000]) {
        entry.data = Some((0..=255).cycle().take(length).collect());
    }
    let state = HardState { vote: Some(id), ..state(term, index) };
    log.append(&unusual, Some(&state), true).expect("append large entries");
    let (_, start) = check(log, "large numbers, and empty, binary and long data survive", &unusual, state);
    assert_eq!(
        start,
        (index, term, [vec![1, id], vec![3]]),
        "a snapshot record keeps large numbers and learners"
    );
}

/// Tests the empty machines that `new` makes, with `proposals` that change their state.
///
/// `snapshot` waits until a machine has applied all that it was given, and returns the data that
/// [`StateMachine::restore`] takes. Equal states must give equal bytes.
///
/// # Panics
/// When a machine breaks a rule of [`StateMachine`], or the proposals change nothing.
pub fn state_machine<M: StateMachine>(
    mut new: impl FnMut() -> M,
    proposals: &[Bytes],
    mut snapshot: impl FnMut(&mut M) -> Bytes,
) {
    let mut log = first_entries();
    for data in proposals.iter().flat_map(|proposal| [None, Some(proposal.clone())]) {
        log.push(Entry { index: Some(log.len() as u64 + 1), term: Some(2), data, ..Entry::default() });
    }
    let mut apply = |machine: &mut M, entries: &[Entry]| {
        if !entries.is_empty() {
            machine.apply(entries.to_vec()).expect("apply");
        }
        snapshot(machine)
    };
    let mut leader = new();
    assert_eq!(leader.applied(), 0, "a new machine has applied nothing");
    let empty = apply(&mut leader, &[]);
    let last = apply(&mut new(), &log);
    assert!(empty != last, "the proposals must change the state");
    for (at, entry) in log.iter().enumerate() {
        let index = entry.index();
        let data = apply(&mut leader, &log[at..=at]);
        assert_eq!(
            leader.applied(),
            index,
            "every entry advances the applied index, also an empty one or a membership change"
        );
        assert!(
            apply(&mut new(), &log[..=at]) == data,
            "the same {index} entries give the same state, however they are batched"
        );

        let mut follower = new();
        apply(&mut follower, &log[..at]);
        let metadata = SnapshotMetadata { index: entry.index, term: entry.term, conf_state: Some(members()) };
        let sent = Snapshot { data: Some(data.clone()), metadata: Some(metadata) };
        for mut follower in [follower, new()] {
            follower.restore(&sent).expect("restore");
            assert_eq!(follower.applied(), index, "a snapshot sets the applied index");
            assert!(apply(&mut follower, &[]) == data, "a snapshot replaces the whole state (index {index})");
            assert!(
                apply(&mut follower, &log[at + 1..]) == last,
                "a restored machine goes on like the others (index {index})"
            );
        }
    }
}

fn first_entries() -> Vec<Entry> {
    bootstrap(&[(1, Bytes::new()), (2, Bytes::new())]).entries
}

fn members() -> ConfState {
    ConfState { voters: vec![1, 2], ..ConfState::default() }
}

fn entries(indexes: RangeInclusive<u64>, term: u64) -> Vec<Entry> {
    let data = |index| Some(format!("{term}/{index}").into());
    indexes
        .map(|index| Entry { index: Some(index), term: Some(term), data: data(index), r#type: None })
        .collect()
}

fn state(term: u64, commit: u64) -> HardState {
    HardState { term: Some(term), vote: Some(1 + term % 2), commit: Some(commit) }
}

fn record(index: u64, term: u64) -> walpb::Snapshot {
    walpb::Snapshot { index: Some(index), term: Some(term), conf_state: Some(members()) }
}
