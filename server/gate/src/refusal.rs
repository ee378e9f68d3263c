//! The reasons for which a member stays out of its cluster, and what its data directory remembers of them.
//!
//! A member cannot see in its own files that they were wiped, rolled back or damaged. It needs a peer as a
//! witness. A supervisor restarts a member that exits, and some later start would find all witnesses down. So
//! each refusal is stored. One that concerns the log has a [`Subject`], by which a start can tell that the
//! operator has replaced that log.

use oxetcd_consensus::Node;
use std::{collections::BTreeMap, fmt};

/// A reason for which a member neither votes nor serves.
///
/// The order of the last three variants matters: a running member keeps the greatest, so that a later dispute
/// cannot weaken a majority's verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The directory was empty, but a peer knew that this member had served.
    Wiped,
    /// A leader has shown that the log lacks entries which this member had acknowledged.
    LostEntries,
    /// A committed entry differs from the leader's entry at the same index. Equal hashes cannot lift this
    /// refusal, because a hash covers neither leases, nor users, nor v2 keys.
    ConflictingLog,
    /// This member took itself for the sole voter, but another member of its cluster addressed it.
    UnlistedPeer,
    /// A voter had other data, and too few others answered to say who is right.
    Disputed,
    /// The majority lacks entries that this member has applied, so this member may have the only copy of some
    /// writes. Nothing suggests damage, and an operator may force a new cluster from these data.
    OtherHistory,
    /// The member has diverged from the majority, whose records differ. Its own may be damaged, so even
    /// `--force-new-cluster` is refused.
    DiffersFromMajority,
}

impl Refusal {
    /// The refusals that end when a majority has the same hash, weakest first.
    pub const OF_DATA: [Refusal; 3] =
        [Refusal::Disputed, Refusal::OtherHistory, Refusal::DiffersFromMajority];

    /// The refusal to store after raft has halted `node`. Returns `None` if the node has not halted, or if
    /// the next start may try again.
    pub fn of_halted(node: &Node) -> Option<(Refusal, Option<Subject>)> {
        if let Some(lost) = node.lost_entries() {
            // A log in term 1 has never seen a leader, and one that begins after index 1 came from a backup.
            // The entries that it lacks are those of the cluster from before the restore. Storing that would
            // block the restore for good, although the operator only has to stop the old members.
            let is_freshly_restored = node.term() <= 1 && node.first_index() > 1;
            let subject = Subject::Lacks { index: lost.confirmed };
            return (!is_freshly_restored).then_some((Refusal::LostEntries, Some(subject)));
        }
        if let Some(index) = node.diverged_at() {
            let subject = node.term_at(index).map(|term| Subject::Holds { index, term });
            return Some((Refusal::ConflictingLog, subject));
        }
        node.unlisted_peer().map(|peer| (Refusal::UnlistedPeer, Some(Subject::Omits { peer })))
    }
}

/// A statement that is true of the refused log. If it is false at a later start, the log was replaced, and
/// the refusal ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Subject {
    /// The log ends before this index.
    ///
    /// The entry's term is unknown: the log lacks the entry, and the heartbeat that revealed the loss has
    /// only a commit index. The leader's term is no substitute, because the entry may be from an earlier one.
    Lacks { index: u64 },
    /// The log has a committed entry of this term at this index.
    Holds { index: u64, term: u64 },
    /// The log's member list has neither this peer nor another voter.
    Omits { peer: u64 },
}

impl Subject {
    /// Parses the result of `to_string`. Returns `None` for any other text, which leaves the refusal in
    /// force. The final newline is required because a torn write could turn `lacks 120` into `lacks 12`, and
    /// lift the refusal too early.
    pub fn parse(text: &str) -> Option<Subject> {
        match *text.strip_suffix('\n')?.split(' ').collect::<Vec<_>>() {
            ["lacks", index] => Some(Subject::Lacks { index: index.parse().ok()? }),
            ["holds", index, term] => {
                Some(Subject::Holds { index: index.parse().ok()?, term: term.parse().ok()? })
            }
            ["omits", peer] => Some(Subject::Omits { peer: u64::from_str_radix(peer, 16).ok()? }),
            _ => None,
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Lacks { index } => writeln!(out, "lacks {index}"),
            Subject::Holds { index, term } => writeln!(out, "holds {index} {term}"),
            Subject::Omits { peer } => writeln!(out, "omits {peer:x}"),
        }
    }
}

/// What a data directory remembers of earlier starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The refusals in force. A refusal without a subject applies to any log.
    pub refusals: BTreeMap<Refusal, Option<Subject>>,
    /// Whether this member bootstrapped its cluster as the only voter, with an empty store and not from a
    /// backup. [`Refusal::UnlistedPeer`] then prevents every start, because it shows that a wiped member has
    /// bootstrapped again. A restored member may try again once the old members have stopped.
    pub is_bootstrapped_empty: bool,
    /// Present if the last start had `--force-new-cluster`: its [address](crate::boot::ForceFlag::address),
    /// or empty if that is unknown.
    pub forced_at: Option<String>,
}

impl Stored {
    /// Whether `refusal` is stored.
    pub fn has(&self, refusal: Refusal) -> bool {
        self.refusals.contains_key(&refusal)
    }

    /// The strongest refusal that a majority can lift.
    pub fn refusal_of_data(&self) -> Option<Refusal> {
        Refusal::OF_DATA.into_iter().rfind(|refusal| self.has(*refusal))
    }
}
