//! The integrity gate of a running member, which sits between the peer transport and raft.
//!
//! Raft assumes that no disk forgets or changes anything. The gate protects the cluster when that is untrue,
//! in both directions: a member with wrong data must not vote or serve, and a majority that has lost data
//! must not overwrite the member that still has them.
//!
//! # Terms
//! * A peer has *other data* if its records differ from this member's, so that one side may be damaged. It
//!   has *another history* if its cluster lacks entries that this member has applied, as after a wipe, a
//!   rollback or a restore.
//! * A peer is *listed* if it is in this member's applied member list. It *has served* if that list has its
//!   client URLs, and is a *newcomer* otherwise.
//! * This member is *fresh* if it has applied no entry of an elected leader. It is new or just restored, so
//!   it holds nothing beyond the backup, if there is one.
//! * An *official member* runs etcd, which serves no writes while it hashes its store.
//! * An [`Admission`] names the highest role in which a peer's messages pass without a new comparison. So
//!   `Full` is the widest admission, and does not say that the peer leads now.
//! * A [`Refusal`] is a stored reason to stay out. While this member has one, the gate is *closed*, and drops
//!   new raft messages in both directions. From weakest to strongest, the reasons here are `Disputed`,
//!   `OtherHistory` and `DiffersFromMajority`.
//! * A peer *differs* if it has other data or another history. It *agrees* if it has this member's hash, or
//!   only its revision when no hashes are compared. An inconclusive comparison is neither.
//! * A round's [`Verdict`] is `Confirmed` if a majority of the voters agrees, `DiffersFromMajority` if a majority
//!   differs, and `Unconfirmed` if there is no majority and no voter differs. Otherwise it is `Tied` if all
//!   voters were compared, and `Disputed` if not. A round is *fully confirmed* if its majority needs no voter
//!   that lags behind this member's revision.
//! * A [`Rank`] is the cost of asking a peer. In rising order, the ranks are oxetcd members, official
//!   followers, an official leader and silent peers. A round asks the voters up to a given rank.
//!
//! # Admitting a peer
//! 1. [`Gate::receive`] holds back the first messages of a peer after startup or after a silence.
//! 2. [`Gate::admit`] compares this member with that peer alone. Usually they do not differ, and the messages
//!    pass.
//! 3. If they differ, one of them is wrong, so the gate asks all voters. If the majority is against this
//!    member, it stores a refusal and exits. If the majority is with it, the peer is rejected. The exception
//!    is a listed leader with damaged records, whose snapshots alone are dropped. A tie rejects the peer too.
//!    If the voters that could not be compared would decide, this member stores a refusal and stays out of
//!    raft. It waits for silent voters, and exits unless a majority confirms it.
//!
//! A rejection lasts for `SILENT_TIMEOUTS` election timeouts. The peer's next message then starts a new
//! comparison, so a repaired peer gets back in without a restart of this member.
//!
//! **Without evidence, a peer is admitted.** A comparison can be inconclusive for harmless reasons, such as a
//! compaction or a bad link, and a healthy member must still be able to catch up.

use crate::{
    Admission, HeldMessages, Host, Peer, REVISION_TIMEOUTS, Rank, Refusal, Role, Sender, Stop, Verdict, Wait,
    boot,
    comparison::{Comparison, Round},
    history::{self, Timeouts},
    host::within,
    verdict::{Action, Outcome, Stage, action},
};
use oxetcd_consensus::raftpb::Message;
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// The number of election timeouts without a leader after which a member compares again. An ordinary election
/// ends sooner. The same time limits a request to a peer while its messages are held.
const SILENT_TIMEOUTS: u32 = 3;
/// How long a peer that lags and does not lead gets to complete a linearizable read. It is short because the
/// peer may be a candidate, whose election waits meanwhile.
const LAGGING_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a starting member waits for the voters that would settle a dispute: they may be starting too.
const DISPUTE_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest pause between the rounds of a refused member, unless its scans take long. It is short because
/// the cluster may be waiting for this member's vote.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// How often the alarm for a damaged leader is proposed. A member that waits for a snapshot never sees the
/// alarm applied, so the attempts must end. Their pauses double from 200 ms, and total three seconds. A later
/// attempt could raise the alarm again after an operator has repaired the leader and disarmed it.
const ALARM_ATTEMPTS: u32 = 4;

/// The member's settings.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Whether the feature gate `InitialCorruptCheck` is enabled. A stored refusal is enforced even if it is
    /// not.
    pub is_enabled: bool,
    /// Whether the operator enabled it explicitly. Then even a large store is hashed before the member
    /// serves.
    pub is_requested: bool,
    /// Raft's election timeout.
    pub election_timeout: Duration,
    /// The timeout of a client's request.
    pub request_timeout: Duration,
}

/// Decides which raft messages reach this member, and whether the member may take part in its cluster at all.
pub struct Gate {
    pub(crate) settings: Settings,
    /// The strongest refusal in force. The gate is closed while there is one.
    refusal: Mutex<Option<Refusal>>,
    held: Mutex<HeldMessages>,
    /// Set when a dispute that arose during an admission was ended by a lagging voter. That voter may lack
    /// the disputed records, so [`Gate::admit`] repeats the comparison after it has let raft go on.
    must_compare_again: AtomicBool,
    deliver: Box<dyn Fn(Message) + Send + Sync>,
}

impl Gate {
    /// Creates a gate that passes admitted messages to `deliver`. It starts closed if there is a stored
    /// `refusal` [of the data](Refusal::OF_DATA).
    pub fn new(
        settings: Settings,
        refusal: Option<Refusal>,
        deliver: Box<dyn Fn(Message) + Send + Sync>,
    ) -> Gate {
        let held = Mutex::new(HeldMessages::new(settings.election_timeout * SILENT_TIMEOUTS));
        Gate {
            settings,
            refusal: Mutex::new(refusal),
            held,
            must_compare_again: AtomicBool::new(false),
            deliver,
        }
    }

    /// The reason why the gate is closed, if it is. The gate then drops incoming raft messages, and the host
    /// must drop outgoing ones, so that the member can neither vote nor lead.
    pub fn refusal(&self) -> Option<Refusal> {
        *self.refusal.lock()
    }

    /// Whether this member answers a request for its hash. The request is from a peer's integrity gate if
    /// `is_for_gate`, and otherwise from a leader's corruption check.
    ///
    /// * A member that may be damaged ([`Refusal::DiffersFromMajority`]) answers nobody. Its hash could dispute a
    ///   healthy member, or confirm one with the same damage.
    /// * Any other refused member does not answer a leader, which would raise the CORRUPT alarm and stop its
    ///   writes because of a member that takes no part. It does answer a gate, so that two refused members
    ///   with the real data can confirm each other.
    pub fn serves_hash(&self, is_for_gate: bool) -> bool {
        self.refusal().is_none_or(|refusal| is_for_gate && refusal != Refusal::DiffersFromMajority)
    }

    /// Delivers, holds or drops `message`. `is_listed` says whether an id is in the applied member list.
    ///
    /// If this returns a sender, the host must run [`Gate::admit`] for it, concurrently with any other such
    /// calls. Messages stay held until all of them have decided.
    pub fn receive(
        &self,
        message: Message,
        now: Duration,
        is_listed: &dyn Fn(u64) -> bool,
    ) -> Option<Sender> {
        if self.refusal().is_some() {
            return None;
        }
        self.held.lock().receive(message, now, is_listed, &self.deliver)
    }

    /// Opens a closed gate once a majority has confirmed this member's data, and waits for silent voters if
    /// necessary. Call it at startup, after the log's committed entries are applied.
    ///
    /// # Errors
    /// When the voters' answers leave no majority for these data, or the refusal cannot be deleted.
    pub async fn open(&self, host: &dyn Host) -> Result<(), Stop> {
        let Some(refusal) = self.refusal() else { return Ok(()) };
        self.check(self.comparison(host, Stage::Refused(refusal))).await.map(drop)
    }

    /// Compares this member with `sender`, and delivers or drops the sender's held messages. If a lagging
    /// voter had to end a dispute on the way, this goes on comparing until a majority has confirmed all data.
    ///
    /// Call it only after `open` has succeeded. The log's committed entries are applied by then, so the store
    /// and the member list show all that this member has to protect.
    ///
    /// # Errors
    /// When the member must exit: a majority differs from it, or a dispute has closed the gate and the
    /// refusal was not lifted. A mere tie is no error. After an error, undecided messages stay held.
    pub async fn admit(&self, host: &dyn Host, sender: Sender) -> Result<(), Stop> {
        let peer = format!("{:x}", sender.id);
        // The transport drops a removed member's messages, but these arrived before the removal was applied.
        // That happens after `--force-new-cluster`. Raft would see a sole voter being addressed by an
        // unlisted leader, conclude that this member has lost its disk, and halt.
        if host.is_removed(sender.id) {
            tracing::info!(peer, "dropped the messages of a removed member");
            self.held.lock().decide(sender.id, Admission::Rejected, host.now(), &self.deliver);
            return Ok(());
        }
        let admission = self.admission(host, sender).await?;
        debug_assert!(
            admission != Admission::WithoutSnapshots || sender.role != Role::Voter,
            "only a leader is admitted with damaged records"
        );
        if admission == Admission::Rejected {
            tracing::warn!(peer, "ignoring a peer that has other data");
        }
        self.held.lock().decide(sender.id, admission, host.now(), &self.deliver);
        if admission == Admission::WithoutSnapshots {
            tracing::error!(peer, "the leader's data differ from the majority's");
            report_damaged_leader(host, sender.id).await;
        }
        if self.must_compare_again.swap(false, Ordering::Relaxed) {
            self.check_until_confirmed(self.background_comparison(host)).await?;
        }
        Ok(())
    }

    /// Chooses the admission of `sender`, which this member has not removed.
    async fn admission(&self, host: &dyn Host, sender: Sender) -> Result<Admission, Stop> {
        if !self.settings.is_enabled {
            return Ok(Admission::Full);
        }
        // If the applied position cannot be read, the data count as not fresh, so that they stay protected.
        let is_fresh = host.applied().is_some_and(|applied| boot::is_fresh(applied.term));
        let members = host.members();
        let (other_voters, _) = host.other_voters();
        match members.iter().find(|member| member.id == sender.id) {
            // Fresh data hold no write that a client has made since the bootstrap or the restore, so they are
            // not protected. A member that was restored beside its old cluster exits before raft runs, if a
            // peer answers then and lists it as having served. If no peer answers, the old members are
            // admitted here, and can undo the restore. It must then be repeated from the backup.
            Some(_) if is_fresh => Ok(Admission::Full),
            Some(peer) => self.admission_of_member(host, peer, sender).await,
            // Fresh data have no write to lose, and raft itself guards a sole voter against unlisted peers.
            // This member will not stay fresh or alone, so the admission is for the held messages only. A
            // lasting one would let the peer in unchecked once the cluster has grown. A leader does stay in
            // for its current term, because its messages keep this member in contact with it.
            None if is_fresh || other_voters.is_empty() => Ok(Admission::Once),
            None => self.admission_of_unlisted(host, sender, &members).await,
        }
    }

    /// Chooses the admission of a sender that is listed as `peer`.
    async fn admission_of_member(
        &self,
        host: &dyn Host,
        peer: &Peer,
        sender: Sender,
    ) -> Result<Admission, Stop> {
        // `Role::Voter` covers every sender that does not lead, learners included. A `NewLeader` differs from
        // a `Leader` only in that this member has admitted it in a lesser role before.
        let leads = sender.role != Role::Voter;
        // A learner or a newcomer overwrites nothing while it only follows, and it is expected to lack data.
        // A newcomer that campaigns is compared: a restore lists all members as newcomers, so it may be an
        // old member that was never restored.
        if !leads && !sender.is_campaigning && (peer.is_learner || !peer.has_served) {
            return Ok(Admission::UntilItCampaigns);
        }
        let was_damaged = self.held.lock().is_damaged(peer.id);
        // An official leader is spared its scan if possible, with two exceptions. A leader that was damaged
        // must show that it was repaired. And a leader that is listed as a newcomer may be from before a
        // restore; the restored members would confirm each other, which says nothing about that leader.
        if leads && !was_damaged && peer.has_served && self.can_skip_official_leader(host, peer).await {
            return Ok(Admission::Full);
        }
        let outcome = self.compare_with_sender(host, peer, sender.role).await;
        if !outcome.differs() {
            // An inconclusive comparison does not clear known damage, since the leader may only have
            // compacted the evidence. Clearing it takes the same hash as this member's or as a majority's.
            // Until then, `HeldMessages` drops that peer's snapshots under any admission, even `Full`.
            if was_damaged && (outcome == Outcome::SameHash || (leads && self.is_repaired(host, peer).await))
            {
                self.held.lock().clear_damage(peer.id);
            }
            return Ok(admission_without_difference(outcome, sender.role));
        }
        // One of the two is wrong. If the voters decide against this member, the error ends it here.
        let round = self.ask_voters(self.comparison(host, Stage::Admitting)).await?;
        // If a majority has this member's records, the leader's are damaged. That majority follows the
        // leader's log, so this member may too. But a snapshot would copy the damage, and could give it a
        // majority. The confirmation must not rest on a lagging voter: the damaged record might be this
        // member's, and one that the voter lacks. Any other peer that differs is rejected.
        let is_damaged_leader = leads && outcome == Outcome::OtherData && round.is_fully_confirmed;
        Ok(if is_damaged_leader { Admission::WithoutSnapshots } else { Admission::Rejected })
    }

    /// Chooses the admission of a sender that is not among `members`. Either it was added while this member
    /// was away, and may need its vote. Or it belongs to the cluster from before a restore, and should be
    /// rejected.
    ///
    /// `has_other_members` tells the two apart. A sender that was added later, and lists itself, has applied
    /// the addition of all `members`. So it either lists each of them or knows of its removal. A sender that
    /// has never heard of one of them has another history. If that test proves nothing, the data are
    /// compared. A sender that neither answers nor leads is admitted as a voter, and so may get a vote.
    async fn admission_of_unlisted(
        &self,
        host: &dyn Host,
        sender: Sender,
        members: &[Peer],
    ) -> Result<Admission, Stop> {
        let limit = self.settings.election_timeout * SILENT_TIMEOUTS;
        let peer =
            host.advertised_urls(sender.id).map(|urls| Peer { id: sender.id, urls, ..Peer::default() });
        let outcome = match &peer {
            None => Outcome::NoAnswer,
            Some(peer) if history::has_other_members(host, peer, members, limit).await => {
                Outcome::OtherHistory
            }
            Some(peer) => self.compare_with_sender(host, peer, sender.role).await,
        };
        // An unlisted leader that cannot be asked could overwrite this member unchecked, so the listed voters
        // are asked in its place. If they were wiped or restored, this member finds out from them.
        let is_silent_leader = outcome == Outcome::NoAnswer && sender.role != Role::Voter;
        if !outcome.differs() && !is_silent_leader {
            return Ok(admission_without_difference(outcome, sender.role));
        }
        let verdict = self.check(self.comparison(host, Stage::Admitting)).await?;
        // The verdict is `Confirmed`, `Unconfirmed` or `Tied`, and a tie rejects the sender. `DiffersFromMajority` has
        // ended this member, and `Disputed` has either ended it or turned into `Confirmed`.
        //
        // A silent leader is admitted if the voters do not dispute this member. A leader that differs stays
        // out even then, unlike a listed one: its quorum need not include any of these voters, so their
        // agreement with this member does not show that they follow its log.
        let is_admitted = is_silent_leader && matches!(verdict, Verdict::Confirmed | Verdict::Unconfirmed);
        Ok(if is_admitted { Admission::Full } else { Admission::Rejected })
    }

    /// Compares with `peer` alone. That usually settles the admission, so another voter that hangs delays
    /// nothing.
    async fn compare_with_sender(&self, host: &dyn Host, peer: &Peer, role: Role) -> Outcome {
        let mut comparison = self.comparison(host, Stage::Admitting);
        // A peer that seems to lag gets this long for a linearizable read, after which it has applied all
        // that its cluster had committed. If it is still behind this member then, it has another history. A
        // timeout is no evidence, so the peer is then admitted unless a hash differs.
        comparison.timeouts.lagging_read = match role {
            Role::Voter => LAGGING_TIMEOUT,
            // If the new leader's quorum needs this member, it cannot read while its messages are held, and
            // it steps down after an election timeout. So the wait for the read is shorter than that. The
            // other requests keep their limits, and can still outlast the leadership if they are slow.
            Role::NewLeader => self.settings.election_timeout / 2,
            Role::Leader => comparison.timeouts.request,
        };
        // All held messages wait for this comparison, so it has a time limit. An official member gets longer,
        // because it may have to scan its store even to report its revision.
        let is_official = host.rank(peer).await.is_official();
        let limit = comparison.timeouts.request * if is_official { 2 * REVISION_TIMEOUTS } else { 2 };
        within(host, limit, comparison.with_peer(peer)).await.unwrap_or(Outcome::NoAnswer)
    }

    /// Whether the listed `leader` is an official member that can be admitted without being asked, because a
    /// majority without it has this member's data. That majority overlaps the leader's quorum.
    ///
    /// The leader's scan would stall all writes. The price of skipping it is that damage in its records goes
    /// unnoticed, and that its snapshot can copy the damage to this member. With a large store the majority
    /// confirms only the revision and the history, because an admission then compares no hashes.
    async fn can_skip_official_leader(&self, host: &dyn Host, leader: &Peer) -> bool {
        if !host.rank(leader).await.is_official() {
            return false;
        }
        let comparison = self.comparison(host, Stage::Admitting);
        let limit = comparison.timeouts.request * 2 * REVISION_TIMEOUTS;
        let round = within(host, limit, comparison.round(Rank::OfficialFollower)).await;
        round.is_some_and(|round| round.is_fully_confirmed)
    }

    /// Whether a `leader` that was shown to be damaged now has the hash of a majority.
    async fn is_repaired(&self, host: &dyn Host, leader: &Peer) -> bool {
        let comparison = self.comparison(host, Stage::Admitting);
        within(host, comparison.timeouts.request * 2, comparison.majority_agrees_with(leader)).await
            == Some(true)
    }

    /// The default settings of a comparison at `stage`.
    ///
    /// The startup check departs from them for a large store, unless `Settings::is_requested` is set. It
    /// skips `Starting`, compares only revisions before the member serves, and compares hashes afterwards.
    /// Such a member can serve damaged records until then.
    pub(crate) fn comparison<'a>(&self, host: &'a dyn Host, stage: Stage) -> Comparison<'a> {
        let limit = self.settings.election_timeout * SILENT_TIMEOUTS;
        let (compares_hashes, wait) = match stage {
            Stage::Starting | Stage::Joined => (true, Wait::AtMost(self.settings.request_timeout)),
            // Raft waits for an admission, so there is no time to hash a large store.
            Stage::Admitting => (host.has_small_store(), Wait::Urgent(limit)),
            // Only a hash lifts a refusal, however long the scan takes.
            Stage::Refused(_) => (true, Wait::WhileAlive),
        };
        Comparison {
            host,
            stage,
            compares_hashes,
            wait,
            timeouts: Timeouts { lagging_read: limit, request: limit },
        }
    }

    /// Asks the voters and acts on their verdict, as [`Gate::ask_voters`] does. Returns the final verdict.
    pub(crate) async fn check(&self, comparison: Comparison<'_>) -> Result<Verdict, Stop> {
        Ok(self.ask_voters(comparison).await?.verdict)
    }

    /// Compares with the voters in rounds, and carries out the [`action`] for each round's verdict. Returns
    /// the last round once the member may go on, and an error if it must exit.
    ///
    /// The action depends on the stage. `Starting` is before the member has joined its cluster, and `Joined`
    /// is afterwards. `Admitting` is while a sender's messages are held, and `Refused` while the gate is
    /// closed.
    ///
    /// | Verdict | `Starting` | `Joined` | `Admitting` | `Refused` |
    /// |---|---|---|---|---|
    /// | `Confirmed` | go on | go on | go on | lift the refusal |
    /// | `Unconfirmed` | go on | go on | go on | wait or exit |
    /// | `Disputed` | retry, then store and exit | retry, then alarm | store and ask again | wait or exit |
    /// | `Tied` | exit | alarm | go on | exit |
    /// | `DiffersFromMajority` | store and exit | store and exit | store and exit | exit |
    ///
    /// * A dispute is stored as a refusal because the other voters may have a quorum, and may compact the
    ///   evidence away. A tie is not stored, because neither half of the voters has a quorum.
    /// * A refused member waits only while some voter gives no answer. A sole voter cannot confirm itself.
    /// * When a majority differs and any voter has other data, the refusal is `DiffersFromMajority`. This member may
    ///   then be damaged, so `--force-new-cluster` is refused. If the majority only has another history, the
    ///   refusal is `OtherHistory`, and an operator may recover the cluster from this member. Either refusal
    ///   is also stored for a member that so far has only `Disputed`.
    async fn ask_voters(&self, mut comparison: Comparison<'_>) -> Result<Round, Stop> {
        let host = comparison.host;
        let is_admitting = comparison.stage == Stage::Admitting;
        let deadline = host.now() + DISPUTE_TIMEOUT;
        let mut pause = Round::PAUSE;
        // Startup waits for its comparison (`Wait::AtMost`), so the first round skips the peers that do not
        // answer a probe. They are asked only if there is a dispute to settle.
        let mut last_rank =
            if matches!(comparison.wait, Wait::AtMost(_)) { Rank::OfficialLeader } else { Rank::Silent };
        loop {
            if let Stage::Refused(refusal) = comparison.stage {
                host.report_waiting(refusal);
            }
            let round = comparison.round(last_rank).await;
            // A dispute is not given up before a round has included the silent peers.
            let is_overdue = last_rank == Rank::Silent && host.now() >= deadline;
            match action(comparison.stage, round.verdict, &round.outcomes, is_overdue) {
                Action::Proceed => {}
                // `Alarm` means that this member has joined, that a voter differs, and that neither side has
                // a majority. Nobody knows which side is damaged, so the alarm is for the whole cluster. But
                // a learner's data must not stop the writes of voters that can check each other. The learner
                // asks again later, and the leader's own checks find any difference among the voters.
                Action::Alarm if is_learner_of_several_voters(host) => {}
                // The proposal may be lost. `check_until_confirmed` then makes it again in its next round.
                Action::Alarm => host.raise_alarm(None),
                // The gate opens only after the stored refusal is deleted, so that memory and disk agree.
                Action::Lift if host.lift() => {
                    debug_assert!(
                        !round.outcomes.contains(&Outcome::SameRevision),
                        "only hashes lift a refusal"
                    );
                    *self.refusal.lock() = None;
                    // For a refusal from before startup, `Gate::check_start` arranges the second comparison.
                    // `must_compare_again` is not stored. After a restart, the ordinary startup check takes
                    // its place.
                    if is_admitting && !round.is_fully_confirmed {
                        self.must_compare_again.store(true, Ordering::Relaxed);
                    }
                    tracing::info!("a majority has confirmed this member's data");
                }
                Action::Repeat => {
                    host.sleep(round.pause(pause)).await;
                    if matches!(comparison.stage, Stage::Refused(_)) {
                        pause = MAX_PAUSE.min(pause * 2);
                    }
                    last_rank = Rank::Silent;
                    continue;
                }
                // The gate closes, and from the next round on this member has to prove that it is right. The
                // sender that is being admitted stays undecided meanwhile, so no held message of any peer is
                // delivered.
                Action::Withdraw => {
                    self.refuse(host, Refusal::Disputed);
                    comparison = self.comparison(host, Stage::Refused(Refusal::Disputed));
                    continue;
                }
                // `Lift` gets here only if the stored refusal could not be deleted.
                Action::Lift | Action::Stop(None) => return Err(self.stop(comparison.stage)),
                Action::Stop(Some(refusal)) => {
                    self.refuse(host, refusal);
                    return Err(self.stop(comparison.stage));
                }
            }
            debug_assert!(
                round.verdict != Verdict::DiffersFromMajority,
                "a member that differs from the majority does not go on"
            );
            debug_assert!(
                round.verdict == Verdict::Confirmed || !matches!(comparison.stage, Stage::Refused(_)),
                "a refused member goes on only if a majority confirms it"
            );
            return Ok(round);
        }
    }

    /// Closes the gate and stores `refusal`. A stronger refusal that is already in force stays, on disk too,
    /// because the host stores each kind of refusal separately.
    ///
    /// Messages that are already held are not dropped. If the refusal arises outside an admission, a
    /// concurrent admission can still deliver them before the member exits.
    ///
    /// The host only logs a failure to store the refusal. The gate is closed all the same, but a restart
    /// would not know of the refusal.
    fn refuse(&self, host: &dyn Host, refusal: Refusal) {
        assert!(Refusal::OF_DATA.contains(&refusal), "a comparison stores only what a majority can lift");
        {
            let mut current = self.refusal.lock();
            *current = (*current).max(Some(refusal));
        }
        host.store(refusal);
    }

    /// The reason to report for an exit at `stage`. A dispute that has just arisen at startup is reported as
    /// the missing majority, and not as a refusal from an earlier run.
    fn stop(&self, stage: Stage) -> Stop {
        match (stage, self.refusal()) {
            (_, None) | (Stage::Starting, Some(Refusal::Disputed)) => Stop::NoMajority,
            (_, Some(refusal)) => Stop::Refused(refusal),
        }
    }
}

/// Whether this member is a learner in a cluster with more than one voter. `other_voters` returns the other
/// voters, and then the number of all voters.
fn is_learner_of_several_voters(host: &dyn Host) -> bool {
    let (_, voters) = host.other_voters();
    host.is_learner() && voters > 1
}

/// Raises the CORRUPT alarm for a damaged `leader`. The next periodic check may be hours away, and this
/// member cannot catch up meanwhile if it needs a snapshot.
async fn report_damaged_leader(host: &dyn Host, leader: u64) {
    // Raft drops a proposal until it has seen the leader's messages, and a forwarded one can be lost.
    for attempt in 0..ALARM_ATTEMPTS {
        host.sleep(Round::PAUSE * 2_u32.pow(attempt)).await;
        host.raise_alarm(Some(leader));
        if host.has_alarm(leader) {
            return;
        }
    }
}

/// The admission of a peer that was not shown to differ. A peer that agrees needs no further comparison, and
/// a leader has just had the strictest one. Any other peer is compared again if it comes to lead.
fn admission_without_difference(outcome: Outcome, role: Role) -> Admission {
    if outcome.agrees() || role != Role::Voter { Admission::Full } else { Admission::UntilItLeads }
}
