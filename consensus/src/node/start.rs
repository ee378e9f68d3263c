//! Starts a node from its stored log, after checking that log.

use raft::{RaftState, RawNode};

use super::{LogCache, LossGuard, Node, NodeConfig, NodeError, RestoredLog, Timeouts, convert, logger};
use crate::pb::raftpb;
use crate::wal::WalEntries;

impl Node {
    /// Starts a node from its stored log.
    ///
    /// # Errors
    /// [`NodeError::InvalidConfig`], or [`NodeError::InvalidLog`] if the log has gaps, ends before what the
    /// state machine has applied, or begins after it.
    pub fn new(config: &NodeConfig, log: RestoredLog) -> Result<Node, NodeError> {
        Node::start(config, log, None)
    }

    /// As [`Node::new`], for a [`Replica`](crate::Replica) whose entries are in `wal` instead of `log`. The
    /// host must append to the WAL that this handle came with.
    ///
    /// # Errors
    /// As [`Node::new`].
    #[doc(hidden)]
    pub fn on_wal(config: &NodeConfig, log: RestoredLog, wal: WalEntries) -> Result<Node, NodeError> {
        Node::start(config, log, Some(wal))
    }

    fn start(config: &NodeConfig, log: RestoredLog, wal: Option<WalEntries>) -> Result<Node, NodeError> {
        let base = log.snapshot_index;
        let last = check_entries(&log, wal.as_ref())?;
        let applied = config.applied.max(base);
        // The commit index is written lazily, so the applied index may be higher. Only committed entries are
        // applied, so that index is committed too.
        let commit = log.hard_state.commit().max(applied);
        // A commit index is logged after the entries that it covers, and an entry is applied only once it is
        // synced. So a shorter log has lost entries, which this member may have acknowledged.
        if commit > last {
            let text = format!("it ends at index {last}, but {commit} was committed or applied");
            return Err(NodeError::InvalidLog(text));
        }
        let proven_commit = proven_commit(&log, wal.as_ref(), commit)?;
        let timeouts = config.election_seed.map(Timeouts::new);
        let mut config = config.to_raft();
        config.applied = applied;
        config.validate()?;
        let mut hard_state = convert::hard_state_in(&log.hard_state);
        hard_state.commit = commit;
        let emitted = hard_state.clone();
        let store = LogCache::new(
            RaftState::new(hard_state, convert::conf_state_in(&log.conf_state)),
            (base, log.snapshot_term),
            wal,
            log.entries.into_iter().map(convert::entry_in).collect(),
        );
        let mut raw = RawNode::new(&config, store, &logger::logger())?;
        // The commit index is raised only after raft has started, so that raft sees a change and the first
        // `Ready` logs it.
        raw.raft.raft_log.commit_to(proven_commit);
        Ok(Node {
            raw,
            last_read_id: 0,
            last_read_round: 0,
            timeouts,
            emitted,
            holding_number: 0,
            persisted_number: 0,
            snapshot_index: 0,
            own_removal_term: 0,
            departed_ticks: 0,
            loss_guard: LossGuard::default(),
            sole_listening: None,
            deferred_reads: Vec::new(),
            changes: Default::default(),
            catch_up_window_bytes: u64::MAX,
            shed_matched_in: None,
        })
    }
}

/// Checks that the entries of `wal` and then those of `log` continue its snapshot. Returns the last index.
fn check_entries(log: &RestoredLog, wal: Option<&WalEntries>) -> Result<u64, NodeError> {
    let last_on_disk = wal.and_then(WalEntries::last_index).unwrap_or(log.snapshot_index);
    let mut terms = wal.map(WalEntries::terms).unwrap_or_default();
    terms.extend(log.entries.iter().map(raftpb::Entry::term));
    let is_consecutive = (last_on_disk + 1..).zip(&log.entries).all(|(index, entry)| entry.index() == index);
    if !is_consecutive {
        return Err(NodeError::InvalidLog("entries are missing".to_owned()));
    }
    // Raft reports term 0 for a missing entry, so such an entry would seem to be in every log that lacks it.
    if terms.contains(&0) {
        return Err(NodeError::InvalidLog("an entry has term 0".to_owned()));
    }
    if ![log.snapshot_term].iter().chain(&terms).is_sorted() {
        return Err(NodeError::InvalidLog("entries of an older term after newer ones".to_owned()));
    }
    Ok(last_on_disk + log.entries.len() as u64)
}

/// Returns the commit index that the membership changes after `commit` prove. A leader logs a change only
/// once the previous change is committed, so all changes in the log but the last are committed.
///
/// Raft is safe only while a candidate's voters are at most one change behind its log. Otherwise their
/// majority need not overlap with a majority of the real voters, and can elect a leader that lacks committed
/// entries. An append normally brings the commit index that ensures this. But the commit index is written
/// after the entries, so a torn write can lose it.
///
/// Two kinds of changes come from no leader:
///
/// * **The changes of a bootstrap or a restore**, with which a log begins. They prove nothing, and are
///   skipped. An initial member that applied only the first of them would take itself for the sole voter.
///   They end at the first normal entry, because every leader begins its term with one.
/// * **The changes of a forced new cluster**, which declares them all committed. If that write is torn, only
///   some of them take effect, and the cluster has to be forced again.
fn proven_commit(log: &RestoredLog, wal: Option<&WalEntries>, commit: u64) -> Result<u64, NodeError> {
    let on_disk = wal.into_iter().flat_map(|wal| wal.read(commit + 1..=wal.last_index().unwrap_or(0)));
    let in_memory = log.entries.iter().filter(|entry| entry.index() > commit).cloned().map(Ok);
    let mut proven = commit;
    let mut last_change = commit;
    let mut is_bootstrap = commit == 0;
    for entry in on_disk.chain(in_memory) {
        let entry = entry.map_err(|error| NodeError::InvalidLog(error.to_string()))?;
        if entry.r#type() == raftpb::EntryType::EntryNormal {
            is_bootstrap = false;
            continue;
        }
        if !is_bootstrap {
            proven = last_change;
        }
        last_change = entry.index();
    }
    Ok(proven)
}
