//! The integrity gate's decisions before raft runs: whether a member may start on its data directory.
//!
//! Raft assumes that a member remembers its votes and every entry that it has acknowledged. Suppose that A
//! and B have committed entry 10, C lags, and B's disk is wiped. If B returned under its old id, it would
//! vote for C, and C would overwrite entry 10. B cannot see the loss in its own files, so the evidence has to
//! come from a *witness*: a peer that remembers more.
//!
//! A reason to stay out is a [`Refusal`]. It is stored on disk, because a supervisor restarts a member that
//! exits, and some later start would find no witness. There are two kinds:
//!
//! * A *refusal of the log* (`LostEntries`, `ConflictingLog`, `UnlistedPeer`) prevents the start, here.
//! * A *refusal of the data* (`Disputed`, `OtherHistory`, `DiffersFromMajority`) lets the process start, but the
//!   [`Gate`](crate::Gate) keeps it out of raft until a majority has the same hash.
//!
//! The remaining refusal, `Wiped`, concerns a member that has no log at all; see [`may_found`].
//!
//! In a refusal of the data, `Disputed` means that a voter differs and no majority has decided.
//! `OtherHistory` means that the majority lacks writes which this member has. `DiffersFromMajority` means that the
//! majority has other records, so that this member's may be damaged.
//!
//! A member *has served* if the member list holds its client URLs. It publishes them through the log before
//! it accepts clients, so they prove that a process has taken part in raft under that id.
//!
//! At startup the host calls [`may_found`] if it has no log, and then [`forget_missing`],
//! [`forget_replaced`], [`decide`], [`note_start`] and [`listen_if_alone`], in that order. It saves the
//! changes to [`Stored`] as it goes.

use crate::{Peer, Refusal, Stored, Subject};
use oxetcd_consensus::{Node, internal::Witness};

/// What the peers remember about the id of a member that has no log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Memory {
    /// At least one peer lists the member as having served.
    HasServed,
    /// Some peers answer and none lists it as having served, or the member has no peers.
    NeverServed,
    /// The member has peers, and none of them answers.
    Silence,
}

/// Whether a member without a log may bootstrap its cluster. If not, the host stores [`Refusal::Wiped`].
///
/// Silence is normal at a first start, since one member has to come up first. But **silence lifts no
/// refusal**: two wiped members of three would otherwise bootstrap an empty cluster as soon as their only
/// witness restarts. The answer `NeverServed` does lift it, so that an operator can rebuild a cluster on
/// purpose by wiping one member after another.
pub fn may_found(stored: &Stored, memory: Memory) -> bool {
    memory == Memory::NeverServed || memory == Memory::Silence && !stored.has(Refusal::Wiped)
}

/// Whether a log in `term` has never seen a leader. Bootstrap and restore write their entries in term 1, and
/// the first election raises the term to 2.
///
/// A fresh log holds no client's write that could be lost. If a peer knows its member to have served, the
/// member was restored beside its running cluster, and the host must not start it. That refusal is not
/// stored, because the operator completes the restore by stopping those peers.
pub fn is_fresh(term: u64) -> bool {
    term <= 1
}

/// Drops the refusals whose database or log no longer exists. `has_records` and `has_log` say what the
/// directory held at startup. Call it only if there is a log, or [`may_found`] or the peers have allowed a
/// start without one.
///
/// `Disputed` and `OtherHistory` stay for as long as the log does, although they are refusals of the data: a
/// deleted database would be rebuilt from that log, with the same history.
pub fn forget_missing(stored: &mut Stored, has_records: bool, has_log: bool) {
    stored.refusals.retain(|refusal, _| match refusal {
        // By that precondition the member has its log again, or was just allowed to start without one.
        Refusal::Wiped => false,
        // Damage is in the database, so deleting only the log must not lift this refusal.
        Refusal::DiffersFromMajority => has_records,
        _ => has_log,
    });
    stored.is_bootstrapped_empty &= has_log;
}

/// A member's log at its start.
pub struct Log<'a> {
    /// The id of the member that owns the log.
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

/// Drops the refusals that concern another log than `log`, as when an operator has copied a member's real
/// data over a refused directory and left the refusal's file there.
///
/// **Only proof lifts a refusal**: the present log must contradict the refusal's [`Subject`]. A log that has
/// merely changed proves nothing, because etcd ignores refusals and may have appended to it.
pub fn forget_replaced(stored: &mut Stored, log: &Log<'_>) {
    stored.refusals.retain(|_, subject| match *subject {
        // No log can contradict a refusal without a subject. `DiffersFromMajority` never has one, because it concerns
        // the database. Another refusal may lack one because its file was torn, or an earlier release wrote
        // it.
        None => true,
        // A log that reaches the index no longer lacks the acknowledged entries. No term is stored, so this
        // assumes that the log got its entries from the member's own cluster, as a copy or through etcd. A
        // log that has grown as long in another cluster would lift the refusal too.
        Some(Subject::Lacks { index }) => log.last_index < index,
        // Another term at that index proves another log. An entry that is not in the log proves nothing.
        Some(Subject::Holds { index, term }) => (log.term_at)(index).is_none_or(|found| found == term),
        // The refused log had one voter and did not list `peer`. The real log lists that peer or another
        // voter.
        Some(Subject::Omits { peer }) => {
            !log.members.iter().any(|member| member.id == peer || member.id != log.id && !member.is_learner)
        }
    });
}

/// How a member starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The member starts as a part of its cluster.
    Ordinary,
    /// The member starts as a part of its cluster, although it was given `--force-new-cluster`.
    IgnoringFlag,
    /// The member removes all others from its log's member list, and starts as the only voter.
    Forced,
    /// The member exits because of this stored refusal.
    Refused(Refusal),
    /// The member exits because it has a repeated `--force-new-cluster` under another name or other URLs. It
    /// may be a copy of a directory that was forced before, and ignoring the flag would make it join the
    /// original's cluster.
    ForcedCopy,
}

/// The circumstances of a start with `--force-new-cluster`.
#[derive(Clone, Copy, Debug)]
pub struct ForceFlag<'a> {
    /// The member's name and URLs as one string, which must not be empty. A copy that runs beside its
    /// original has to change one of them, so this string tells the two apart.
    pub address: &'a str,
    /// Whether the member list shows this member with its present name and client URLs. This stands in for
    /// `address` if an earlier release recorded the previous forced start without one.
    pub is_as_listed: bool,
    /// Whether the log has a membership change after its commit index. The others may know that it was
    /// committed, so the cluster may have more voters than the member list shows.
    pub has_pending_change: bool,
}

/// Whether the other members may have acknowledged writes without this one. With one or two voters, each of
/// them has every committed entry.
pub fn may_lack_writes(log: &Log<'_>, flag: ForceFlag<'_>) -> bool {
    let voters = log.members.iter().filter(|member| !member.is_learner).count();
    let is_learner = log.members.iter().any(|member| member.id == log.id && member.is_learner);
    voters > 2 || is_learner || flag.has_pending_change
}

/// Decides how the member starts. `flag` is present if it was given `--force-new-cluster`. The closure
/// `has_quorum` asks the peers whether the cluster can still elect a leader, and is called only for a
/// repeated flag.
///
/// **The first forced start is an operator's decision.** It consults no peer, and overrules every refusal but
/// [`Refusal::DiffersFromMajority`].
///
/// **A repeated flag is presumed forgotten** in a systemd unit or a manifest. If it were obeyed after the
/// cluster has grown again, an ordinary restart would split this member off. So it overrules no refusal. It
/// is obeyed only if the cluster has no quorum, and this member has every acknowledged write.
pub fn decide(
    stored: &Stored,
    log: &Log<'_>,
    flag: Option<ForceFlag<'_>>,
    has_quorum: impl FnOnce() -> bool,
) -> Start {
    // Without the flag, a refusal of the data does not prevent the start: the running gate enforces it.
    let Some(flag) = flag else {
        return refusal_of_log(stored, log).map_or(Start::Ordinary, Start::Refused);
    };
    let Some(forced_at) = &stored.forced_at else {
        // This is the first forced start. Records that differ from the majority's may be damaged, and once
        // this member is alone, no majority could ever detect that.
        return if stored.has(Refusal::DiffersFromMajority) {
            Start::Refused(Refusal::DiffersFromMajority)
        } else {
            Start::Forced
        };
    };
    // From here on the flag is repeated: the previous start had it too.
    if let Some(refusal) = refusal_of_log(stored, log) {
        return Start::Refused(refusal);
    }
    // An empty `forced_at` means that the address of the previous forced start is unknown.
    let has_moved = if forced_at.is_empty() { !flag.is_as_listed } else { flag.address != forced_at };
    // Under a new address this is either a copy that should run alone or a member that should rejoin, and
    // only the operator knows which. For a sole voter the two are the same. The check comes before
    // `has_quorum` so that the peers' silence cannot decide: a supervisor would repeat the start until they
    // happen to be down, and the member would then drop them, with the writes that they have acknowledged
    // meanwhile.
    if has_moved && !is_sole_voter(log.id, log.members) {
        return Start::ForcedCopy;
    }
    // The silence of the others may be only a power cut.
    if may_lack_writes(log, flag) || has_quorum() {
        return Start::IgnoringFlag;
    }
    // There is no quorum, so the flag is obeyed. But a member that is alone could never have refused data
    // confirmed, and a forgotten flag must not overrule that refusal.
    stored.refusal_of_data().map_or(Start::Forced, Start::Refused)
}

/// Whether `members` have no voter but member `id`.
fn is_sole_voter(id: u64, members: &[Peer]) -> bool {
    members.iter().filter(|member| !member.is_learner).map(|member| member.id).eq([id])
}

/// The stored refusal that prevents a start, if any. No comparison with the peers can lift these.
fn refusal_of_log(stored: &Stored, log: &Log<'_>) -> Option<Refusal> {
    // `UnlistedPeer` is final only for a log that began empty, which means that a wiped member has
    // bootstrapped again. A restored sole voter may start once the old members have stopped, so
    // [`listen_if_alone`] lets it try again. A restore always writes a snapshot, so a log without one began
    // empty; `is_bootstrapped_empty` remembers that after the log has got a snapshot.
    let began_empty = log.snapshot_index == 0 || stored.is_bootstrapped_empty;
    let unlisted = began_empty.then_some(Refusal::UnlistedPeer);
    [Refusal::LostEntries, Refusal::ConflictingLog]
        .into_iter()
        .chain(unlisted)
        .find(|refusal| stored.has(*refusal))
}

/// Records the outcome of [`decide`], so that the next start can recognize a repeated flag. The host calls
/// this for a refused start too. So even a refused start without the flag makes the next flag count as the
/// first one, which overrules refusals.
///
/// For a forced start, call this only after the log was rewritten. If the process is killed in between, the
/// next start then counts as the first forced one again. In the other order it would ignore the flag and
/// rejoin the old cluster.
pub fn note_start(stored: &mut Stored, flag: Option<ForceFlag<'_>>, start: Start) {
    if start == Start::Forced && stored.forced_at.is_none() {
        // The operator has overruled the refusals, and they do not concern the new cluster.
        *stored = Stored::default();
    }
    // A start without the flag erases the record, so the next flag is a new decision. A refused start with
    // the flag leaves the record alone: otherwise a copy would get past `ForcedCopy` on its second attempt.
    if flag.is_none() || matches!(start, Start::Forced | Start::IgnoringFlag) {
        stored.forced_at = flag.map(|flag| flag.address.to_owned());
    }
}

/// Whether a cluster that has no leader now can still elect one, and so needs no forced start. `voters`
/// counts all voters, and `others` those beside this member that are able to vote. A sole voter gets `false`,
/// since forcing it drops no other voter.
///
/// This member is counted as a voter. If it is a learner, the count is one too high, which can only make it
/// ignore a repeated flag.
pub fn has_quorum(others: usize, voters: usize) -> bool {
    voters > 1 && others + 1 > voters / 2
}

/// How long a sole voter listens before its first campaign.
#[derive(Clone, Copy, Debug)]
pub struct Listening {
    /// The ticks in which a leader's heartbeat or a peer's attempt to connect would arrive. `None` if no
    /// other machine can reach this member, so that listening would only delay its startup.
    pub ticks: Option<usize>,
    /// The ticks in which the other members would begin an election.
    pub election_ticks: usize,
}

/// Makes a sole voter listen for the rest of its cluster before it campaigns, if it has never led or if an
/// unlisted peer has addressed it before. Raft halts the node if a [`Witness`] addresses it meanwhile.
///
/// Under kubeadm, the first member bootstraps alone and the others are added later. If that member loses its
/// disk, its flags still describe a cluster of one: it derives the same ids, knows no peer to ask, and would
/// serve an empty store. But the other members keep dialing it, and that reveals the loss.
pub fn listen_if_alone(stored: &mut Stored, node: &mut Node, snapshot_index: u64, listening: Listening) {
    if stored.has(Refusal::UnlistedPeer) {
        // This is a restored member that has met its old cluster before. Hearing no leader is not enough now,
        // because the old members may be between two leaders. All of them must have stopped. The host deletes
        // the refusal once this member has listened in vain and has a leader.
        node.listen_before_leading(listening.election_ticks, Witness::AnyPeer);
    } else if let Some(ticks) = listening.ticks
        && is_fresh(node.term())
        && node.conf_state().voters == [node.id()]
    {
        let is_restored = snapshot_index > 0;
        // A restore must work beside old members that have lost their quorum, so only a leader counts against
        // it. A log that began empty has no such excuse, and any peer counts.
        node.listen_before_leading(ticks, if is_restored { Witness::Leader } else { Witness::AnyPeer });
        stored.is_bootstrapped_empty |= !is_restored;
    }
}
