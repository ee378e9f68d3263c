//! Compares a starting member's data with the voters', so that it does not serve damaged or foreign data.
//!
//! The check has three steps, and a [`StartCheck`] carries its progress from one to the next:
//!
//! 1. [`Gate::check_start`] compares hashes before the member joins. It needs no leader, but may find nobody
//!    to compare with: peers can be down, lag, or have compacted at another revision.
//! 2. [`Gate::check_joined`] runs after the member has joined and before it serves. Both sides now complete a
//!    linearizable read first, so a peer's lower revision is no longer lag but proof of different data.
//! 3. [`Gate::finish_check`] repeats step 2 while the member serves, until a majority has confirmed the data.
//!
//! A missing confirmation never keeps a member from serving, and neither does a differing voter if a majority
//! has this member's data. A large store would take minutes to hash. So unless the operator has enabled
//! `InitialCorruptCheck` explicitly, its member compares only revisions before it serves, and hashes in
//! step 3.
//!
//! A member may start with a stored [`Refusal`] from an earlier comparison. [`Gate::open`] then runs beside
//! these steps, and keeps the member from joining until a majority agrees with it.
//!
//! A member *joins* by publishing its client URLs through the log, which a closed gate prevents. Raft already
//! runs during step 1. These steps keep wrong data from clients; `Gate::admit` keeps them from raft.

use crate::{
    Gate, Host, Peer, Rank, Refusal, Stop, Verdict, Wait,
    comparison::{Comparison, Round},
    verdict::Stage,
};
use futures::FutureExt;
use std::time::Duration;

/// The limit up to which the pause between background rounds doubles. Each round may read the whole store.
const MAX_PAUSE: Duration = Duration::from_secs(600);

/// What the startup check has established so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartCheck {
    /// No majority has confirmed the hash.
    Unconfirmed,
    /// The store is large, so its hash is compared only once the member serves.
    Deferred,
    /// A majority has the same hash, so only revisions are left to compare.
    Hashed,
    /// Nothing is left to do.
    Finished,
}

impl Gate {
    /// Runs step 1. Call it after the log's committed entries are applied, so that the store holds all its
    /// writes.
    ///
    /// # Errors
    /// When a voter has other data and no majority has this member's.
    pub async fn check_start(&self, host: &dyn Host) -> Result<StartCheck, Stop> {
        // `Gate::open` is comparing already. It lets a lagging voter end a dispute, although that voter may
        // lack the disputed records. `Unconfirmed` makes step 2 compare hashes again once the voter has
        // caught up. If `open` has lifted the refusal before this call, only the ordinary check below
        // compares again.
        if self.refusal() == Some(Refusal::Disputed) {
            return Ok(StartCheck::Unconfirmed);
        }
        // A store at revision 1 has no records to compare, and skips all three steps. They therefore miss a
        // store that has lost every record but kept its applied index. If the whole database is lost, startup
        // has already rebuilt it from the log, or has failed.
        //
        // With any other refusal, the member cannot join until `Gate::open` has had all its data confirmed,
        // so a second check would add nothing.
        if !self.settings.is_enabled || host.revision() <= 1 || self.refusal().is_some() {
            return Ok(StartCheck::Finished);
        }
        let me = format!("{:x}", host.id());
        let timeout = self.settings.request_timeout;
        tracing::info!("local-member-id" = me, ?timeout, "starting initial corruption check");
        if !self.settings.is_requested && !host.has_small_store() {
            tracing::info!("the store is large, so its hash will be compared while it serves");
            return Ok(StartCheck::Deferred);
        }
        let verdict = self.check(self.comparison(host, Stage::Starting)).await?;
        tracing::info!("local-member-id" = me, "initial corruption checking passed; no corruption");
        Ok(if verdict == Verdict::Confirmed { StartCheck::Hashed } else { StartCheck::Unconfirmed })
    }

    /// Runs step 2. Unless the result is `Finished`, the host must pass it to [`Gate::finish_check`].
    ///
    /// If a voter differs and neither side has a majority, the member goes on, but raises the CORRUPT alarm,
    /// which stops the cluster's writes. So does step 3. A learner of several voters raises no alarm.
    ///
    /// # Errors
    /// When a majority has other data.
    pub async fn check_joined(&self, host: &dyn Host, check: StartCheck) -> Result<StartCheck, Stop> {
        if check == StartCheck::Finished {
            return Ok(check);
        }
        // The hash is already confirmed if the check is `Hashed`, and would take too long if it is
        // `Deferred`.
        let compares_hashes = check == StartCheck::Unconfirmed;
        let verdict =
            self.check(Comparison { compares_hashes, ..self.comparison(host, Stage::Joined) }).await?;
        if verdict != Verdict::Confirmed {
            tracing::warn!(
                "no majority could be compared with; the initial corruption check will be repeated"
            );
        }
        // For a deferred check, the majority has confirmed only the revision. The hash is still to be
        // compared.
        Ok(if verdict == Verdict::Confirmed && check != StartCheck::Deferred {
            StartCheck::Finished
        } else {
            check
        })
    }

    /// Runs step 3.
    ///
    /// # Errors
    /// When a majority has other data.
    pub async fn finish_check(&self, host: &dyn Host, check: StartCheck) -> Result<(), Stop> {
        let compares_hashes = check != StartCheck::Hashed;
        self.check_until_confirmed(Comparison { compares_hashes, ..self.background_comparison(host) }).await
    }

    /// Repeats `comparison` in the background, with growing pauses, until a majority confirms this member's
    /// data.
    pub(crate) async fn check_until_confirmed(&self, comparison: Comparison<'_>) -> Result<(), Stop> {
        let host = comparison.host;
        let mut pause = Round::PAUSE;
        loop {
            host.sleep(pause).await;
            match host.in_background(self.check(comparison).boxed()).await.transpose()? {
                Some(Verdict::Confirmed) => break,
                Some(_) => pause = MAX_PAUSE.min(pause * 2),
                // The host gave up because the scan delayed a compaction for too long. Another attempt would
                // delay the next compaction too, so the periodic corruption checks have to take over. They
                // are on by default; if the operator has disabled them, the data stay unconfirmed.
                None => return Ok(()),
            }
        }
        tracing::info!("finished the repeated initial corruption check");
        Ok(())
    }

    /// Compares a serving member's hash with the voters' once. A learner runs this in place of the leader's
    /// checks, whose alarm would stop the voters' writes.
    ///
    /// # Errors
    /// When a majority has other data.
    pub async fn check_again(&self, host: &dyn Host) -> Result<(), Stop> {
        let check = self.check(self.background_comparison(host));
        host.in_background(check.boxed()).await.transpose().map(drop)
    }

    /// Raises the CORRUPT alarm for `peer` if it runs etcd, and has another revision than this member. Returns
    /// `false` if the peer could not be compared yet. Call it after [`Gate::check_joined`].
    ///
    /// Members that were restored with different bumps apply the same log at different revisions. One that runs
    /// oxetcd stops itself. etcd checks nothing, and the steps above do not ask a minority.
    pub async fn check_restored_peer(&self, host: &dyn Host, peer: &Peer) -> bool {
        match host.rank(peer).await {
            Rank::Ours => return true,
            Rank::Silent => return false,
            Rank::OfficialFollower | Rank::OfficialLeader => {}
        }
        let comparison = Comparison { compares_hashes: false, ..self.comparison(host, Stage::Joined) };
        let outcome = comparison.with_peer(peer).await;
        if outcome.differs() {
            tracing::error!(
                "peer-id" = format!("{:x}", peer.id),
                "a peer was restored with another revision than this member; replace it, and disarm the alarm"
            );
            host.raise_alarm(Some(peer.id));
        }
        // The proposal of the alarm can be lost, so the caller repeats this until the alarm is applied.
        outcome.agrees() || host.has_alarm(peer.id)
    }

    /// Whether a majority confirms the hash without any member that runs etcd, which serves no writes while
    /// it hashes. This waits for such a majority without a time limit, so the caller must set one.
    ///
    /// It stores no refusal. If a voter differs it returns `false`, and the caller goes on to
    /// [`Gate::finish_check`], which asks all voters and acts on their verdict.
    pub async fn is_confirmed_by_ours(&self, host: &dyn Host) -> bool {
        let comparison = self.background_comparison(host);
        let mut pause = Round::PAUSE;
        loop {
            let round = async {
                let round = comparison.round(Rank::Ours).await;
                // The pause grows to several times this round's scan, so that scans leave the disks mostly
                // free. It needs no upper limit, because the caller's timeout ends the loop.
                pause = round.pause(pause);
                Ok(round.verdict)
            };
            match host.in_background(round.boxed()).await {
                Some(Ok(Verdict::Unconfirmed)) => host.sleep(pause).await,
                verdict => return verdict == Some(Ok(Verdict::Confirmed)),
            }
            pause *= 2;
        }
    }

    /// A comparison of hashes for a member that already serves. No client waits for it, so scans get no time
    /// limit.
    pub(crate) fn background_comparison<'a>(&self, host: &'a dyn Host) -> Comparison<'a> {
        Comparison { wait: Wait::WhileAlive, ..self.comparison(host, Stage::Joined) }
    }
}
