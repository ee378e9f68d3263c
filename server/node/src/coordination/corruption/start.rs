//! The check of a starting member against the voters.
//!
//! The first round compares hashes, and may find no peer to compare with: peers are down, behind, or have compacted.
//! The second runs once the member has joined and before it serves. With linearizable reads on both sides, a lower
//! revision is no longer lag but proof of another history. If no majority has confirmed the hash by then, rounds go on
//! in the background.
//!
//! A large store would take minutes to hash. Unless the check was requested by name, its member compares only revisions before it
//! serves, and hashes in the background.
//!
//! A member that is outvoted stores that as a [`Finding`]. Its later starts serve only once a majority has confirmed its hash.

use super::{
    check::raise,
    peers::{Asked, NO_RECORDS, NoSample, Wait, ask, catches_up, yielding_to_compaction},
    verdict::{AtStart, CLUSTER, Sample, at_start},
};
use crate::{
    Divergence, FatalError, MembershipError, coordination::hand_over_before_stopping, shared::Shared,
};
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use oxetcd_datadir::Finding;
use oxetcd_machine::Member;
use oxetcd_mvcc::{HashPair, KeyValueHash};
use std::{convert::Infallible, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// How long to wait for the voters that would settle a dispute: they may be starting too.
const DISPUTE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two rounds. In the background it doubles up to the maximum, as a round may read all data.
const PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// The longest pause of a member that does not serve meanwhile.
const MAX_OUTVOTED_PAUSE: Duration = Duration::from_secs(30);

/// The comparison of a starting member's data with the voters'.
pub(crate) struct StartCheck {
    member: Arc<Shared>,
    /// Whether linearizable reads are possible.
    has_joined: bool,
    /// Whether a round compares hashes as well as revisions: not once a majority has confirmed them, nor while they are deferred.
    compares_hashes: bool,
    /// Whether hashes are compared only after the member has begun to serve.
    is_hash_deferred: bool,
    wait: Wait,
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
        let mut check = StartCheck {
            member: member.clone(),
            has_joined: false,
            compares_hashes: !is_hash_deferred,
            is_hash_deferred,
            wait: Wait::AtMost(timeout),
        };
        if is_hash_deferred {
            tracing::info!("the store is large, so its hash will be compared while it serves");
            return Ok(check);
        }
        match check.settle().await {
            AtStart::Confirmed => check.compares_hashes = false,
            AtStart::Unconfirmed => {}
            AtStart::Disputed | AtStart::Tied => return Err(check.refusal()),
            AtStart::Outvoted => return Err(check.store_outvoted()),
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
        self.has_joined = true;
        if self.member.shutdown.is_removed() {
            return Ok(());
        }
        if !self.decide().await? {
            tracing::warn!(
                "no majority could be compared with; the initial corruption check will be repeated"
            );
        } else if !self.is_hash_deferred {
            return Ok(());
        }
        self.compares_hashes |= self.is_hash_deferred;
        self.wait = Wait::WhileAlive;
        tokio::spawn(self.member.shutdown.token().run_until_cancelled_owned(self.repeat()));
        Ok(())
    }

    async fn repeat(self) {
        let mut pause = PAUSE;
        loop {
            sleep(pause).await;
            // A check that timed out for a compaction is not retried: it would time out again.
            let Some(decided) = yielding_to_compaction(&self.member, self.decide()).await else { return };
            match decided {
                Ok(true) => return tracing::info!("finished the repeated initial corruption check"),
                Ok(false) => pause = MAX_PAUSE.min(pause * 2),
                Err(error) => return self.member.shutdown.fail(error),
            }
        }
    }

    /// Returns whether the check is over.
    async fn decide(&self) -> Result<bool, FatalError> {
        match self.settle().await {
            AtStart::Confirmed => Ok(true),
            AtStart::Unconfirmed => Ok(false),
            // Either side may be the right one, so writes stop and both members stay.
            AtStart::Disputed | AtStart::Tied => {
                raise(&self.member, CLUSTER);
                Ok(false)
            }
            AtStart::Outvoted => Err(self.store_outvoted()),
        }
    }

    /// Checks a member that [was outvoted](Shared::is_outvoted) and has joined again. Returns once a majority has confirmed its hash,
    /// however long that takes, or once it is removed.
    ///
    /// # Errors
    /// When it is outvoted again, has no other voter to compare with, or fails.
    pub(crate) async fn confirm_outvoted(member: &Arc<Shared>) -> Result<(), FatalError> {
        let check = StartCheck {
            member: member.clone(),
            has_joined: true,
            compares_hashes: true,
            is_hash_deferred: false,
            wait: Wait::WhileAlive,
        };
        let shutdown = &member.shutdown;
        tokio::select! {
            confirmed = check.wait_for_majority() => confirmed,
            never = decline_leadership(member) => match never {},
            () = shutdown.removed().cancelled_owned() => Ok(()),
            () = shutdown.token().cancelled_owned() => Err(shutdown.failure().map_or(FatalError::Stopped, FatalError::Failed)),
        }
    }

    async fn wait_for_majority(&self) -> Result<(), FatalError> {
        let mut pause = PAUSE;
        loop {
            let finding = self.member.outvoted_error();
            tracing::warn!(%finding, "waiting for a majority to confirm this member's data");
            match self.round().await {
                AtStart::Confirmed => break,
                AtStart::Outvoted => return Err(self.store_outvoted()),
                // No alarm is raised: this member is the suspect, and the others may need its vote.
                AtStart::Unconfirmed | AtStart::Disputed | AtStart::Tied => sleep(pause).await,
            }
            pause = MAX_OUTVOTED_PAUSE.min(pause * 2);
        }
        self.member.clear_outvoted()?;
        tracing::info!("a majority has confirmed this member's data");
        Ok(())
    }

    fn store_outvoted(&self) -> FatalError {
        match self.member.store_finding(Finding::Outvoted) {
            Some(_) => self.member.outvoted_error(),
            None => self.refusal(),
        }
    }

    fn refusal(&self) -> FatalError {
        MembershipError::Diverged { id: self.member.member_id, evidence: Divergence::NoMajority }.into()
    }

    /// Runs a round of comparisons, and repeats it for up to `DISPUTE_TIMEOUT` while the result is disputed.
    async fn settle(&self) -> AtStart {
        let deadline = Instant::now() + DISPUTE_TIMEOUT;
        loop {
            match self.round().await {
                AtStart::Disputed if Instant::now() < deadline => sleep(PAUSE).await,
                verdict => return verdict,
            }
        }
    }

    async fn round(&self) -> AtStart {
        let mut peers = self.member.machine().members().list();
        peers.retain(|peer| !peer.is_learner);
        let voters = peers.len();
        peers.retain(|peer| peer.id != self.member.member_id);
        if peers.is_empty() {
            // A sole voter cannot overturn a finding against itself.
            return if self.member.is_outvoted() { AtStart::Outvoted } else { AtStart::Confirmed };
        }
        let reached = self.member.machine().store().revision();
        let hashed_at = if self.compares_hashes { reached } else { NO_RECORDS };
        // The local scan runs while the peers scan. If it finds damage it stops the member; other errors only
        // make the round inconclusive.
        let own = self
            .member
            .hash_in_background(hashed_at)
            .map(|hashed| hashed.ok().map(|(own, _)| own))
            .boxed()
            .shared();
        let mut asked: FuturesUnordered<_> =
            peers.iter().map(|peer| self.agrees(peer, own.clone(), hashed_at, reached)).collect();
        let (mut same, mut different) = (voters - peers.len(), 0);
        // A peer that hangs does not delay a member that has its majority.
        while same <= voters / 2
            && let Some(agrees) = asked.next().await
        {
            same += usize::from(agrees == Some(true));
            different += usize::from(agrees == Some(false));
        }
        at_start(same, different, voters)
    }

    /// Whether `peer` has the history of this member, which has reached `revision`; `None` if they cannot be compared.
    async fn agrees(
        &self,
        peer: &Member,
        own: impl Future<Output = Option<HashPair>>,
        hashed_at: i64,
        revision: i64,
    ) -> Option<bool> {
        let member = &*self.member;
        if self.has_joined && !catches_up(&member.peer_client, peer).await {
            return None;
        }
        let (own, mut asked) = tokio::join!(own, ask(member, peer, hashed_at, self.wait));
        let own = own?;
        asked.normalize(own);
        if differs(&format!("{:x}", member.member_id), own.etcd, &asked) {
            return Some(false);
        }
        let sample = match asked.answer {
            Ok(sample) => sample,
            Err(NoSample::Behind) if self.has_joined => return Some(false),
            Err(_) => return None,
        };
        if self.has_joined {
            member.read_barrier().await.ok()?;
            if !(revision..=member.machine().store().revision()).contains(&sample.revision) {
                tracing::warn!(
                    "local-member-revision" = revision,
                    "remote-peer-id" = format!("{:x}", peer.id),
                    "remote-peer-revision" = sample.revision,
                    "found different revisions after linearizable reads"
                );
                return Some(false);
            }
        }
        (sample.hash == own.etcd.hash).then_some(true)
    }
}

/// Passes leadership on whenever `member` gets it. An outvoted member sends no snapshots, so followers could not catch up.
async fn decline_leadership(member: &Shared) -> Infallible {
    loop {
        if member.leadership().seen().leader == member.member_id {
            hand_over_before_stopping(member, member.limits().request_timeout).await;
        }
        sleep(PAUSE).await;
    }
}

/// Whether the hashes are comparable and differ. Logs every outcome but a match, in etcd's words.
fn differs(me: &str, own: KeyValueHash, asked: &Asked) -> bool {
    macro_rules! say {
        ($text:literal $(, $name:literal = $value:expr)*) => {
            tracing::warn!(
                "local-member-id" = me,
                "local-member-revision" = own.revision,
                "local-member-compact-revision" = own.compact_revision,
                "local-member-hash" = own.hash,
                "remote-peer-id" = format!("{:x}", asked.member),
                "remote-peer-endpoints" = asked.urls.join(","),
                $($name = $value,)*
                $text
            )
        };
    }
    match &asked.answer {
        Ok(other) if other.hash == own.hash => {}
        Ok(Sample { hash, compact_revision, revision, .. }) if *compact_revision == own.compact_revision => {
            say!(
                "found different hash values from remote peer",
                "remote-peer-revision" = revision,
                "remote-peer-compact-revision" = compact_revision,
                "remote-peer-hash" = hash
            );
            return true;
        }
        Ok(Sample { hash, compact_revision, revision, .. }) => say!(
            "found different compact revision values from remote peer",
            "remote-peer-revision" = revision,
            "remote-peer-compact-revision" = compact_revision,
            "remote-peer-hash" = hash
        ),
        Err(NoSample::Behind) => say!("cannot fetch hash from slow remote peer"),
        Err(NoSample::Compacted) => say!("cannot fetch hash from remote peer; local member is behind"),
        Err(NoSample::OtherCluster) => say!("cluster ID mismatch"),
        Err(error) => say!("failed hash kv request", "error" = error.to_string()),
    }
    false
}
