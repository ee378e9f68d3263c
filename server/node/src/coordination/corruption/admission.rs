//! Decides whose raft messages pass the [`PeerGate`], to keep a majority with another history from overwriting this member's data.
//!
//! The burden of proof depends on the past. An ordinary member admits a peer unless they are shown to differ: after a compaction
//! nothing can be compared, and it must still catch up. A member that was refused before admits nobody until a majority is shown
//! to have the same data.

use super::{
    comparison::{Comparison, Outcome, PAUSE},
    history::Patience,
    order::{Rank, rank},
    peers::{REVISION_TIMEOUTS, Wait},
    verdict::AtStart,
};
use crate::{Divergence, FatalError, log::raft::PeerGate, protocol::quarantine::Sender, shared::Shared};
use futures::{StreamExt, stream};
use oxetcd_config::Config;
use oxetcd_datadir::Marker;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{sleep, timeout},
};

/// How long a lagging candidate or voter has to show that it has a leader after all. It delays the election.
const LAGGING_TIMEOUT: Duration = Duration::from_millis(300);
/// The longest pause between the rounds of a member that was refused, unless its scans are long. Its cluster may be waiting for its vote.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// See the module's header.
pub(crate) struct PeerAdmission {
    member: Arc<Shared>,
    gate: Arc<PeerGate>,
    /// `InitialCorruptCheck`. A stored refusal holds without it.
    is_enabled: bool,
    /// The limit of each request to a peer.
    limit: Duration,
}

impl PeerAdmission {
    /// The time without a leader after which a member compares again. An ordinary election ends sooner.
    pub(crate) fn silence(config: &Config) -> Duration {
        config.raft.election_timeout() * 3
    }

    pub(crate) fn new(config: &Config, member: Arc<Shared>, gate: Arc<PeerGate>) -> Self {
        let is_enabled = config.features.enabled("InitialCorruptCheck");
        PeerAdmission { member, gate, is_enabled, limit: Self::silence(config) }
    }

    /// Decides on each of `senders` until the member stops. Its own log is `committed` up to that index.
    pub(crate) fn spawn(self, committed: u64, senders: UnboundedReceiver<Sender>) {
        self.member.tasks.clone().essential("peer-admission", self.run(committed, senders));
    }

    async fn run(self, committed: u64, mut senders: UnboundedReceiver<Sender>) {
        // After a crash, the last writes are only in the log.
        self.member.when_applied(committed).await;
        if let Some(evidence) = self.member.stored_divergence()
            && let Err(refusal) = self.wait_for_majority(evidence).await
        {
            return self.member.shutdown.fail(refusal);
        }
        self.gate.set_closed(false);
        let senders = stream::poll_fn(|context| senders.poll_recv(context));
        senders.for_each_concurrent(None, |sender| self.decide(sender)).await;
    }

    async fn decide(&self, sender: Sender) {
        match self.admits(sender).await {
            Ok(is_admitted) => self.gate.decide(sender.id, is_admitted),
            // Without a decision the gate holds all messages until the member has stopped.
            Err(refusal) => self.member.shutdown.fail(refusal),
        }
    }

    async fn admits(&self, sender: Sender) -> Result<bool, FatalError> {
        let member = &self.member;
        // New and restored data are in term 1, and hold no write of their own.
        if !self.is_enabled || member.machine().applied().is_ok_and(|applied| applied.term <= 1) {
            return Ok(true);
        }
        if !self.is_suspect(sender).await {
            return Ok(true);
        }
        let all = self.comparison(member.has_small_store(), Wait::Urgent(self.limit), self.limit);
        let round = all.round().await;
        let is_admitted = match round.verdict {
            AtStart::Outvoted => return Err(all.store_refusal(&round)),
            // If the leader's records are damaged, its own checks will find that. The majority follows its log.
            AtStart::Confirmed => sender.is_leader,
            AtStart::Unconfirmed => member.machine().members().get(sender.id).is_none(),
            // The others have no quorum without this member, so the evidence stays.
            AtStart::Tied => false,
            // They may have one, and compact it away. So the burden of proof shifts now.
            AtStart::Disputed => {
                member.store_marker(Marker::Disputed);
                self.gate.set_closed(true);
                self.wait_for_majority(Divergence::Disputed).await?;
                self.gate.set_closed(false);
                sender.is_leader
            }
        };
        if !is_admitted {
            tracing::warn!(peer = format!("{:x}", sender.id), "ignoring a peer that has other data");
        }
        Ok(is_admitted)
    }

    /// Whether all voters must be asked about `sender`. Mostly its own answer settles it, so a voter that hangs delays nothing.
    async fn is_suspect(&self, sender: Sender) -> bool {
        // A peer that was added during the silence has no known URL.
        let Some(peer) = self.member.machine().members().get(sender.id) else { return sender.is_leader };
        // A learner or a newcomer overwrites nothing.
        if !sender.is_leader && (peer.is_learner || peer.client_urls.is_empty()) {
            return false;
        }
        let lagging = if sender.is_leader { self.limit } else { LAGGING_TIMEOUT };
        let comparison = self.comparison(self.member.has_small_store(), Wait::Urgent(self.limit), lagging);
        let rank = rank(&self.member.peer_client, &peer).await;
        let is_official = matches!(rank, Rank::OfficialFollower | Rank::OfficialLeader);
        let limit = self.limit * if is_official { 2 * REVISION_TIMEOUTS } else { 2 };
        // A leader is admitted whatever it holds if a majority has this member's data. Its scan would stall the whole cluster.
        if sender.is_leader
            && is_official
            && timeout(limit, comparison.round_up_to(Rank::OfficialFollower))
                .await
                .is_ok_and(|round| round.verdict == AtStart::Confirmed)
        {
            return false;
        }
        timeout(limit, comparison.with(&peer)).await.is_ok_and(Outcome::differs)
    }

    /// Returns once a majority has confirmed the data that were refused with `evidence`. Waits only for voters that do not answer.
    async fn wait_for_majority(&self, evidence: Divergence) -> Result<(), FatalError> {
        let is_dispute = evidence == Divergence::Disputed;
        let comparison =
            Comparison { accepts_prefix: is_dispute, ..self.comparison(true, Wait::WhileAlive, self.limit) };
        let mut pause = PAUSE;
        loop {
            let refusal = comparison.refusal(evidence);
            tracing::warn!(finding = %refusal, "waiting for a majority to confirm this member's data");
            let round = comparison.round().await;
            // A sole voter cannot overturn a finding against itself.
            if round.verdict == AtStart::Confirmed && !round.outcomes.is_empty() {
                break;
            }
            if round.verdict == AtStart::Outvoted && is_dispute {
                return Err(comparison.store_refusal(&round));
            }
            if round.verdict == AtStart::Outvoted || !round.outcomes.contains(&Outcome::NoAnswer) {
                return Err(refusal);
            }
            sleep(round.pause(pause)).await;
            pause = MAX_PAUSE.min(pause * 2);
        }
        self.member.clear_divergence()?;
        tracing::info!("a majority has confirmed this member's data");
        Ok(())
    }

    fn comparison(&self, compares_hashes: bool, wait: Wait, lagging: Duration) -> Comparison {
        let patience = Some(Patience { lagging, limit: self.limit });
        Comparison { patience, ..Comparison::new(&self.member, compares_hashes, wait) }
    }
}
