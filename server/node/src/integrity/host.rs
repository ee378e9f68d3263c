//! The host of the integrity gate: gives its core, which does no I/O, this member's state and the peers'
//! answers.
//!
//! A question that a peer does not answer yields `None` or an error, never a default value, which the core
//! could mistake for evidence.

use super::{
    Integrity,
    check::{is_raised, raise},
    peers::{self, Purpose},
    verdict::CLUSTER,
};
use crate::{
    Divergence, FatalError, MembershipError,
    bootstrap::markers,
    coordination::{
        data_loss::probe,
        lists::{ask_for_lists, of_cluster},
        quorum,
    },
    health::MemberReport,
    peer::{PeerRequest, routes::MEMBER_REPORT},
    raft_log::PeerGate,
};
use futures::{FutureExt, future::BoxFuture};
use http::StatusCode;
use oxetcd_gate::{
    Host, NoSample, OwnHash, Peer, Position, Rank, Refusal, Sample, Stop, Subject, Verdict, Wait,
};
use oxetcd_machine::MemberId;
use std::time::Duration;

impl Integrity {
    /// The error with which the member exits.
    pub(crate) fn error(&self, stop: Stop) -> FatalError {
        let error = match stop {
            Stop::NoMajority => {
                MembershipError::Diverged { id: self.log.member_id(), evidence: Divergence::NoMajority }
            }
            Stop::Refused(refusal) => markers::error(self.log.member_id(), refusal),
        };
        if matches!(error, MembershipError::Diverged { .. })
            && self.gate.as_ref().is_some_and(|gate| gate.is_restored)
        {
            let bumped_to = self.database.machine().store().bump_revision();
            return MembershipError::RestoredDifferently { diverged: Box::new(error), bumped_to }.into();
        }
        error.into()
    }
}

impl Host for Integrity {
    fn id(&self) -> u64 {
        self.log.member_id().get()
    }

    fn members(&self) -> Vec<Peer> {
        self.cluster.members().iter().map(markers::peer).collect()
    }

    fn revision(&self) -> i64 {
        self.database.machine().store().revision()
    }

    fn is_removed(&self, id: u64) -> bool {
        self.cluster.is_removed(MemberId::new(id))
    }

    fn advertised_urls(&self, id: u64) -> Option<Vec<String>> {
        self.cluster.transport().url_of(id).map(|url| vec![url])
    }

    fn applied(&self) -> Option<Position> {
        let applied = self.database.machine().applied().ok()?;
        Some(Position { index: applied.index, term: applied.term })
    }

    /// The log reports no commit index until it delivers its first entries, but every applied entry is
    /// committed.
    fn committed(&self) -> u64 {
        let progress = self.log.progress();
        progress.committed.max(progress.applied)
    }

    fn has_small_store(&self) -> bool {
        self.database.has_small_store()
    }

    /// A scan that finds damage stops the member; other errors only make the comparison inconclusive.
    fn own_hash(&self, revision: i64) -> BoxFuture<'_, Option<OwnHash>> {
        async move {
            let (own, _) = self.hash_in_background(revision).await.ok()?;
            let compact_revision = own.etcd.compact_revision;
            let revision = own.etcd.revision;
            Some(OwnHash {
                accepted: own.accepted(),
                compact_revision,
                revision,
                is_emptied: own.is_emptied(),
            })
        }
        .boxed()
    }

    fn read_barrier(&self) -> BoxFuture<'_, bool> {
        async { self.log.read_barrier().await.is_ok() }.boxed()
    }

    fn rank<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, Rank> {
        peers::rank(self.cluster.peer_client(), peer).boxed()
    }

    fn hash_of<'a>(
        &'a self,
        peer: &'a Peer,
        revision: i64,
        wait: Wait,
    ) -> BoxFuture<'a, Result<Sample, NoSample>> {
        peers::ask(self, peer, revision, wait, Purpose::Gate).boxed()
    }

    fn members_of<'a>(&'a self, peer: &'a Peer, limit: Duration) -> BoxFuture<'a, Option<Vec<Peer>>> {
        async move {
            let lists = ask_for_lists(self.cluster.peer_client(), &peer.urls, limit).await;
            let list = of_cluster(&lists, self.cluster.cluster_id()).next()?;
            Some(list.members.iter().map(markers::peer).collect())
        }
        .boxed()
    }

    fn position_of<'a>(&'a self, peer: &'a Peer, limit: Duration) -> BoxFuture<'a, Option<Position>> {
        async move {
            let request = PeerRequest::post(MEMBER_REPORT, "application/json", "").within(limit);
            let reply = self.cluster.peer_client().ask_any(&peer.urls, &request).await.ok()?;
            let report: MemberReport = serde_json::from_slice(&reply.body).ok()?;
            // A field that is 0 may be missing from the answer, or not be known yet.
            let is_complete = report.id.get() == peer.id && report.applied > 0 && report.term > 0;
            is_complete.then_some(Position { index: report.applied, term: report.term })
        }
        .boxed()
    }

    fn has_removed<'a>(&'a self, peer: &'a Peer, id: u64, limit: Duration) -> BoxFuture<'a, Option<bool>> {
        async move {
            let request =
                probe(MemberId::new(id), MemberId::new(peer.id), self.cluster.cluster_id()).within(limit);
            match self.cluster.peer_client().ask_any(&peer.urls, &request).await.ok()?.status {
                StatusCode::FORBIDDEN => Some(true),
                StatusCode::NO_CONTENT => Some(false),
                _ => None,
            }
        }
        .boxed()
    }

    fn catches_up<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool> {
        quorum::catches_up(self.cluster.peer_client(), &peer.urls).boxed()
    }

    fn gets_leader<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool> {
        quorum::gets_leader(self.cluster.peer_client(), &peer.urls, self.cluster.cluster_id()).boxed()
    }

    /// Stores the refusal with the last applied entry, by which a later startup can tell whether the data
    /// were replaced.
    fn store(&self, refusal: Refusal) {
        let applied = self.database.machine().applied().ok();
        self.database.store_refusal(
            refusal,
            applied.map(|applied| Subject::Holds { index: applied.index, term: applied.term }),
        );
    }

    /// Removes the stored refusals of the data. A failure stops the member.
    fn lift(&self) -> bool {
        let cleared =
            Refusal::OF_DATA.into_iter().try_for_each(|refusal| self.database.clear_refusal(refusal));
        cleared.map_err(|error| self.tasks.shutdown().fail(FatalError::from(error))).is_ok()
    }

    fn report_waiting(&self, refusal: Refusal) {
        let finding = markers::error(self.log.member_id(), refusal);
        tracing::warn!(%finding, "waiting for a majority to confirm this member's data");
    }

    fn raise_alarm(&self, member: Option<u64>) {
        raise(self, member.map_or(CLUSTER, MemberId::new));
    }

    fn has_alarm(&self, member: u64) -> bool {
        is_raised(self, MemberId::new(member))
    }

    fn now(&self) -> Duration {
        PeerGate::now()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        tokio::time::sleep(time).boxed()
    }

    fn in_background<'a>(
        &'a self,
        check: BoxFuture<'a, Result<Verdict, Stop>>,
    ) -> BoxFuture<'a, Option<Result<Verdict, Stop>>> {
        peers::yielding_to_compaction(self, check).boxed()
    }
}
