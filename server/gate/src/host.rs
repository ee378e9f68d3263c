//! The interface through which the integrity gate reaches the member's data, its peers, its files and its
//! clock.
//!
//! The gate does no I/O itself. The server implements [`Host`] with real requests, and the simulation with
//! simulated ones. An *official member* runs etcd and not oxetcd. It serves no writes while it hashes its
//! store, which is why several types here describe what a request costs.

use crate::{Refusal, Stop, Verdict};
use futures::future::{BoxFuture, Either, select};
use std::{pin::pin, time::Duration};

/// A pseudo-revision whose hash covers no record. It is requested to learn a peer's current revision, which
/// costs oxetcd no scan. etcd scans its store even for this hash, so the host asks an official member for the
/// cached hash of the last compaction instead, if there is one. Only the answer's revision is meaningful.
pub const NO_RECORDS: i64 = -1;
/// A pseudo-revision whose hash covers all records. The answer is never the cached hash of a compaction.
pub const CURRENT: i64 = 0;
/// The factor by which the time limit grows when an official member is asked for its revision. The revision
/// comes with the cached hash of its last compaction, and if a restart has dropped that cache, the member has
/// to scan its store. The factor is an allowance, and no bound on that scan: a slower member counts as giving
/// no answer.
pub const REVISION_TIMEOUTS: u32 = 3;

/// An entry of a member list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    /// The member's id.
    pub id: u64,
    /// Its peer URLs.
    pub urls: Vec<String>,
    /// Whether it has no vote.
    pub is_learner: bool,
    /// Whether it has published its client URLs, which it does before it first serves. A member that has not
    /// is expected to lack data, and is not compared while it only follows. The flag never goes back within
    /// one history, so an up-to-date peer that lists a member without it has lost that entry.
    pub has_served: bool,
}

/// How much a request for a hash would disturb the cluster. Peers are asked in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The peer runs oxetcd, and keeps serving while it hashes.
    Ours,
    /// The peer runs etcd and does not lead, so its scan stalls only itself.
    OfficialFollower,
    /// The peer runs etcd and may lead, so its scan may stall all writes.
    OfficialLeader,
    /// The peer has not answered a probe within about a second.
    Silent,
}

impl Rank {
    /// Whether the peer is known to run etcd.
    pub fn is_official(self) -> bool {
        matches!(self, Rank::OfficialFollower | Rank::OfficialLeader)
    }
}

/// A peer's hash and revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The hash at the requested revision.
    pub hash: u32,
    /// The compacted revision that the hash was taken at. Different hashes prove different data only if they
    /// were taken at the same one. Equal hashes count as agreement in any case.
    pub compact_revision: i64,
    /// The current revision.
    pub revision: i64,
}

/// This member's hash.
#[derive(Clone, Copy, Debug)]
pub struct OwnHash {
    /// The hashes that a store with the same records may report, etcd's first. There are several because
    /// releases differ in details, such as whether they keep the marker record of `--bump-revision`.
    pub accepted: [u32; 4],
    /// As in [`Sample`].
    pub compact_revision: i64,
    /// The revision that it was taken at.
    pub revision: i64,
    /// Whether the store was compacted, and has no key at that revision. etcd's hash of such a store also
    /// covers the records that its running compaction has yet to remove. A different hash then counts only
    /// from a peer that is known to run oxetcd.
    pub is_emptied: bool,
}

/// How far a member has got in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The index of the last applied entry.
    pub index: u64,
    /// For this member, the term of that entry. For a peer, its current term, which may be later. The gate
    /// only asks whether a peer's term is below this member's, so a later term never accuses a healthy peer.
    pub term: u64,
}

/// Why there is no hash to compare with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoSample {
    /// The peer has not reached this revision yet.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    Behind,
    /// The peer has compacted this revision.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// The address now belongs to a member of another cluster.
    #[error("etcdserver: cluster ID mismatch")]
    OtherCluster,
    /// The request failed, or got another error or a malformed response.
    #[error("{0}")]
    Failed(String),
}

/// How long to wait for a peer's hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Waits up to this time.
    AtMost(Duration),
    /// Waits up to this time, while raft messages are held. Official members normally scan one at a time, but
    /// this request queues behind another scan for only half the time, because a listed peer that gives no
    /// answer is admitted unchecked. That is a known risk, which lets a member catch up over a bad link; see
    /// "What cannot be detected" in `docs/design/gate.md`.
    Urgent(Duration),
    /// Waits for as long as the peer answers probes. No fixed timeout fits, because a scan's time grows with
    /// the store.
    WhileAlive,
}

/// The member's data, its peers, its files and its clock.
pub trait Host: Sync {
    /// This member's id.
    fn id(&self) -> u64;
    /// The applied member list.
    fn members(&self) -> Vec<Peer>;
    /// The voters other than this member, and the number of all voters, this member included if it votes.
    fn other_voters(&self) -> (Vec<Peer>, usize) {
        let mut peers = self.members();
        peers.retain(|peer| !peer.is_learner);
        let voters = peers.len();
        peers.retain(|peer| peer.id != self.id());
        (peers, voters)
    }
    /// Whether this member is listed as a learner.
    fn is_learner(&self) -> bool {
        self.members().iter().any(|member| member.id == self.id() && member.is_learner)
    }
    /// Whether this member has applied the removal of member `id`.
    fn is_removed(&self, id: u64) -> bool;
    /// The peer URLs that an unlisted sender has advertised to the transport.
    fn advertised_urls(&self, id: u64) -> Option<Vec<String>>;
    /// The store's revision.
    fn revision(&self) -> i64;
    /// The last applied entry; `None` if it cannot be read.
    fn applied(&self) -> Option<Position>;
    /// The commit index. No entry beyond it has changed the store. It bounds the revisions that a lagging
    /// peer can lack, so too low a value would make a healthy peer seem to have lost data.
    fn committed(&self) -> u64;
    /// Whether the store is hashed in about a second.
    fn has_small_store(&self) -> bool;
    /// This member's hash at `revision`, unless it fails.
    fn own_hash(&self, revision: i64) -> BoxFuture<'_, Option<OwnHash>>;
    /// Whether this member completes a linearizable read.
    fn read_barrier(&self) -> BoxFuture<'_, bool>;

    /// What a hash would cost `peer`.
    fn rank<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, Rank>;
    /// The hash of `peer` at `revision`.
    fn hash_of<'a>(
        &'a self,
        peer: &'a Peer,
        revision: i64,
        wait: Wait,
    ) -> BoxFuture<'a, Result<Sample, NoSample>>;
    /// The member list of `peer`, if it belongs to this cluster and answers within `limit`.
    fn members_of<'a>(&'a self, peer: &'a Peer, limit: Duration) -> BoxFuture<'a, Option<Vec<Peer>>>;
    /// The applied index and the current term of `peer`, if it answers within `limit`. etcd does not.
    fn position_of<'a>(&'a self, peer: &'a Peer, limit: Duration) -> BoxFuture<'a, Option<Position>>;
    /// Whether `peer` has applied the removal of member `id`; `None` without a clear answer within `limit`.
    fn has_removed<'a>(&'a self, peer: &'a Peer, id: u64, limit: Duration) -> BoxFuture<'a, Option<bool>>;
    /// Whether `peer` completes a linearizable read, and so has applied every entry that was committed before
    /// this call.
    fn catches_up<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool>;
    /// As [`Host::catches_up`], but waits through elections, without a time limit.
    fn gets_leader<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, bool>;

    /// Stores `refusal` durably. Except for [`Refusal::DiffersFromMajority`], which concerns the database, it gets a
    /// [`Subject`](crate::Subject) that identifies the present log.
    ///
    /// A failure is only logged. The gate stays closed in this process, but a restart does not know of the
    /// refusal, and has to find the difference again.
    fn store(&self, refusal: Refusal);
    /// Deletes the stored refusals [of the data](Refusal::OF_DATA). Returns `false` if that fails; the gate
    /// then stays closed, and the member exits.
    fn lift(&self) -> bool;
    /// Tells the operator that the member waits for a majority to lift `refusal`.
    fn report_waiting(&self, refusal: Refusal);
    /// Raises the CORRUPT alarm for `member`, or without one for the whole cluster.
    fn raise_alarm(&self, member: Option<u64>);
    /// Whether this member has applied the CORRUPT alarm for `member`.
    fn has_alarm(&self, member: u64) -> bool;

    /// The time on the clock that [`Gate::receive`](crate::Gate::receive) is given.
    fn now(&self) -> Duration;
    /// Resolves after `time`.
    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()>;
    /// Runs `check` beside the member's work; `None` if it is given up because it holds back a compaction.
    /// That is no verdict, and the data stay unconfirmed. The repeated startup check then ends, because
    /// another attempt would delay the next compaction too; the periodic corruption checks have to take over.
    fn in_background<'a>(
        &'a self,
        check: BoxFuture<'a, Result<Verdict, Stop>>,
    ) -> BoxFuture<'a, Option<Result<Verdict, Stop>>>;
}

/// The result of `work`, unless it takes longer than `limit`.
pub(crate) async fn within<T>(host: &dyn Host, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), host.sleep(limit)).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}
