//! The check of a starting member against the voters.
//!
//! The first round compares hashes, and may find no peer to compare with: peers are down, behind, or have compacted. The second runs
//! once the member has joined and before it serves. With linearizable reads on both sides, a lower revision is no longer lag but proof
//! of another history. If no majority has confirmed the hash by then, rounds go on in the background.
//!
//! A large store would take minutes to hash. Unless the check was requested by name, its member compares only revisions before it
//! serves, and hashes in the background.

use crate::{
    Gate, Host, Rank, Refusal, Stop, Verdict, Wait,
    comparison::{Comparison, Round},
    verdict::Stage,
};
use futures::FutureExt;
use std::time::Duration;

/// In the background the pause between two rounds doubles up to this, as a round may read all data.
const MAX_PAUSE: Duration = Duration::from_secs(600);

/// The progress of that check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartCheck {
    /// No majority has confirmed the hash.
    Unconfirmed,
    /// The hash is compared only once the member serves.
    Deferred,
    /// A majority has the same hash, so only revisions are left to compare.
    Hashed,
    /// Nothing is left to do.
    Finished,
}

impl Gate {
    /// Runs the first round, which needs no leader. Call it when the committed entries are applied.
    ///
    /// # Errors
    /// When a voter has other data and no majority has this member's.
    pub async fn check_start(&self, host: &dyn Host) -> Result<StartCheck, Stop> {
        // A voter that lags can end a dispute, though it lacks the disputed records. That must only let this
        // member into raft. The hashes are compared again once that voter has caught up.
        if self.refusal() == Some(Refusal::Disputed) {
            return Ok(StartCheck::Unconfirmed);
        }
        // With any other refusal, the member gets no leader until a majority has confirmed all its data.
        if !self.settings.is_enabled || host.revision() <= 1 || self.refusal().is_some() {
            return Ok(StartCheck::Finished);
        }
        let (me, timeout) = (format!("{:x}", host.id()), self.settings.request_timeout);
        tracing::info!("local-member-id" = me, ?timeout, "starting initial corruption check");
        if !self.settings.is_requested && !host.has_small_store() {
            tracing::info!("the store is large, so its hash will be compared while it serves");
            return Ok(StartCheck::Deferred);
        }
        let verdict = self.check(self.comparison(host, Stage::Starting)).await?;
        tracing::info!("local-member-id" = me, "initial corruption checking passed; no corruption");
        Ok(if verdict == Verdict::Confirmed { StartCheck::Hashed } else { StartCheck::Unconfirmed })
    }

    /// Runs the second round, after the member has joined. [`Gate::finish_check`] does what is left.
    ///
    /// # Errors
    /// When a majority has other data.
    pub async fn check_joined(&self, host: &dyn Host, check: StartCheck) -> Result<StartCheck, Stop> {
        if check == StartCheck::Finished {
            return Ok(check);
        }
        let compares_hashes = check == StartCheck::Unconfirmed;
        let verdict =
            self.check(Comparison { compares_hashes, ..self.comparison(host, Stage::Joined) }).await?;
        if verdict != Verdict::Confirmed {
            tracing::warn!(
                "no majority could be compared with; the initial corruption check will be repeated"
            );
        }
        Ok(if verdict == Verdict::Confirmed && check != StartCheck::Deferred {
            StartCheck::Finished
        } else {
            check
        })
    }

    /// Repeats the second round while the member serves, until a majority has confirmed its data.
    ///
    /// # Errors
    /// When a majority has other data.
    pub async fn finish_check(&self, host: &dyn Host, check: StartCheck) -> Result<(), Stop> {
        self.check_until_confirmed(host, check != StartCheck::Hashed).await
    }

    /// Asks the voters in the background, ever more rarely, until a majority has confirmed this member's data.
    pub(crate) async fn check_until_confirmed(
        &self,
        host: &dyn Host,
        compares_hashes: bool,
    ) -> Result<(), Stop> {
        let comparison = self.background_comparison(host, compares_hashes);
        let mut pause = Round::PAUSE;
        loop {
            host.sleep(pause).await;
            match host.in_background(self.check(comparison).boxed()).await.transpose()? {
                Some(Verdict::Confirmed) => break,
                Some(_) => pause = MAX_PAUSE.min(pause * 2),
                // It would hold back the next compaction too.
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
        let check = self.check(self.background_comparison(host, true));
        host.in_background(check.boxed()).await.transpose().map(drop)
    }

    /// Whether a majority that runs oxetcd confirms the hash, however long it takes to appear. Any difference is left to
    /// [`Gate::finish_check`], which may make an official member scan.
    pub async fn is_confirmed_by_ours(&self, host: &dyn Host) -> bool {
        let (comparison, mut pause) = (self.background_comparison(host, true), Round::PAUSE);
        loop {
            let round = async {
                let round = comparison.round(Rank::Ours).await;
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

    fn background_comparison<'a>(&self, host: &'a dyn Host, compares_hashes: bool) -> Comparison<'a> {
        Comparison { compares_hashes, wait: Wait::WhileAlive, ..self.comparison(host, Stage::Joined) }
    }
}
