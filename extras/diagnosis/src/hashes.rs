//! Reads comparable hashes from the voters, if possible without a scan: etcd serves no writes while it hashes
//! its store.
//!
//! etcd keeps the hashes of its last ten compactions in memory. Asked for a revision without one, it scans,
//! unless that revision is below the compacted one. So the last compaction's hash is requested only where the
//! metrics show that it exists.

use super::{
    evidence::{Hash, MemberState, ReadError, Reading, until},
    metrics::Metrics,
};
use oxetcd_api::etcdserverpb::{HashKvRequest, MemberListRequest};
use oxetcd_client::{Client, Code};
use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    time::Duration,
};
use tokio::time::{Instant, sleep};

const COMPACTED: &str = "etcd_debugging_mvcc_compact_revision";
const COMPACTIONS_BEGUN: &str = "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count";
const COMPACTIONS_ENDED: &str = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count";
/// How long to wait for a member's running compaction.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(120);
/// A hash reads the whole database, which can take far longer than the command timeout.
const HASH_TIMEOUT_MIN: Duration = Duration::from_secs(300);
/// A concurrent compaction makes hashes incomparable, so a round with differing hashes is repeated.
const HASH_ROUNDS: usize = 3;
const HASH_PAUSE: Duration = Duration::from_secs(1);

/// When official members may scan their stores.
#[derive(Clone, Copy, Debug)]
pub enum Scans {
    /// At any size.
    Always,
    /// If kept hashes do not show that they agree, and none has more bytes in use than this.
    UpTo(u64),
}

/// The hashes in the order of `nodes`; none for a sole voter. `limit` is the command timeout.
pub(super) async fn read(
    nodes: &[MemberState<'_>],
    clients: &[Reading<Client>],
    scans: Scans,
    limit: Duration,
) -> Vec<Reading<Hash>> {
    if nodes.iter().filter(|node| !node.is_plain_learner()).count() < 2 {
        return Vec::new();
    }
    let voters = Voters { nodes, clients, limit };
    let Scans::UpTo(limit_bytes) = scans else { return voters.scan().await };
    let is_large = |node: &MemberState| {
        node.status.is_some_and(|[_, last]| last.db_size_in_use.unsigned_abs() > limit_bytes)
    };
    let may_scan = !voters.serving().any(|(node, _)| node.engine().is_none() && is_large(node));
    match voters.kept().await {
        // Records that differed may have been compacted away since, so a scan decides.
        Some(kept) if !may_scan || agree(&kept) => kept,
        _ if may_scan => voters.scan().await,
        _ => clients
            .iter()
            .map(|client| Err(client.as_ref().err().cloned().unwrap_or(ReadError::NeedsScan)))
            .collect(),
    }
}

fn agree(hashes: &[Reading<Hash>]) -> bool {
    hashes.iter().flatten().all(|hash| Some(hash) == hashes.iter().flatten().next())
}

struct Voters<'a> {
    nodes: &'a [MemberState<'a>],
    /// In the order of the nodes. Learners have none.
    clients: &'a [Reading<Client>],
    limit: Duration,
}

impl Voters<'_> {
    fn serving(&self) -> impl Iterator<Item = (&MemberState<'_>, &Client)> {
        self.nodes.iter().zip(self.clients).filter_map(|(node, client)| Some((node, client.as_ref().ok()?)))
    }

    async fn hash(&self, at: usize, revision: i64) -> Reading<Hash> {
        let client = self.clients[at].as_ref().map_err(ReadError::clone)?;
        hash(self.nodes[at].id, client, revision, self.limit).await
    }

    /// The hashes of one compaction, if all that serve have kept it.
    async fn kept(&self) -> Option<Vec<Reading<Hash>>> {
        let mut latest = Vec::new();
        for (node, client) in self.serving().filter(|(node, _)| node.is_official()) {
            latest.push((self.last_compaction(node, client).await?, node.id, client));
        }
        let (mut revision, id, client) = latest.into_iter().min_by_key(|(revision, ..)| *revision)?;
        if self.serving().any(|(node, _)| node.metrics.is_none()) {
            // Requesting the hash of the previous compaction never causes a scan.
            let (previous, _) = hash(id, client, revision, self.limit).await.ok()?.span;
            revision = (1..revision).contains(&previous).then_some(previous)?;
        }
        let mut hashes: Vec<Reading<Hash>> = Vec::new();
        for (at, client) in self.clients.iter().enumerate() {
            let hash = self.hash(at, revision).await.map(|hash| Hash { is_kept: true, ..hash });
            let is_comparable = |hash: &Hash| {
                hash.span.0 < revision && hashes.iter().flatten().all(|other| other.span == hash.span)
            };
            if client.is_ok() && !hash.as_ref().is_ok_and(is_comparable) {
                return None;
            }
            hashes.push(hash);
        }
        Some(hashes)
    }

    /// The revision of the last compaction that `node` has run since startup. Waits for a running compaction.
    async fn last_compaction(&self, node: &MemberState<'_>, client: &Client) -> Option<i64> {
        let url = &node.probes.iter().find(|probe| probe.last.metrics_id() == Some(node.id))?.url;
        let [mut before, mut now] = node.metrics?.map(Compactions::of);
        let deadline = Instant::now() + COMPACTION_TIMEOUT;
        // The revision rises a moment before a compaction counts as begun.
        while now != before || now?.begun > now?.ended {
            sleep(HASH_PAUSE).await;
            let page = until(deadline, client.http_get(url, "/metrics")).await.ok()?;
            (before, now) = (now, Compactions::of(&Metrics::parse(&String::from_utf8_lossy(&page))));
        }
        now.filter(|now| now.ended > 0 && now.revision > 0).map(|now| now.revision)
    }

    /// Hashes the members at the first one's revision, one at a time and the leader last, so that a quorum
    /// stays unburdened.
    async fn scan(&self) -> Vec<Reading<Hash>> {
        if self.serving().any(|(node, _)| node.engine().is_none()) {
            let _ = writeln!(
                io::stderr(),
                "Warning: each voter in turn hashes all its data; etcd stalls meanwhile"
            );
        }
        let mut hashes = self.scan_once().await;
        for _ in 1..HASH_ROUNDS {
            let is_compacted = |hash: &Reading<Hash>| matches!(hash, Err(ReadError::Call(error)) if error.code() == Code::OutOfRange);
            if agree(&hashes) && !hashes.iter().any(is_compacted) {
                break;
            }
            sleep(HASH_PAUSE).await;
            hashes = self.scan_once().await;
        }
        hashes
    }

    async fn scan_once(&self) -> Vec<Reading<Hash>> {
        let mut order: Vec<usize> = (0..self.nodes.len()).collect();
        order.sort_by_key(|at| self.nodes[*at].is_leader());
        let mut hashes: BTreeMap<usize, Reading<Hash>> = BTreeMap::new();
        for at in order {
            // At the compacted revision, etcd fails or answers from a cache. If that is the current one, 0
            // names it too.
            let span = hashes.values().flatten().next().map(|first| first.span);
            let revision = span.filter(|(compacted, at)| at > compacted).map_or(0, |(_, at)| at);
            hashes.insert(at, self.hash(at, revision).await);
        }
        hashes.into_values().collect()
    }
}

/// A member's compacted revision, and its numbers of compactions since startup.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Compactions {
    revision: i64,
    begun: i64,
    ended: i64,
}

impl Compactions {
    fn of(metrics: &Metrics) -> Option<Self> {
        let value = |name| metrics.value(name).map(|value| value as i64);
        Some(Compactions {
            revision: value(COMPACTED)?,
            begun: value(COMPACTIONS_BEGUN)?,
            ended: value(COMPACTIONS_ENDED)?,
        })
    }
}

/// The hash of member `id` at `revision`, or for 0 at its current one.
async fn hash(id: u64, client: &Client, revision: i64, limit: Duration) -> Reading<Hash> {
    // A linearizable read lets the member catch up, and finds one that hangs without the long wait.
    until(Instant::now() + limit, client.member_list(MemberListRequest { linearizable: true })).await?;
    let deadline = Instant::now() + limit.max(HASH_TIMEOUT_MIN);
    let response = until(deadline, client.hash_kv(HashKvRequest { revision })).await?;
    let header = response.header.filter(|header| header.member_id == id);
    let header = header.ok_or(ReadError::NotAsked("another member answers at its URL"))?;
    // etcd 3.5 does not say which revision it has hashed.
    let hashed = [revision, response.hash_revision].into_iter().find(|at| *at > 0).unwrap_or(header.revision);
    Ok(Hash { span: (response.compact_revision.max(0), hashed), value: response.hash, is_kept: false })
}
