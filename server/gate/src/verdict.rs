//! Turns the voters' answers into a verdict on this member's data, and the verdict into an action.
//!
//! Comparing with one peer gives an [`Outcome`]. Counting the outcomes of the voters gives a [`Verdict`]. The
//! [`Action`] depends on the verdict and on the [`Stage`] at which the member asks. A *refusal* is a reason
//! to stay out of the cluster that is stored on disk, so that it survives a restart.
//!
//! **The burden of proof shifts with a refusal.** An ordinary member goes on unless it is shown to differ:
//! once its peers have compacted, no hash can be compared, and a member that was merely down must still be
//! able to catch up. A refused member stays out until a majority is shown to have the same data. Otherwise it
//! could get back in just by waiting until the evidence is compacted.

use crate::Refusal;

/// The result of a comparison with one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The hashes at this member's revision are equal.
    SameHash,
    /// No hashes were compared, and nothing shows that the peer lacks this member's revision. A refused
    /// member always compares hashes, so this outcome never lifts a refusal.
    SameRevision,
    /// The peer lags, and the hashes at its revision are equal. It may lack the records that are in dispute.
    ///
    /// Only a member with [`Refusal::Disputed`] gets this outcome, and it can lift that refusal: the peer may
    /// need this member's vote before it can catch up. The gate compares again afterwards.
    SamePrefix,
    /// The records differ, or the revisions do after this member has joined. Either side may be damaged.
    OtherData,
    /// The peer's cluster lacks entries that this member has applied.
    OtherHistory,
    /// The peer answered, but it lags or has compacted at another revision, so its hash proves nothing.
    Incomparable,
    /// The peer did not answer in time, or this member could not take its own part in the comparison.
    NoAnswer,
}

impl Outcome {
    /// Whether the peer counts towards a majority for this member.
    pub(crate) fn agrees(self) -> bool {
        matches!(self, Outcome::SameHash | Outcome::SameRevision | Outcome::SamePrefix)
    }

    /// Whether the peer counts towards a majority against this member. A peer may neither agree nor differ.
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
    /// Some voters differ, neither side has a majority, and some voters could not be compared.
    Disputed,
    /// All voters were compared, and neither side has a majority. The caller also uses this verdict for a
    /// learner whose records differ from a sole voter's, since either copy may be the damaged one.
    Tied,
    /// A majority has other data.
    DiffersFromMajority,
}

impl Verdict {
    /// Counts the voters with the `same` data, this member included if it votes, and those with `different`
    /// data, out of all `voters`.
    pub fn of(same: usize, different: usize, voters: usize) -> Verdict {
        if same > voters / 2 {
            Verdict::Confirmed
        } else if different > voters / 2 {
            Verdict::DiffersFromMajority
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
    /// At startup a voter had other data, and no majority had this member's.
    NoMajority,
    /// The member stays out because of this stored refusal.
    Refused(Refusal),
}

/// When the voters are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// At startup, before the member has joined. The cluster may have no leader.
    Starting,
    /// After the member has joined, so that it and its peers can read linearizably.
    Joined,
    /// While the member holds back the raft messages of a peer whose data it has to compare first.
    Admitting,
    /// While it stays out of raft.
    Refused(Refusal),
}

/// What follows from a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// The member goes on.
    Proceed,
    /// The member asks again after a pause.
    Repeat,
    /// The member goes on, and raises the CORRUPT alarm, which stops the cluster's writes.
    Alarm,
    /// The member stores [`Refusal::Disputed`], stops taking part in raft, and keeps asking.
    Withdraw,
    /// The member deletes its refusals of the data, and takes part in raft again.
    Lift,
    /// The member exits. It first stores the refusal, if one is given.
    Stop(Option<Refusal>),
}

/// Chooses the action for a `verdict`, which was counted from the other voters' `outcomes`. `is_overdue` is
/// true once voters that are only starting have had time to answer. The first arm that matches applies.
pub(crate) fn action(stage: Stage, verdict: Verdict, outcomes: &[Outcome], is_overdue: bool) -> Action {
    use {Stage::*, Verdict::*};
    match (stage, verdict) {
        // A majority lifts a refusal, but only if a peer was asked. A sole voter would otherwise confirm
        // itself.
        (Refused(_), Confirmed) if !outcomes.is_empty() => Action::Lift,
        // A majority differs, which also settles an earlier dispute. If it only lacks writes, this member's
        // data are not suspect, and the weaker refusal lets an operator recover the cluster from them.
        (Starting | Joined | Admitting | Refused(Refusal::Disputed), DiffersFromMajority) => {
            let may_be_damaged = outcomes.contains(&Outcome::OtherData);
            Action::Stop(Some(if may_be_damaged {
                Refusal::DiffersFromMajority
            } else {
                Refusal::OtherHistory
            }))
        }
        // A silent voter may still complete a majority for this member, so it waits for that voter.
        (Refused(_), Unconfirmed | Disputed) if outcomes.contains(&Outcome::NoAnswer) => Action::Repeat,
        // Asking again would change nothing. The refusal is already stored. `OtherHistory` stays as it is
        // even if the records now differ: the majority's later writes reuse the revisions that it has lost,
        // so the difference is no sign of damage, and `DiffersFromMajority` would forbid a recovery from this member.
        (Refused(_), _) => Action::Stop(None),
        // A member without a refusal needs no proof that it is right.
        (_, Confirmed | Unconfirmed) => Action::Proceed,
        // The voters that would settle the dispute may be starting too.
        (Starting | Joined, Disputed) if !is_overdue => Action::Repeat,
        // Either side may be the damaged one, and this member already takes part. The alarm stops writes
        // until an operator has decided.
        (Joined, Disputed | Tied) => Action::Alarm,
        // The other voters may have a quorum without this member, and may compact the evidence away. The next
        // comparison would then find no difference. So the dispute is stored now.
        (Starting, Disputed) => Action::Stop(Some(Refusal::Disputed)),
        // The same holds for a running member, which waits for the silent voters instead of exiting.
        (Admitting, Disputed) => Action::Withdraw,
        // In a tie among voters, the other side has no quorum of its own with which to compact the evidence,
        // so nothing is stored. A sole voter can compact without its learner. That learner stores nothing
        // either, because it may hold the only good copy; after a compaction its next start may go ahead.
        (Starting, Tied) => Action::Stop(None),
        // Nothing is stored, for the same reason. The member runs on, and the caller protects its data by
        // dropping the messages of the peer that differs.
        (Admitting, Tied) => Action::Proceed,
    }
}
