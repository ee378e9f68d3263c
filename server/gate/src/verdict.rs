//! What the voters' answers say about this member, and what it does about that.
//!
//! The burden of proof depends on the past. An ordinary member goes on unless it is shown to differ: after a compaction nothing can
//! be compared, and it must still catch up. A member that was refused stays out until a majority is shown to have the same data.

use crate::Refusal;

/// The result of a comparison with one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The hashes at this member's revision are equal.
    SameHash,
    /// No hashes were compared, and the peer has reached this member's revision.
    SameRevision,
    /// The peer lags, and the hashes at its revision are equal. It may lack the records that are in dispute.
    SamePrefix,
    /// The records differ, so either side may be damaged.
    OtherData,
    /// The peer's cluster lacks entries that this member has applied.
    OtherHistory,
    /// The peer is behind, or has compacted.
    Incomparable,
    NoAnswer,
}

impl Outcome {
    /// Whether the peer counts towards a majority for this member.
    pub(crate) fn agrees(self) -> bool {
        matches!(self, Outcome::SameHash | Outcome::SameRevision | Outcome::SamePrefix)
    }

    pub(crate) fn differs(self) -> bool {
        matches!(self, Outcome::OtherData | Outcome::OtherHistory)
    }
}

/// What the voters say about this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A majority has the same data.
    Confirmed,
    /// No voter differs, but too few could be compared.
    Unconfirmed,
    /// Some differ, and those not yet compared will decide.
    Disputed,
    /// Half of the voters differ, and the other half agrees.
    Tied,
    /// A majority has other data.
    Outvoted,
}

impl Verdict {
    /// From the numbers of voters with the `same` data, this member included, and with `different` data.
    pub fn of(same: usize, different: usize, voters: usize) -> Verdict {
        if same > voters / 2 {
            Verdict::Confirmed
        } else if different > voters / 2 {
            Verdict::Outvoted
        } else if different == 0 {
            Verdict::Unconfirmed
        } else if same + different < voters {
            Verdict::Disputed
        } else {
            Verdict::Tied
        }
    }
}

/// Why the member must exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// A voter has other data at its start, and no majority has this member's.
    NoMajority,
    /// This refusal stands.
    Refused(Refusal),
}

/// When the voters are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// At a start, perhaps without a leader.
    Starting,
    /// After that, once this member reads linearizably.
    Joined,
    /// While it holds the messages of a peer that differs, or of a leader that it does not know.
    Admitting,
    /// While it stays out of raft.
    Refused(Refusal),
}

/// What follows from a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// The member goes on.
    Proceed,
    /// It asks again after a pause.
    Repeat,
    /// It goes on, and stops the cluster's writes.
    Alarm,
    /// It stores [`Refusal::Disputed`], leaves raft, and asks again.
    Withdraw,
    /// Its refusals end, and it goes on.
    Lift,
    /// It exits, after it has stored this refusal.
    Stop(Option<Refusal>),
}

/// Decides on a `verdict`, which is based on `outcomes`. A dispute `is_overdue` once the other voters have had time to start.
pub(crate) fn action(stage: Stage, verdict: Verdict, outcomes: &[Outcome], is_overdue: bool) -> Action {
    use {Stage::*, Verdict::*};
    match (stage, verdict) {
        // A sole voter cannot overturn a refusal by itself.
        (Refused(_), Confirmed) if !outcomes.is_empty() => Action::Lift,
        // A lost write proves no damage, so it does not keep an operator from continuing with these data.
        (Starting | Joined | Admitting | Refused(Refusal::Disputed), Outvoted) => {
            let may_be_damaged = outcomes.contains(&Outcome::OtherData);
            Action::Stop(Some(if may_be_damaged { Refusal::Outvoted } else { Refusal::OtherHistory }))
        }
        (Refused(_), Unconfirmed | Disputed) if outcomes.contains(&Outcome::NoAnswer) => Action::Repeat,
        (Refused(_), _) => Action::Stop(None),
        (_, Confirmed | Unconfirmed) => Action::Proceed,
        (Starting | Joined, Disputed) if !is_overdue => Action::Repeat,
        // Either side may be the right one, and this member is already a part of the cluster.
        (Joined, Disputed | Tied) => Action::Alarm,
        // The others can go on without this member and compact the evidence away, so the burden of proof shifts now.
        (Starting, Disputed) => Action::Stop(Some(Refusal::Disputed)),
        (Admitting, Disputed) => Action::Withdraw,
        // In a tie they have no quorum without it, so the evidence stays.
        (Starting, Tied) => Action::Stop(None),
        (Admitting, Tied) => Action::Proceed,
    }
}
