//! The gate between the transport and the replica, and the one check by which it asks the voters.

use crate::{
    Admission, HeldMessages, Host, Peer, REVISION_TIMEOUTS, Rank, Refusal, Role, Sender, Stop, Verdict, Wait,
    boot,
    comparison::{Comparison, Round},
    history::{self, Patience},
    host::within,
    verdict::{Action, Outcome, Stage, action},
};
use oxetcd_consensus::raftpb::Message;
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// After this many election timeouts without a leader, a member compares again. An ordinary election ends sooner.
const SILENT_TIMEOUTS: u32 = 3;
/// How long a lagging voter has to show that it has a leader after all. It delays the election.
const LAGGING_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a starting member waits for the voters that would settle a dispute: they may be starting too.
const DISPUTE_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest pause between the rounds of a member that was refused, unless its scans are long. Its cluster may be waiting for its vote.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// How often the alarm for a damaged leader is proposed. A member that waits for a snapshot never sees the
/// alarm applied, so the attempts must end. They take three seconds: a later one could raise the alarm again
/// after an operator has repaired the leader and disarmed it.
const ALARM_ATTEMPTS: u32 = 4;

/// The member's settings.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// `InitialCorruptCheck`. A stored refusal holds without it.
    pub is_enabled: bool,
    /// Whether that was set by name, so that a store of any size is hashed before it serves.
    pub is_requested: bool,
    /// Raft's election timeout.
    pub election_timeout: Duration,
    /// The timeout of a client's request.
    pub request_timeout: Duration,
}

/// See the module's header.
pub struct Gate {
    pub(crate) settings: Settings,
    refusal: Mutex<Option<Refusal>>,
    held: Mutex<HeldMessages>,
    /// Whether a lagging voter has ended a dispute that arose while this member was running.
    must_compare_again: AtomicBool,
    deliver: Box<dyn Fn(Message) + Send + Sync>,
}

impl Gate {
    /// A gate that passes messages to `deliver`. With a stored `refusal` [of the data](Refusal::OF_DATA), it is closed.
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

    /// Why the gate is closed. The member then neither receives nor sends a raft message, so it cannot vote or lead.
    pub fn refusal(&self) -> Option<Refusal> {
        *self.refusal.lock()
    }

    /// Whether the member tells its hash: to a peer's gate if `is_for_gate`, and otherwise to a leader that would raise an alarm.
    ///
    /// An outvoted hash must neither dispute a healthy member nor confirm a damaged one. Any other refused one must not stop the writes
    /// of a cluster that it is no part of, but two survivors must be able to confirm each other.
    pub fn tells_hash(&self, is_for_gate: bool) -> bool {
        self.refusal().is_none_or(|refusal| is_for_gate && refusal != Refusal::Outvoted)
    }

    /// Delivers, holds or drops `message`. Returns its sender if the host must run [`Gate::admit`], beside any other calls of it.
    /// `is_listed` says whether the applied member list has an id.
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

    /// Opens a closed gate once a majority has confirmed the data. Call it at the start, when the committed entries are applied.
    ///
    /// # Errors
    /// When all voters answer, and no majority has these data.
    pub async fn open(&self, host: &dyn Host) -> Result<(), Stop> {
        let Some(refusal) = self.refusal() else { return Ok(()) };
        self.check(self.comparison(host, Stage::Refused(refusal))).await.map(drop)
    }

    /// Decides on the messages of `sender`. If a lagging voter had to settle a dispute for that, this then
    /// repeats the comparison until a majority has confirmed all data.
    ///
    /// # Errors
    /// When a majority has other data. Messages that were not yet decided on then stay held.
    pub async fn admit(&self, host: &dyn Host, sender: Sender) -> Result<(), Stop> {
        let peer = format!("{:x}", sender.id);
        // The transport drops a removed member's messages, but these arrived before the removal was applied.
        // After a forced start, raft would take them for proof of a forgotten cluster, and halt.
        if host.is_removed(sender.id) {
            tracing::info!(peer, "dropped the messages of a removed member");
            self.held.lock().decide(sender.id, Admission::Rejected, host.now(), &self.deliver);
            return Ok(());
        }
        let admission = self.admission(host, sender).await?;
        if admission == Admission::Rejected {
            tracing::warn!(peer, "ignoring a peer that has other data");
        }
        self.held.lock().decide(sender.id, admission, host.now(), &self.deliver);
        if admission == Admission::WithoutSnapshots {
            tracing::error!(peer, "the leader's data differ from the majority's");
            report_damaged_leader(host, sender.id).await;
        }
        if self.must_compare_again.swap(false, Ordering::Relaxed) {
            self.check_until_confirmed(host, true).await?;
        }
        Ok(())
    }

    async fn admission(&self, host: &dyn Host, sender: Sender) -> Result<Admission, Stop> {
        if !self.settings.is_enabled {
            return Ok(Admission::AsLeader);
        }
        // Data whose position cannot be read must not pass for new ones.
        let is_fresh = host.applied().is_some_and(|applied| boot::is_fresh(applied.term));
        let members = host.members();
        match members.iter().find(|member| member.id == sender.id) {
            Some(_) if is_fresh => Ok(Admission::AsLeader),
            Some(peer) => self.admission_of_member(host, peer, sender).await,
            // Fresh data have nothing to lose, and raft itself guards a sole voter against unlisted peers.
            // This member will not stay fresh or alone, so the admission is for one message only. A lasting one
            // would let the peer in unchecked once the cluster has grown.
            None if is_fresh || host.other_voters().0.is_empty() => Ok(Admission::Once),
            None => self.admission_of_unlisted(host, sender, &members).await,
        }
    }

    async fn admission_of_member(
        &self,
        host: &dyn Host,
        peer: &Peer,
        sender: Sender,
    ) -> Result<Admission, Stop> {
        let leads = sender.role != Role::Voter;
        // A learner or a newcomer overwrites nothing while it only follows. One that campaigns is compared,
        // because a restored member list also shows a member that was never restored as a newcomer.
        if !leads && !sender.is_campaigning && (peer.is_learner || !peer.has_served) {
            return Ok(Admission::AsFollower);
        }
        let was_damaged = self.held.lock().is_damaged(peer.id);
        // A leader that is listed as a newcomer may be from before a restore, and the restored members would
        // confirm each other. So it is asked even if it runs etcd.
        if leads && !was_damaged && peer.has_served && self.spares_official_leader(host, peer).await {
            return Ok(Admission::AsLeader);
        }
        let outcome = self.screen(host, peer, sender.role).await;
        if !outcome.differs() {
            if was_damaged && (outcome == Outcome::SameHash || (leads && self.is_repaired(host, peer).await))
            {
                self.held.lock().clear_damage(peer.id);
            }
            return Ok(unopposed(outcome, sender.role));
        }
        let round = self.deciding_round(self.comparison(host, Stage::Admitting)).await?;
        // The majority follows the log of a leader with damaged records, so this member may too. The leader's
        // snapshot would copy the damage, and could give it a majority. A voter that lags proves nothing about
        // the leader, because the damaged record may be this member's, and one that the voter lacks.
        let is_damaged_leader = leads && outcome == Outcome::OtherData && round.is_fully_confirmed;
        Ok(if is_damaged_leader { Admission::WithoutSnapshots } else { Admission::Rejected })
    }

    /// Decides on a sender that is not among `members`. Either it was added while this member was away, and
    /// may need its vote. Or it belongs to the cluster from before a restore, and must get nothing.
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
            Some(peer) => self.screen(host, peer, sender.role).await,
        };
        let is_silent_leader = outcome == Outcome::NoAnswer && sender.role != Role::Voter;
        if !outcome.differs() && !is_silent_leader {
            return Ok(unopposed(outcome, sender.role));
        }
        let verdict = self.check(self.comparison(host, Stage::Admitting)).await?;
        // An unlisted leader's quorum need not include any of these voters. So their agreement with this
        // member does not show that they follow its log, and a leader that differs stays out.
        let is_admitted = is_silent_leader && matches!(verdict, Verdict::Confirmed | Verdict::Unconfirmed);
        Ok(if is_admitted { Admission::AsLeader } else { Admission::Rejected })
    }

    /// Compares with `peer` alone. Mostly that settles it, so a voter that hangs delays nothing.
    async fn screen(&self, host: &dyn Host, peer: &Peer, role: Role) -> Outcome {
        let mut comparison = self.comparison(host, Stage::Admitting);
        comparison.patience.lagging = match role {
            Role::Voter => LAGGING_TIMEOUT,
            // If its quorum needs this member, it cannot read meanwhile, and steps down after an election timeout.
            Role::NewLeader => self.settings.election_timeout / 2,
            Role::Leader => comparison.patience.limit,
        };
        let is_official = host.rank(peer).await.is_official();
        let limit = comparison.patience.limit * if is_official { 2 * REVISION_TIMEOUTS } else { 2 };
        within(host, limit, comparison.with(peer)).await.unwrap_or(Outcome::NoAnswer)
    }

    /// Whether the listed `leader` runs etcd, and is admitted unasked because a majority has this member's data.
    ///
    /// Its scan would stall the whole cluster. The price is that damage in its records goes unnoticed, and
    /// that its snapshot can copy the damage to this member.
    async fn spares_official_leader(&self, host: &dyn Host, leader: &Peer) -> bool {
        if !host.rank(leader).await.is_official() {
            return false;
        }
        let comparison = self.comparison(host, Stage::Admitting);
        let limit = comparison.patience.limit * 2 * REVISION_TIMEOUTS;
        let round = within(host, limit, comparison.round(Rank::OfficialFollower)).await;
        round.is_some_and(|round| round.is_fully_confirmed)
    }

    /// Whether a `leader` that was shown to be damaged now has the hash of a majority.
    async fn is_repaired(&self, host: &dyn Host, leader: &Peer) -> bool {
        let comparison = self.comparison(host, Stage::Admitting);
        within(host, comparison.patience.limit * 2, comparison.majority_agrees_with(leader)).await
            == Some(true)
    }

    /// The usual way to compare at `stage`.
    pub(crate) fn comparison<'a>(&self, host: &'a dyn Host, stage: Stage) -> Comparison<'a> {
        let limit = self.settings.election_timeout * SILENT_TIMEOUTS;
        let (compares_hashes, wait) = match stage {
            Stage::Starting | Stage::Joined => (true, Wait::AtMost(self.settings.request_timeout)),
            Stage::Admitting => (host.has_small_store(), Wait::Urgent(limit)),
            Stage::Refused(_) => (true, Wait::WhileAlive),
        };
        Comparison { host, stage, compares_hashes, wait, patience: Patience { lagging: limit, limit } }
    }

    /// Asks the voters, and acts on their verdict until the member goes on or must exit.
    pub(crate) async fn check(&self, comparison: Comparison<'_>) -> Result<Verdict, Stop> {
        Ok(self.deciding_round(comparison).await?.verdict)
    }

    /// As [`Gate::check`], but returns the whole last round.
    async fn deciding_round(&self, mut comparison: Comparison<'_>) -> Result<Round, Stop> {
        let host = comparison.host;
        let is_admitting = comparison.stage == Stage::Admitting;
        let (deadline, mut pause) = (host.now() + DISPUTE_TIMEOUT, Round::PAUSE);
        // A start waits for a peer that hangs only if there is a dispute to settle.
        let mut last =
            if matches!(comparison.wait, Wait::AtMost(_)) { Rank::OfficialLeader } else { Rank::Silent };
        loop {
            if let Stage::Refused(refusal) = comparison.stage {
                host.report_waiting(refusal);
            }
            let round = comparison.round(last).await;
            let is_overdue = last == Rank::Silent && host.now() >= deadline;
            match action(comparison.stage, round.verdict, &round.outcomes, is_overdue) {
                Action::Proceed => {}
                // A learner's data must not stop the writes of voters that can check each other. It asks again
                // later, and the leader's checks find a difference among the voters.
                Action::Alarm if host.is_learner() && host.other_voters().1 > 1 => {}
                Action::Alarm => host.raise_alarm(None),
                Action::Lift if host.lift() => {
                    *self.refusal.lock() = None;
                    // After a start, `Gate::check_start` arranges the second comparison.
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
                    last = Rank::Silent;
                    continue;
                }
                Action::Withdraw => {
                    self.refuse(host, Refusal::Disputed);
                    comparison = self.comparison(host, Stage::Refused(Refusal::Disputed));
                    continue;
                }
                Action::Lift | Action::Stop(None) => return Err(self.stop(comparison.stage)),
                Action::Stop(Some(refusal)) => {
                    self.refuse(host, refusal);
                    return Err(self.stop(comparison.stage));
                }
            }
            return Ok(round);
        }
    }

    fn refuse(&self, host: &dyn Host, refusal: Refusal) {
        {
            let mut standing = self.refusal.lock();
            *standing = (*standing).max(Some(refusal));
        }
        host.store(refusal);
    }

    fn stop(&self, stage: Stage) -> Stop {
        match (stage, self.refusal()) {
            (_, None) | (Stage::Starting, Some(Refusal::Disputed)) => Stop::NoMajority,
            (_, Some(refusal)) => Stop::Refused(refusal),
        }
    }
}

/// Raises the alarm for `leader`, whose next full check may be hours away while this member needs a snapshot.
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

/// The admission of a peer that was not shown to differ.
fn unopposed(outcome: Outcome, role: Role) -> Admission {
    if outcome.agrees() || role != Role::Voter { Admission::AsLeader } else { Admission::AsVoter }
}
