//! Why a member stays out, and what a start remembers of earlier ones.

use oxetcd_consensus::Node;
use std::{collections::BTreeMap, fmt};

/// A reason for which a member neither votes nor serves. It needs a witness, which some later start will not find, so it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The directory was empty, but a peer knew that this member had served.
    Wiped,
    /// A leader has shown that the log lacks entries which this member had acknowledged.
    LostEntries,
    /// A committed entry differs from a leader's. No hash can disprove that: it covers neither leases, nor users, nor v2 keys.
    ConflictingLog,
    /// This member took itself for the sole voter, but another member of its cluster addressed it.
    UnlistedPeer,
    /// A voter had other data, and too few others answered to say who is right.
    Disputed,
    /// The majority has another history, so these data may hold writes that exist nowhere else.
    OtherHistory,
    /// The majority has other records, so these may be damaged.
    Outvoted,
}

impl Refusal {
    /// The refusals that end when a majority has the same hash, weakest first.
    pub const OF_DATA: [Refusal; 3] = [Refusal::Disputed, Refusal::OtherHistory, Refusal::Outvoted];

    /// What the next start must remember of the reason for which `node` has halted.
    pub fn of_halted(node: &Node) -> Option<(Refusal, Option<Subject>)> {
        if let Some(lost) = node.lost_entries() {
            // A restored member that has met no leader may start once the old cluster has stopped.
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

/// The log that a refusal concerns. One of which this is untrue has replaced it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Subject {
    /// It ends before this index.
    Lacks { index: u64 },
    /// It has committed an entry of this term at this index.
    Holds { index: u64, term: u64 },
    /// It lists neither this peer nor another voter.
    Omits { peer: u64 },
}

impl Subject {
    /// The inverse of `to_string`. A text without its final newline may be torn, and is `None` like any other that is unknown.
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
    /// One without a subject concerns any log.
    pub refusals: BTreeMap<Refusal, Option<Subject>>,
    /// Whether this member has founded its cluster alone, and not from a backup.
    pub is_founded_empty: bool,
    /// Present if the last start had `--force-new-cluster`: its [address](crate::boot::ForceFlag::address), or empty if that is unknown.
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
