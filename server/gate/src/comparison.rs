//! Compares this member's data with one peer's, or with all voters' in a *round*. It only gathers evidence;
//! the [`Gate`](crate::Gate) acts on it.
//!
//! A comparison asks the peer for its hash at this member's revision. A false difference would stop a healthy
//! member, so two premises limit what a hash proves:
//!
//! * **Different hashes count only at the same compacted revision.** A hash covers the records that
//!   compaction has left, so two healthy stores that were compacted at different revisions have different
//!   hashes.
//! * **A peer that lacks the revision may merely lag.** That counts only after the peer's linearizable read.
//!
//! Equal hashes are not the end either: a cluster that was restored from this member's records has the same
//! hash and another log. What is checked beyond the hash depends on the [`Stage`]:
//!
//! | Stage | Further evidence |
//! |---|---|
//! | `Starting` | None, since the cluster may have no leader. `Joined` follows. |
//! | `Joined` | The revisions, after linearizable reads on both sides. |
//! | `Admitting`, `Refused` | The peer's [`history`]. Only the peer can read linearizably. |
//!
//! An *official member* runs etcd and not oxetcd.

use crate::{
    CURRENT, Host, NO_RECORDS, NoSample, OwnHash, Peer, Rank, Refusal, Sample, Verdict, Wait,
    history::{self, History, Timeouts},
    verdict::{Outcome, Stage},
};
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, join},
    stream::FuturesUnordered,
};
use std::{sync::OnceLock, time::Duration};

/// The settings of a comparison.
#[derive(Clone, Copy)]
pub(crate) struct Comparison<'a> {
    pub(crate) host: &'a dyn Host,
    pub(crate) stage: Stage,
    /// Whether hashes are compared as well as revisions.
    pub(crate) compares_hashes: bool,
    /// How long to wait for a peer's hash.
    pub(crate) wait: Wait,
    pub(crate) timeouts: Timeouts,
}

/// The result of a comparison with all voters.
pub(crate) struct Round {
    pub(crate) verdict: Verdict,
    /// The outcomes of the other voters that were asked. A round ends early once a majority agrees.
    pub(crate) outcomes: Vec<Outcome>,
    /// Whether a majority agrees even without the voters that lag behind this member's revision.
    pub(crate) is_fully_confirmed: bool,
    /// How long this member took to hash its store. Those of its peers have about the same size.
    scan_time: Duration,
}

impl Round {
    /// The first pause between two rounds.
    pub(crate) const PAUSE: Duration = Duration::from_millis(200);
    /// A pause lasts at least this many scans, so that repeated rounds leave disks and official members
    /// mostly free.
    const SCANS_PER_PAUSE: u32 = 4;

    /// The pause before the next round, which is `least` or longer.
    pub(crate) fn pause(&self, least: Duration) -> Duration {
        least.max(self.scan_time * Self::SCANS_PER_PAUSE)
    }
}

impl Comparison<'_> {
    /// Compares with the other voters whose rank is at most `last`, cheapest first, until a majority agrees.
    ///
    /// The voters are those of the applied member list. A voter that is not asked counts for neither side, so
    /// a difference in a minority may go unseen.
    pub(crate) async fn round(&self, last: Rank) -> Round {
        let host = self.host;
        let (peers, voters) = host.other_voters();
        // Entries may be applied during the round. A hash covers only the records up to its revision, so they
        // do not change it.
        let revision = host.revision();
        let scan_time = OnceLock::new();
        // The local scan runs while the first peers scan.
        let scan = async {
            let began = host.now();
            let own = host.own_hash(self.hashed_at(revision)).await;
            scan_time.get_or_init(|| host.now() - began);
            own
        };
        let own = scan.boxed().shared();
        // `voters - peers.len()` is this member's own vote: 1 for a voter, and 0 for a learner.
        let same = |outcomes: &[Outcome]| {
            voters - peers.len() + outcomes.iter().filter(|outcome| outcome.agrees()).count()
        };
        let compare = |peer| self.outcome(peer, own.clone(), revision).boxed();
        let outcomes = collect(host, &peers, last, &compare, &|outcomes| same(outcomes) > voters / 2).await;
        let different = outcomes.iter().filter(|outcome| outcome.differs()).count();
        assert!(same(&outcomes) + different <= voters, "each voter counts at most once towards a verdict");
        let scan_time = scan_time.get().copied().unwrap_or_default();
        let lagging = outcomes.iter().filter(|outcome| **outcome == Outcome::SamePrefix).count();
        let is_fully_confirmed = same(&outcomes) - lagging > voters / 2;
        // Only a learner can differ from a sole voter. One hash against another does not show which is
        // damaged, so the voter's majority of one must not condemn what may be the only good copy.
        let verdict = if voters == 1 && outcomes == [Outcome::OtherData] {
            Verdict::Tied
        } else {
            Verdict::of(same(&outcomes), different, voters)
        };
        debug_assert!(
            lagging == 0 || self.stage == Stage::Refused(Refusal::Disputed),
            "a lagging voter counts only towards ending a dispute"
        );
        debug_assert!(
            !is_fully_confirmed || verdict == Verdict::Confirmed,
            "a fully confirmed round is confirmed"
        );
        Round { verdict, outcomes, is_fully_confirmed, scan_time }
    }

    /// Whether a majority of the voters has the current hash of `leader`. This member's data play no part, so
    /// it works even after the others have compacted this member's revision.
    pub(crate) async fn majority_agrees_with(&self, leader: &Peer) -> bool {
        let host = self.host;
        let Ok(expected) = host.hash_of(leader, CURRENT, self.wait).await else { return false };
        // A request for the compacted revision would return the cached hash of that compaction.
        let revision =
            if expected.revision == expected.compact_revision { CURRENT } else { expected.revision };
        let (mut peers, voters) = host.other_voters();
        peers.retain(|peer| peer.id != leader.id);
        let is_expected = move |sample: Sample| {
            (sample.hash, sample.compact_revision) == (expected.hash, expected.compact_revision)
        };
        let agrees = |peer| {
            host.hash_of(peer, revision, self.wait).map(move |answer| answer.is_ok_and(is_expected)).boxed()
        };
        // The leader counts as one voter for its own hash.
        let is_majority =
            |answers: &[bool]| 1 + answers.iter().filter(|agrees| **agrees).count() > voters / 2;
        is_majority(&collect(host, &peers, Rank::OfficialFollower, &agrees, &is_majority).await)
    }

    /// Compares with `peer` alone.
    pub(crate) async fn with_peer(&self, peer: &Peer) -> Outcome {
        let revision = self.host.revision();
        self.outcome(peer, self.host.own_hash(self.hashed_at(revision)), revision).await
    }

    /// The revision to request a hash at. `NO_RECORDS` scans nothing, and still returns the current revision.
    fn hashed_at(&self, revision: i64) -> i64 {
        if self.compares_hashes { revision } else { NO_RECORDS }
    }

    /// Compares `peer` with this member, which has reached `revision` and whose hash `own` is computing.
    async fn outcome(
        &self,
        peer: &Peer,
        own: impl Future<Output = Option<OwnHash>>,
        revision: i64,
    ) -> Outcome {
        let host = self.host;
        let has_joined = self.stage == Stage::Joined;
        // `revision` was read before this linearizable read, so a healthy peer has reached it afterwards.
        if has_joined && !host.catches_up(peer).await {
            return Outcome::NoAnswer;
        }
        let (own, answer) = join(own, host.hash_of(peer, self.hashed_at(revision), self.wait)).await;
        let Some(own) = own else { return Outcome::NoAnswer };
        let (own, answer) = match answer {
            Ok(sample) => {
                let (own, sample) = self.rehash_if_cached(peer, own, sample).await.unwrap_or((own, sample));
                (own, Ok(sample))
            }
            Err(_) => (own, answer),
        };
        let by_hash = match &answer {
            // Only the revision was requested. An official member may have sent it with an unrelated hash,
            // which is ignored. The revision itself is checked below.
            Ok(_) if !self.compares_hashes => Outcome::SameRevision,
            Ok(sample) if own.accepted.contains(&sample.hash) => Outcome::SameHash,
            Ok(sample) if self.is_comparable(peer, own, *sample).await => Outcome::OtherData,
            Ok(_) | Err(NoSample::Behind | NoSample::Compacted) => Outcome::Incomparable,
            // This includes a member of another cluster at the peer's address, whose data prove nothing.
            Err(_) => Outcome::NoAnswer,
        };
        if !by_hash.agrees() {
            log_difference(host.id(), own, peer, &answer);
        }
        match (by_hash, self.stage) {
            // Further evidence cannot undo a difference in the hashes, and needs a peer that answers.
            (Outcome::OtherData | Outcome::NoAnswer, _) | (_, Stage::Starting) => by_hash,
            (_, Stage::Joined) => self.by_revision(peer, &answer, revision).await.unwrap_or(by_hash),
            // Equal records do not suffice: a cluster that was restored from them has another log.
            _ => {
                let has_revision = by_hash == Outcome::SameHash;
                self.by_history(peer, (!has_revision).then_some(revision)).await.unwrap_or(by_hash)
            }
        }
    }

    /// Whether a difference between the hashes `own` and `sample` would prove that `peer` has other records.
    async fn is_comparable(&self, peer: &Peer, own: OwnHash, sample: Sample) -> bool {
        // If a compacted store has no key left, etcd's hash also covers records that its running compaction
        // has yet to remove. Such a hash counts only from a peer that is known to run oxetcd.
        sample.compact_revision == own.compact_revision
            && (!own.is_emptied || self.host.rank(peer).await == Rank::Ours)
    }

    /// Replaces a cached hash with a new one, so that an idle, fully compacted store can still be compared.
    /// Returns `None` if that is unnecessary or impossible.
    ///
    /// A member that is asked for exactly its compacted revision answers with the hash that it cached during
    /// that compaction, which is labelled with the *previous* compacted revision. A restarted member has no
    /// cache, and uses the new label. The two would never be comparable. A request for `CURRENT` bypasses the
    /// cache, but gives the hash at the same revision only if nothing was written since.
    async fn rehash_if_cached(&self, peer: &Peer, own: OwnHash, sample: Sample) -> Option<(OwnHash, Sample)> {
        let host = self.host;
        let revision = own.revision;
        match (own.compact_revision == revision, sample.compact_revision == revision) {
            _ if !self.compares_hashes => None,
            // This member's hash may be the cached one.
            (false, true) => {
                Some((host.own_hash(CURRENT).await.filter(|own| own.revision == revision)?, sample))
            }
            // The peer's hash may be the cached one.
            (true, false) if sample.revision == revision => {
                let sample = host.hash_of(peer, CURRENT, self.wait).await.ok()?;
                (sample.revision == revision).then_some((own, sample))
            }
            _ => None,
        }
    }

    /// The outcome that the peer's history dictates; `None` if the peer lacks nothing, so that the hash
    /// decides.
    async fn by_history(&self, peer: &Peer, revision: Option<i64>) -> Option<Outcome> {
        match history::compare(self.host, peer, revision, self.timeouts).await {
            History::Consistent => None,
            History::Other => Some(Outcome::OtherHistory),
            // The peer seems to lag and cannot catch up, or did not answer. The records that both have can
            // still be compared.
            History::Unknown => Some(match self.shares_prefix(peer).await {
                Some(false) => Outcome::OtherData,
                // The peer has no leader, and may need this member's vote to get one. If its agreement did
                // not count, both would wait for ever. The disputed records may be among those that it lacks,
                // so the gate compares again once it has caught up. A majority's verdict is never lifted on
                // such partial evidence.
                Some(true) if self.stage == Stage::Refused(Refusal::Disputed) => Outcome::SamePrefix,
                _ => Outcome::Incomparable,
            }),
        }
    }

    /// Whether this member has the same records as a lagging `peer`, up to that peer's revision. `None` if
    /// the peer has no records, or the hashes cannot be compared.
    async fn shares_prefix(&self, peer: &Peer) -> Option<bool> {
        let host = self.host;
        if !self.compares_hashes {
            return None;
        }
        let revision = host.hash_of(peer, NO_RECORDS, self.wait).await.ok()?.revision;
        // A peer at revision 1 has no records, and would agree with any store. If the peer is ahead of this
        // member instead, `own_hash` fails.
        let own = host.own_hash(Some(revision).filter(|revision| *revision > 1)?).await?;
        let sample = host.hash_of(peer, revision, self.wait).await.ok()?;
        let is_same = own.accepted.contains(&sample.hash);
        if !is_same {
            log_difference(host.id(), own, peer, &Ok(sample));
        }
        (is_same || self.is_comparable(peer, own, sample).await).then_some(is_same)
    }

    /// The outcome that the revisions dictate; `None` if they are consistent, so that the hash decides.
    ///
    /// The order of events is: this member read `revision`, the peer completed a linearizable read and gave
    /// `answer`, and now this member completes one. Within one history, the peer's revision therefore lies
    /// between `revision` and this member's current revision.
    ///
    /// Any other revision is `OtherData` and not `OtherHistory`. This member has joined, so both members are
    /// taken to apply the same log, and either store may be the damaged one.
    async fn by_revision(
        &self,
        peer: &Peer,
        answer: &Result<Sample, NoSample>,
        revision: i64,
    ) -> Option<Outcome> {
        let sample = match answer {
            Ok(sample) => *sample,
            // A peer that was restored with a larger bump has compacted a revision that it never had.
            Err(NoSample::Compacted) => self.host.hash_of(peer, NO_RECORDS, self.wait).await.ok()?,
            // Lag cannot explain a peer that is still behind after its linearizable read.
            Err(error) => return (*error == NoSample::Behind).then_some(Outcome::OtherData),
        };
        if !self.host.read_barrier().await {
            return Some(Outcome::NoAnswer);
        }
        if (revision..=self.host.revision()).contains(&sample.revision) {
            return None;
        }
        tracing::warn!(
            "local-member-revision" = revision,
            "remote-peer-id" = format!("{:x}", peer.id),
            "remote-peer-revision" = sample.revision,
            "found different revisions after linearizable reads"
        );
        Some(Outcome::OtherData)
    }
}

/// Logs why the hashes do not match, in etcd's words.
fn log_difference(me: u64, own: OwnHash, peer: &Peer, answer: &Result<Sample, NoSample>) {
    let sample = answer.as_ref().ok();
    let (text, error) = match answer {
        Ok(sample) if sample.compact_revision == own.compact_revision => {
            ("found different hash values from remote peer", None)
        }
        Ok(_) => ("found different compact revision values from remote peer", None),
        Err(NoSample::Behind) => ("cannot fetch hash from slow remote peer", None),
        Err(NoSample::Compacted) => ("cannot fetch hash from remote peer; local member is behind", None),
        Err(NoSample::OtherCluster) => ("cluster ID mismatch", None),
        Err(NoSample::Failed(error)) => ("failed hash kv request", Some(error)),
    };
    tracing::warn!(
        "local-member-id" = format!("{me:x}"),
        "local-member-revision" = own.revision,
        "local-member-compact-revision" = own.compact_revision,
        "local-member-hash" = own.accepted[0],
        "remote-peer-id" = format!("{:x}", peer.id),
        "remote-peer-endpoints" = peer.urls.join(","),
        "remote-peer-revision" = sample.map(|sample| sample.revision),
        "remote-peer-compact-revision" = sample.map(|sample| sample.compact_revision),
        "remote-peer-hash" = sample.map(|sample| sample.hash),
        error,
        "{text}"
    );
}

// Asks peers for hashes in the order that disturbs the cluster least.
//
// An *official member* runs etcd, which serves no writes while it hashes its store. Asking all of them at
// once could stall a quorum, and asking their leader stalls everybody. So the order is that of [`Rank`]: all
// oxetcd members at once, then official followers one at a time, then an official leader, and last the peers
// that did not answer a probe.

/// Runs `query` for each of the `peers` whose rank is at most `last`, and returns the answers. It stops as
/// soon as `suffice` accepts the answers so far, so costly peers are often not asked at all.
///
/// The answers are in no fixed order. A peer that was skipped, or whose query was still running, has none, so
/// the caller must count a majority against all voters and not against the answers.
pub async fn collect<'a, T: Send>(
    host: &dyn Host,
    peers: &'a [Peer],
    last: Rank,
    query: &(dyn Fn(&'a Peer) -> BoxFuture<'a, T> + Sync),
    suffice: &(dyn Fn(&[T]) -> bool + Sync),
) -> Vec<T> {
    let mut answers = Vec::new();
    let mut postponed = Vec::new();
    // Finding a peer's rank takes a probe. Each oxetcd member is asked as soon as its own probe returns, so
    // that a peer that hangs does not delay it.
    let mut ours = FuturesUnordered::new();
    for peer in peers {
        let ask_if_ours = async move {
            match host.rank(peer).await {
                Rank::Ours => Ok(query(peer).await),
                rank => Err((rank, peer)),
            }
        };
        ours.push(ask_if_ours.boxed());
    }
    while !suffice(&answers)
        && let Some(next) = ours.next().await
    {
        match next {
            Ok(answer) => answers.push(answer),
            Err((rank, peer)) => postponed.extend((rank <= last).then_some((rank, peer))),
        }
    }
    postponed.sort_by_key(|(rank, peer)| (*rank, peer.id));
    // Silent peers are asked together, or their timeouts would add up. If one of them turns out to be an
    // official member, the host still lets only one such member scan at a time.
    let mut silent = FuturesUnordered::new();
    for (rank, peer) in postponed {
        if rank == Rank::Silent {
            silent.push(query(peer));
        } else if !suffice(&answers) {
            answers.push(query(peer).await);
        }
    }
    while !suffice(&answers)
        && let Some(answer) = silent.next().await
    {
        answers.push(answer);
    }
    answers
}
