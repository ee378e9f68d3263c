//! Compares this member's data with one peer's, or with all voters'.

use super::{
    history::{self, History, Patience},
    order::{Rank, collect},
    peers::{Asked, NO_RECORDS, NoSample, Wait, ask},
    verdict::{AtStart, Sample, at_start},
};
use crate::{Divergence, FatalError, MembershipError, coordination::quorum::catches_up, shared::Shared};
use futures::FutureExt;
use oxetcd_datadir::{Finding, Marker};
use oxetcd_machine::Member;
use oxetcd_mvcc::{HashPair, KeyValueHash};
use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

/// The first pause between two rounds.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// A pause lasts at least this many scans, so that repeated rounds leave disks and official members mostly free.
const SCANS_PER_PAUSE: u32 = 4;

/// How to compare.
pub(super) struct Comparison {
    pub(super) member: Arc<Shared>,
    /// Whether this member can read linearizably.
    pub(super) has_joined: bool,
    /// Whether hashes are compared as well as revisions.
    pub(super) compares_hashes: bool,
    pub(super) wait: Wait,
    /// If set, a member that has not joined also looks for proof of [another history](history).
    pub(super) patience: Option<Patience>,
    /// Whether a peer that lags and has no leader confirms this member by their common revisions. It may need this member to catch up.
    pub(super) accepts_prefix: bool,
}

/// The result of a comparison with one peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Same,
    /// The records differ, so either side may be damaged.
    OtherData,
    /// The peer's cluster lacks entries that this member has applied.
    OtherHistory,
    /// The peer is behind, or has compacted.
    Incomparable,
    NoAnswer,
}

impl Outcome {
    pub(super) fn differs(self) -> bool {
        matches!(self, Outcome::OtherData | Outcome::OtherHistory)
    }
}

/// The result of a comparison with all voters.
pub(super) struct Round {
    pub(super) verdict: AtStart,
    pub(super) outcomes: Vec<Outcome>,
    /// How long this member took to hash its store. Those of its peers have about the same size.
    pub(super) scan_time: Duration,
}

impl Round {
    /// The pause before the next round.
    pub(super) fn pause(&self, least: Duration) -> Duration {
        least.max(self.scan_time * SCANS_PER_PAUSE)
    }
}

impl Comparison {
    pub(super) fn new(member: &Arc<Shared>, compares_hashes: bool, wait: Wait) -> Self {
        Comparison {
            member: member.clone(),
            has_joined: false,
            compares_hashes,
            wait,
            patience: None,
            accepts_prefix: false,
        }
    }

    /// The other voters, and the number of all.
    pub(super) fn voters(&self) -> (Vec<Member>, usize) {
        let mut peers = self.member.machine().members().list();
        peers.retain(|peer| !peer.is_learner);
        let voters = peers.len();
        peers.retain(|peer| peer.id != self.member.member_id);
        (peers, voters)
    }

    /// Compares with the other voters, until a majority agrees.
    pub(super) async fn round(&self) -> Round {
        self.round_up_to(Rank::Silent).await
    }

    /// [`Comparison::round`] without the voters whose rank is after `last`.
    pub(super) async fn round_up_to(&self, last: Rank) -> Round {
        let (peers, voters) = self.voters();
        if peers.is_empty() {
            return Round { verdict: AtStart::Confirmed, outcomes: Vec::new(), scan_time: Duration::ZERO };
        }
        let revision = self.member.machine().store().revision();
        let scan_time = OnceLock::new();
        // The local scan runs while the first peers scan.
        let scan = async {
            let began = Instant::now();
            self.own_hash(revision).await.inspect(|_| {
                scan_time.get_or_init(|| began.elapsed());
            })
        };
        let own = scan.boxed().shared();
        let same = |outcomes: &[Outcome]| {
            voters - peers.len() + outcomes.iter().filter(|outcome| **outcome == Outcome::Same).count()
        };
        let compare = |peer| self.outcome(peer, own.clone(), revision).boxed();
        let outcomes =
            collect(&self.member.peer_client, &peers, last, compare, |outcomes| same(outcomes) > voters / 2)
                .await;
        let different = outcomes.iter().filter(|outcome| outcome.differs()).count();
        Round {
            verdict: at_start(same(&outcomes), different, voters),
            outcomes,
            scan_time: scan_time.get().copied().unwrap_or_default(),
        }
    }

    /// Compares with `peer` alone.
    pub(super) async fn with(&self, peer: &Member) -> Outcome {
        let revision = self.member.machine().store().revision();
        self.outcome(peer, self.own_hash(revision), revision).await
    }

    /// Stores that `round` has outvoted this member, and returns the error that stops it.
    pub(super) fn store_refusal(&self, round: &Round) -> FatalError {
        if round.outcomes.contains(&Outcome::OtherData) {
            self.member.store_finding(Finding::Outvoted);
        } else {
            self.member.store_marker(Marker::Diverged);
        }
        self.refusal(self.member.stored_divergence().unwrap_or(Divergence::NoMajority))
    }

    pub(super) fn refusal(&self, evidence: Divergence) -> FatalError {
        MembershipError::Diverged { id: self.member.member_id, evidence }.into()
    }

    fn hashed_at(&self, revision: i64) -> i64 {
        if self.compares_hashes { revision } else { NO_RECORDS }
    }

    /// A scan that finds damage stops the member; other errors only make the comparison inconclusive.
    async fn own_hash(&self, revision: i64) -> Option<HashPair> {
        self.member.hash_in_background(self.hashed_at(revision)).await.ok().map(|(own, _)| own)
    }

    /// Compares `peer` with this member, which has reached `revision`.
    async fn outcome(
        &self,
        peer: &Member,
        own: impl Future<Output = Option<HashPair>>,
        revision: i64,
    ) -> Outcome {
        let member = &*self.member;
        if self.has_joined && !catches_up(&member.peer_client, peer).await {
            return Outcome::NoAnswer;
        }
        let (own, mut asked) = tokio::join!(own, ask(member, peer, self.hashed_at(revision), self.wait));
        let Some(own) = own else { return Outcome::NoAnswer };
        asked.normalize(own);
        // An official member may have told its revision along with another hash.
        if let Ok(sample) = &mut asked.answer
            && !self.compares_hashes
        {
            sample.hash = own.etcd.hash;
        }
        if differs(&format!("{:x}", member.member_id), own.etcd, &asked) {
            return Outcome::OtherData;
        }
        let by_hash = match &asked.answer {
            Ok(sample) if sample.hash == own.etcd.hash => Outcome::Same,
            Ok(_) | Err(NoSample::Behind | NoSample::Compacted) => Outcome::Incomparable,
            Err(_) => return Outcome::NoAnswer,
        };
        if self.has_joined {
            return self.by_revision(&asked, revision).await.unwrap_or(by_hash);
        }
        // Equal hashes of no records say nothing.
        let has_same_records = by_hash == Outcome::Same && self.hashed_at(revision) > 1;
        let Some(patience) = self.patience.filter(|_| !has_same_records) else { return by_hash };
        match history::of(member, peer, revision, patience).await {
            History::Consistent => by_hash,
            History::Other => Outcome::OtherHistory,
            History::Unknown if self.accepts_prefix && self.has_prefix(peer).await => Outcome::Same,
            History::Unknown => Outcome::Incomparable,
        }
    }

    /// Whether `peer` has records, and this member has the same ones up to the peer's revision.
    async fn has_prefix(&self, peer: &Member) -> bool {
        let answer = ask(&self.member, peer, NO_RECORDS, self.wait).await.answer;
        let Ok(Sample { revision: revision @ 2.., .. }) = answer else { return false };
        let (own, asked) =
            tokio::join!(self.own_hash(revision), ask(&self.member, peer, revision, self.wait));
        own.zip(asked.answer.ok()).is_some_and(|(own, sample)| own.matches(sample.hash))
    }

    /// After linearizable reads on both sides, the peer's revision lies between this member's earlier `revision` and its current one.
    /// Returns `None` if nothing contradicts that.
    async fn by_revision(&self, asked: &Asked, revision: i64) -> Option<Outcome> {
        let sample = match &asked.answer {
            Ok(sample) => sample,
            Err(error) => return (*error == NoSample::Behind).then_some(Outcome::OtherData),
        };
        if self.member.read_barrier().await.is_err() {
            return Some(Outcome::NoAnswer);
        }
        if (revision..=self.member.machine().store().revision()).contains(&sample.revision) {
            return None;
        }
        tracing::warn!(
            "local-member-revision" = revision,
            "remote-peer-id" = format!("{:x}", asked.member),
            "remote-peer-revision" = sample.revision,
            "found different revisions after linearizable reads"
        );
        Some(Outcome::OtherData)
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
