//! The check of a starting member against the voters.
//!
//! The first round compares hashes, and may find no peer to compare with: peers are down, behind, or have compacted.
//! The second runs once the member has joined and before it serves. With linearizable reads on both sides, a lower
//! revision is no longer lag but proof of another history. If no majority has confirmed the hash by then, rounds go on
//! in the background.
//!
//! A large store would take minutes to hash. Unless the check was requested by name, its member compares only revisions before it
//! serves, and hashes in the background. Beside official members, that [waits for a cheaper way](deferred) first.
//!
//! A member that is outvoted stores that. At its later starts, [admission](super::admission) takes the place of this check.

use super::{
    check::raise,
    comparison::{Comparison, PAUSE, Round},
    deferred,
    peers::{Wait, yielding_to_compaction},
    verdict::{AtStart, CLUSTER},
};
use crate::{Divergence, FatalError, shared::Shared};
use oxetcd_datadir::Marker;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// How long to wait for the voters that would settle a dispute: they may be starting too.
const DISPUTE_TIMEOUT: Duration = Duration::from_secs(10);
/// In the background the pause between two rounds doubles up to this, as a round may read all data.
const MAX_PAUSE: Duration = Duration::from_secs(600);

/// The comparison of a starting member's data with the voters'.
pub(crate) struct StartCheck {
    comparison: Comparison,
    /// Whether hashes are compared only after the member has begun to serve.
    is_hash_deferred: bool,
}

impl StartCheck {
    /// Runs the first round, which needs no leader.
    ///
    /// # Errors
    /// When a voter has other data and no majority has this member's.
    pub(crate) async fn begin(member: &Arc<Shared>, is_requested: bool) -> Result<StartCheck, FatalError> {
        let (me, timeout) = (format!("{:x}", member.member_id), member.limits().request_timeout);
        tracing::info!("local-member-id" = me, ?timeout, "starting initial corruption check");
        let is_hash_deferred = !is_requested && !member.has_small_store();
        let comparison = Comparison::new(member, !is_hash_deferred, Wait::AtMost(timeout));
        let mut check = StartCheck { comparison, is_hash_deferred };
        if is_hash_deferred {
            tracing::info!("the store is large, so its hash will be compared while it serves");
            return Ok(check);
        }
        let round = check.settle().await;
        match round.verdict {
            AtStart::Confirmed => check.comparison.compares_hashes = false,
            AtStart::Unconfirmed => {}
            AtStart::Disputed | AtStart::Tied => {
                // The others can go on without this member, and compact the evidence away. In a tie they have no quorum.
                if round.verdict == AtStart::Disputed {
                    member.store_marker(Marker::Disputed);
                }
                return Err(check.comparison.refusal(Divergence::NoMajority));
            }
            AtStart::Outvoted => return Err(check.comparison.store_refusal(&round)),
        }
        tracing::info!("local-member-id" = me, "initial corruption checking passed; no corruption");
        Ok(check)
    }

    /// Runs the second round, after the member has joined. If that decides nothing, a task repeats it and stops the member
    /// should it differ.
    ///
    /// # Errors
    /// When a majority has other data.
    pub(crate) async fn confirm(mut self) -> Result<(), FatalError> {
        let shutdown = self.comparison.member.shutdown.clone();
        self.comparison.has_joined = true;
        if shutdown.is_removed() {
            return Ok(());
        }
        if !self.decide().await? {
            tracing::warn!(
                "no majority could be compared with; the initial corruption check will be repeated"
            );
        } else if !self.is_hash_deferred {
            return Ok(());
        }
        self.comparison.compares_hashes |= self.is_hash_deferred;
        self.comparison.wait = Wait::WhileAlive;
        self.comparison.member.tasks.clone().essential("start-check", self.repeat());
        Ok(())
    }

    async fn repeat(self) {
        let member = &self.comparison.member;
        if self.is_hash_deferred && deferred::confirms(&self.comparison).await {
            return tracing::info!("finished the repeated initial corruption check");
        }
        let mut pause = PAUSE;
        loop {
            sleep(pause).await;
            // A check that timed out for a compaction is not retried: it would time out again.
            let Some(decided) = yielding_to_compaction(member, self.decide()).await else { return };
            match decided {
                Ok(true) => return tracing::info!("finished the repeated initial corruption check"),
                Ok(false) => pause = MAX_PAUSE.min(pause * 2),
                Err(error) => return member.shutdown.fail(error),
            }
        }
    }

    /// Returns whether the check is over.
    async fn decide(&self) -> Result<bool, FatalError> {
        let round = self.settle().await;
        match round.verdict {
            AtStart::Confirmed => Ok(true),
            AtStart::Unconfirmed => Ok(false),
            // Either side may be the right one, so writes stop and both members stay.
            AtStart::Disputed | AtStart::Tied => {
                raise(&self.comparison.member, CLUSTER);
                Ok(false)
            }
            AtStart::Outvoted => Err(self.comparison.store_refusal(&round)),
        }
    }

    /// Runs a round of comparisons, and repeats it for up to `DISPUTE_TIMEOUT` while the result is disputed.
    async fn settle(&self) -> Round {
        let deadline = Instant::now() + DISPUTE_TIMEOUT;
        loop {
            let round = self.comparison.round().await;
            if round.verdict != AtStart::Disputed || Instant::now() >= deadline {
                return round;
            }
            sleep(round.pause(PAUSE)).await;
        }
    }
}
