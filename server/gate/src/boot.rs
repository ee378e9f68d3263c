//! The decisions before raft runs, in the order of a start.
//!
//! A member that has lost its votes or acknowledged entries must not rejoin under its id: its vote could elect a leader that lacks
//! acknowledged writes. It cannot see such a loss in its own files, so the evidence is what its peers remember, and what it has stored.

use crate::{Peer, Refusal, Stored, Subject};
use oxetcd_consensus::{Node, node::Witness};

/// What the peers say about a member that may have lost its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Memory {
    /// One lists it as having served.
    HasServed,
    /// None does, but some answer; or it has no peers.
    NeverServed,
    /// None answers.
    Silence,
}

/// Whether a member without a log may found its cluster. If not, it stores [`Refusal::Wiped`].
///
/// Silence lifts no refusal, or a wiped majority would found an empty cluster when the last witness restarts. An answer does, so that
/// a cluster can be rebuilt one member at a time.
pub fn may_found(stored: &Stored, memory: Memory) -> bool {
    memory == Memory::NeverServed || memory == Memory::Silence && !stored.has(Refusal::Wiped)
}

/// Whether a log in `term` has never seen a leader, as that of a new or restored member. It holds no write of its own, and its member
/// must not start if a peer knows it to have served. That is not stored, since stopping the peers is how a restore is completed.
pub fn is_fresh(term: u64) -> bool {
    term <= 1
}

/// Drops what concerns a database or a log that is gone.
pub fn forget_missing(stored: &mut Stored, has_records: bool, has_log: bool) {
    stored.refusals.retain(|refusal, _| match refusal {
        // The member has its log again, or its peers have just accepted it without one.
        Refusal::Wiped => false,
        Refusal::Outvoted => has_records,
        _ => has_log,
    });
    stored.is_founded_empty &= has_log;
}

/// A member's log at its start.
pub struct Log<'a> {
    /// The member.
    pub id: u64,
    /// The index of its snapshot; 0 for none.
    pub snapshot_index: u64,
    /// The index of its last entry.
    pub last_index: u64,
    /// The term of an entry, if the log still has it.
    pub term_at: &'a dyn Fn(u64) -> Option<u64>,
    /// The members after its committed entries.
    pub members: &'a [Peer],
}

/// Drops the refusals of a log that `log` has replaced, as when a member's real data are copied over those that were refused.
///
/// It is not enough that the log has changed: etcd ignores refusals, and may have run on it.
pub fn forget_replaced(stored: &mut Stored, log: &Log<'_>) {
    stored.refusals.retain(|_, subject| match *subject {
        None => true,
        Some(Subject::Lacks { index }) => log.last_index < index,
        Some(Subject::Holds { index, term }) => (log.term_at)(index).is_none_or(|found| found == term),
        Some(Subject::Omits { peer }) => {
            !log.members.iter().any(|member| member.id == peer || member.id != log.id && !member.is_learner)
        }
    });
}

/// How a member starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// As a member of its cluster.
    Ordinary,
    /// Likewise, although it has `--force-new-cluster`.
    IgnoringFlag,
    /// As the only member of a new cluster.
    Forced,
    /// Not at all.
    Refused(Refusal),
    /// Not at all: a copy has inherited the record of a forced start. Ignoring its flag would make it join the original's cluster.
    ForcedCopy,
}

/// A start's `--force-new-cluster`.
#[derive(Clone, Copy, Debug)]
pub struct ForceFlag<'a> {
    /// The member's name and URLs, in any form that is not empty. A copy that runs beside its original must change one of them.
    pub address: &'a str,
    /// Whether the member list has the same name and client URLs. That decides if an earlier release has recorded no address.
    pub is_as_listed: bool,
}

/// Decides on a start.
///
/// The first start with the `flag` is an operator's decision: it consults no peer, and overrules the refusals of the log. But the flag is
/// easily forgotten in a unit or a manifest. So if the previous start had it too, it overrules nothing, and is ignored while the
/// cluster [`has_quorum`].
pub fn decide(
    stored: &Stored,
    log: &Log<'_>,
    flag: Option<ForceFlag<'_>>,
    has_quorum: impl FnOnce() -> bool,
) -> Start {
    let has_moved = match (flag, stored.forced_at.as_deref()) {
        (None, _) => return refusal_of_log(stored, log).map_or(Start::Ordinary, Start::Refused),
        // Outvoted data may be damaged, and no majority could tell afterwards.
        (Some(_), None) if stored.has(Refusal::Outvoted) => return Start::Refused(Refusal::Outvoted),
        (Some(_), None) => return Start::Forced,
        (Some(flag), Some("")) => !flag.is_as_listed,
        (Some(flag), Some(earlier)) => flag.address != earlier,
    };
    if let Some(refusal) = refusal_of_log(stored, log) {
        return Start::Refused(refusal);
    }
    // The peers' silence must not decide this. A supervisor repeats a refused start until they are silent,
    // and the member would then drop them, along with the writes that they have acknowledged since.
    if has_moved && !is_sole_voter(log.id, log.members) {
        return Start::ForcedCopy;
    }
    if has_quorum() {
        return Start::IgnoringFlag;
    }
    stored.refusal_of_data().map_or(Start::Forced, Start::Refused)
}

/// Whether `members` have no voter but member `id`.
pub fn is_sole_voter(id: u64, members: &[Peer]) -> bool {
    members.iter().filter(|member| !member.is_learner).map(|member| member.id).eq([id])
}

/// The refusal that no peer can lift.
fn refusal_of_log(stored: &Stored, log: &Log<'_>) -> Option<Refusal> {
    // A restore always writes a snapshot. A restored sole voter listens again instead.
    let began_empty = log.snapshot_index == 0 || stored.is_founded_empty;
    let unlisted = began_empty.then_some(Refusal::UnlistedPeer);
    [Refusal::LostEntries, Refusal::ConflictingLog]
        .into_iter()
        .chain(unlisted)
        .find(|refusal| stored.has(*refusal))
}

/// Records a `start`. If that is forced, its log must have been rewritten: one that is killed before is then repeated as the first.
pub fn note_start(stored: &mut Stored, flag: Option<ForceFlag<'_>>, start: Start) {
    if start == Start::Forced && stored.forced_at.is_none() {
        *stored = Stored::default();
    }
    if flag.is_none() || matches!(start, Start::Forced | Start::IgnoringFlag) {
        stored.forced_at = flag.map(|flag| flag.address.to_owned());
    }
}

/// Whether a cluster without a leader needs no recovery: of its `voters`, enough `others` can vote to elect one with this member.
pub fn has_quorum(others: usize, voters: usize) -> bool {
    voters > 1 && others + 1 > voters / 2
}

/// How long a sole voter listens before its first campaign.
#[derive(Clone, Copy, Debug)]
pub struct Listening {
    /// Enough for a leader's heartbeat, and for the peers' attempts to connect; `None` if no other machine reaches this member.
    pub ticks: Option<usize>,
    /// Enough for an election.
    pub election_ticks: usize,
}

/// Makes a sole voter listen for the rest of its cluster, if it has never led or has met an unlisted peer at its last start. The first
/// member of a cluster that grew derives the same ids on a new disk, and knows no peer to ask.
pub fn listen_if_alone(stored: &mut Stored, node: &mut Node, snapshot_index: u64, listening: Listening) {
    if stored.has(Refusal::UnlistedPeer) {
        // The old members may be between two leaders, so all of them must have stopped.
        node.listen_before_leading(listening.election_ticks, Witness::AnyPeer);
    } else if let Some(ticks) = listening.ticks
        && is_fresh(node.term())
        && node.conf_state().voters == [node.id()]
    {
        let is_restored = snapshot_index > 0;
        node.listen_before_leading(ticks, if is_restored { Witness::Leader } else { Witness::AnyPeer });
        stored.is_founded_empty |= !is_restored;
    }
}
