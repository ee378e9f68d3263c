//! Reads the members' hashes, which APIs they serve, and whether authentication is enabled. Only `--move`
//! does this, because it puts load on the members.

use super::{
    evidence::{MemberState, Pages, ReadError, Reading, Survey, until},
    hashes::{self, Scans},
    release::Release,
};
use futures::future::join_all;
use oxetcd_api::etcdserverpb::AuthStatusRequest;
use oxetcd_client::{Client, Code, Config};
use std::time::Duration;
use tokio::time::Instant;

/// Surveys `nodes`, with the client settings that `config` gives for a URL. `limit` is the command timeout.
pub(super) async fn read(
    nodes: &[MemberState<'_>],
    config: &impl Fn(&str) -> Config,
    scans: Scans,
    limit: Duration,
) -> Survey {
    let connect = async |node: &MemberState<'_>| match node.url {
        _ if node.is_plain_learner() => Err(ReadError::NotAsked("a learner does not serve this call")),
        Some(url) => until(Instant::now() + limit, Client::connect(config(url))).await,
        None => Err(ReadError::NotAsked("it gives no status")),
    };
    let clients = join_all(nodes.iter().map(connect)).await;
    let pages = join_all(nodes.iter().map(|node| pages(node, config, limit))).await;
    let is_auth_enabled = is_auth_enabled(nodes, &clients, &pages, limit).await;
    let hashes = hashes::read(nodes, &clients, scans, limit).await;
    Survey { hashes, pages, is_auth_enabled }
}

/// Tries each of the member's URLs, because some may serve only gRPC or only metrics.
async fn pages(node: &MemberState<'_>, config: &impl Fn(&str) -> Config, limit: Duration) -> Option<Pages> {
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

/// Whether authentication is enabled. Calls `AuthStatus` only if neither a login nor the metrics tell,
/// because etcd appends that request to its log.
async fn is_auth_enabled(
    nodes: &[MemberState<'_>],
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
            if error.code() == Code::PermissionDenied
                || error.kind() == Some(oxetcd_client::ErrorKind::UserEmpty) =>
        {
            Ok(true)
        }
        status => status.map(|status| status.enabled),
    }
}
