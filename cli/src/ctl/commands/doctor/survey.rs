//! Reads what only `--move` needs, because it costs the members work: their hashes, and which APIs and users they serve.

use super::{
    evidence::{Node, ReadError, Reading, until},
    release::Release,
};
use futures::future::join_all;
use oxetcd_api::etcdserverpb::{AuthStatusRequest, HashKvRequest, MemberListRequest};
use oxetcd_client::{Client, Code, Config};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A hash reads the whole database, which can take far longer than the command timeout.
const HASH_TIMEOUT_MIN: Duration = Duration::from_secs(300);
/// A compaction spoils a round of hashes, so one that does not agree is repeated.
const HASH_ROUNDS: usize = 3;
const HASH_PAUSE: Duration = Duration::from_secs(1);

/// One member's hash of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hash {
    /// The compacted revision and the hashed one. Only hashes of the same span can be compared.
    pub(super) span: (i64, i64),
    pub(super) value: u32,
}

/// What one member serves over HTTP.
#[derive(Clone, Copy)]
pub(super) struct Pages {
    /// `None` while it is not decided.
    pub(super) cluster_version: Option<Release>,
    pub(super) serves_v2: bool,
}

/// The readings. The lists are in the order of the nodes.
pub(super) struct Survey {
    /// Empty for a sole member.
    pub(super) hashes: Vec<Reading<Hash>>,
    pub(super) pages: Vec<Option<Pages>>,
    /// Whether authentication is on.
    pub(super) has_users: Reading<bool>,
}

/// Surveys `nodes`, with the client settings that `config` gives for a URL. `limit` is the command timeout.
pub(super) async fn read(nodes: &[Node<'_>], config: &impl Fn(&str) -> Config, limit: Duration) -> Survey {
    let connect = async |node: &Node<'_>| match node.url {
        _ if node.is_learner() => Err(ReadError::NotAsked("a learner does not serve this call")),
        Some(url) => until(Instant::now() + limit, Client::connect(config(url))).await,
        None => Err(ReadError::NotAsked("it gives no status")),
    };
    let clients = join_all(nodes.iter().map(connect)).await;
    let pages = join_all(nodes.iter().map(|node| pages(node, config, limit))).await;
    let has_users = has_users(nodes, &clients, &pages, limit).await;
    let hashes = if nodes.len() > 1 { hashes(nodes, &clients, limit).await } else { Vec::new() };
    Survey { hashes, pages, has_users }
}

/// Tries each of the member's URLs, because some may serve only gRPC or only metrics.
async fn pages(node: &Node<'_>, config: &impl Fn(&str) -> Config, limit: Duration) -> Option<Pages> {
    for probe in node.probes.iter().filter(|probe| probe.last.member_id() == Some(node.id)) {
        let mut config = config(&probe.url);
        config.credentials = None;
        let client = Client::connect(config).await.ok()?;
        let get = async |path| {
            let page = until(Instant::now() + limit, client.http_get(&probe.url, path)).await.ok()?;
            Some(serde_json::from_slice::<serde_json::Value>(&page).unwrap_or_default())
        };
        if let Some(version) = get("/version").await.unwrap_or_default()["etcdcluster"].as_str() {
            let serves_v2 = get("/v2/stats/store").await?.get("getsSuccess").is_some();
            return Some(Pages { cluster_version: Release::parse(version), serves_v2 });
        }
    }
    None
}

/// Asks only if neither a login nor the metrics tell, because etcd appends the question to its log.
async fn has_users(
    nodes: &[Node<'_>],
    clients: &[Reading<Client>],
    pages: &[Option<Pages>],
    limit: Duration,
) -> Reading<bool> {
    // The first user or role raises this revision.
    if nodes.iter().filter_map(|node| node.value("etcd_debugging_auth_revision")).reduce(f64::max)
        == Some(1.0)
    {
        return Ok(false);
    }
    let client = clients.iter().flatten().next().ok_or(ReadError::NotAsked("no member can be asked"))?;
    if client.token().is_some() {
        return Ok(true);
    }
    // etcd 3.4 crashes on that log entry, also if it is down now and gets the entry later.
    let is_understood = pages.iter().flatten().any(|pages| pages.cluster_version >= Some(Release::OLDEST))
        || nodes.iter().all(|node| node.listed.is_some() && node.release() >= Some(Release::OLDEST));
    if !is_understood {
        return Err(ReadError::NotAsked("a member may run a release that lacks the call"));
    }
    match until(Instant::now() + limit, client.auth_status(AuthStatusRequest {})).await {
        Err(ReadError::Call(error))
            if error.code() == Code::PermissionDenied || error.to_string().contains("user name is empty") =>
        {
            Ok(true)
        }
        status => status.map(|status| status.enabled),
    }
}

/// Hashes the members at the first one's revision, one at a time, so that a quorum stays unburdened.
async fn hashes(nodes: &[Node<'_>], clients: &[Reading<Client>], limit: Duration) -> Vec<Reading<Hash>> {
    let mut hashes: Vec<Reading<Hash>> = Vec::new();
    for round in 1..=HASH_ROUNDS {
        hashes.clear();
        for (node, client) in nodes.iter().zip(clients) {
            // At the compacted revision, etcd fails or answers from a cache. If that is the current one, 0 names it too.
            let span = hashes.iter().flatten().next().map(|first| first.span);
            let revision = span.filter(|(compacted, at)| at > compacted).map_or(0, |(_, at)| at);
            hashes.push(match client {
                Ok(client) => hash(node.id, client, revision, limit).await,
                Err(why) => Err(why.clone()),
            });
        }
        let first = hashes.iter().flatten().next();
        let may_change = |hash: &Reading<Hash>| match hash {
            Ok(hash) => Some(hash) != first,
            Err(why) => matches!(why, ReadError::Call(error) if error.code() == Code::OutOfRange),
        };
        if round == HASH_ROUNDS || !hashes.iter().any(may_change) {
            break;
        }
        sleep(HASH_PAUSE).await;
    }
    hashes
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
    Ok(Hash { span: (response.compact_revision.max(0), hashed), value: response.hash })
}
