//! The cluster version: the lowest server version among the members, as the leader sees it.
//!
//! A new cluster gets a version as soon as it has a leader: the lowest server version, or 3.0 while some
//! member does not respond. That 3.0 is raised automatically later.
//!
//! Any other version is kept. etcd raises it as soon as all members are upgraded, but after that older
//! members cannot rejoin. So after a rolling migration the operator decides: with
//! `--raise-cluster-version`, or once with `POST /cluster/version/raise` on any member.
//!
//! During a downgrade (see [`super::downgrade`]) the version is lowered by one minor version to the target,
//! so that servers of that version can join.

use super::versions::{OLDEST_MEMBER, Versions};
use crate::{Error, cluster_view::ClusterView, log_client::LogClient};
use futures::future::join_all;
use oxetcd_api::{etcdserverpb::InternalRaftRequest, membershippb::ClusterVersionSetRequest};
use oxetcd_machine::meta;
use std::time::Duration;

/// Interval between checks of the members' versions.
const INTERVAL: Duration = Duration::from_secs(4);
/// Timeout for a version request.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The version of a new cluster until all members have reported theirs. It says nothing about any of them.
pub(super) const PROVISIONAL: Version = (3, 0);

/// Major and minor.
pub(super) type Version = (u64, u64);

/// Maintains the cluster version. Never returns.
pub(crate) async fn watch(log: &LogClient, cluster: &ClusterView, raise: bool) {
    let mut leadership = log.leadership().subscribe();
    loop {
        let _ = tokio::time::timeout(INTERVAL, leadership.changed()).await;
        if let Err(error) = update(log, cluster, raise).await {
            tracing::warn!(%error, "failed to update the cluster version");
        }
    }
}

/// Updates the cluster version if necessary. Does nothing on a follower.
///
/// # Errors
/// If the change cannot be committed.
pub(crate) async fn update(log: &LogClient, cluster: &ClusterView, raise: bool) -> Result<(), Error> {
    let progress = log.progress();
    if progress.leader != Some(cluster.member_id()) {
        return Ok(());
    }
    if cluster.downgrade().is_some() {
        return lower(log, cluster, progress.term).await;
    }
    let current = cluster.version();
    // There is nothing to raise, so no peer need be queried.
    if current.is_some()
        && current.as_deref().and_then(meta::version_parts) >= meta::version_parts(oxetcd_config::VERSION)
    {
        return Ok(());
    }
    // A read barrier makes a new leader apply what its predecessors set.
    log.read_barrier().await?;
    let current = cluster.version();
    let current = current.as_deref().and_then(meta::version_parts);
    match decide(current, lowest(log, cluster).await, raise) {
        Some(version) => set(log, version, Some(progress.term)).await,
        None => Ok(()),
    }
}

/// Raises the version to the lowest of all members'. Returns the version after that.
///
/// # Errors
/// If a member does not respond, or the change cannot be committed.
pub(crate) async fn raise(log: &LogClient, cluster: &ClusterView) -> Result<String, Error> {
    raise_up_to(log, cluster, (u64::MAX, u64::MAX)).await
}

/// As [`raise`], but not above `limit`.
pub(super) async fn raise_up_to(
    log: &LogClient,
    cluster: &ClusterView,
    limit: Version,
) -> Result<String, Error> {
    log.read_barrier().await?;
    if cluster.downgrade().is_some() {
        return Err(Error::DowngradeInProgress);
    }
    let lowest = lowest(log, cluster).await.ok_or(Error::Unhealthy)?;
    let current = cluster.version();
    let current = current.as_deref().and_then(meta::version_parts);
    if let Some(version) = decide(current, Some(lowest.min(limit)), true) {
        set(log, version, None).await?;
    }
    Ok(cluster.version().unwrap_or_default())
}

/// Lowers the cluster version to the downgrade's target, once all members have reported their versions.
async fn lower(log: &LogClient, cluster: &ClusterView, term: u64) -> Result<(), Error> {
    log.read_barrier().await?;
    let (current, downgrade) = cluster.version_and_downgrade();
    let current = current.as_deref().and_then(meta::version_parts);
    let target = downgrade.and_then(|downgrade| meta::version_parts(&downgrade.target_version));
    let (Some(current), Some(target)) = (current, target) else { return Ok(()) };
    if current == target {
        return Ok(());
    }
    match lowest(log, cluster).await {
        // Servers may be two minor versions above the target, as a migrated cluster keeps its version.
        Some(_) if below(current) == Some(target) => set(log, target, Some(term)).await,
        Some(_) => Err(Error::DowngradeBadTarget),
        None => Ok(()),
    }
}

/// The downgrade target for `version`; `None` if that is older than the oldest compatible release.
pub(super) fn below((major, minor): Version) -> Option<Version> {
    Some((major, minor.checked_sub(1)?)).filter(|version| *version >= OLDEST_MEMBER)
}

/// The cluster version to set, if any. `lowest` is the lowest server version, if all are known.
fn decide(current: Option<Version>, lowest: Option<Version>, raise: bool) -> Option<Version> {
    match (current, lowest) {
        (None, lowest) => Some(lowest.unwrap_or(PROVISIONAL)),
        (Some(current), Some(lowest)) if current < lowest && (raise || current == PROVISIONAL) => {
            Some(lowest)
        }
        _ => None,
    }
}

async fn lowest(log: &LogClient, cluster: &ClusterView) -> Option<Version> {
    // On an external database no member runs etcd, and some listed members may be gone for good. So this
    // member's own version is used.
    if !log.rules().admits_etcd {
        return meta::version_parts(oxetcd_config::VERSION);
    }
    versions(cluster).await?.into_iter().min()
}

/// The server versions of all members; `None` if any does not respond.
pub(super) async fn versions(cluster: &ClusterView) -> Option<Vec<Version>> {
    let members = cluster.members();
    let me = cluster.member_id();
    let of = |id| async move { Versions::told(id, cluster.ask(id, Versions::question(ASK_TIMEOUT)).await) };
    let others = members.iter().map(|member| member.id).filter(|id| *id != me);
    let versions = join_all(others.map(of)).await;
    let own = meta::version_parts(oxetcd_config::VERSION);
    let versions = versions.into_iter().map(|versions| meta::version_parts(&versions?.server));
    versions.chain([own]).collect()
}

/// Proposes a new cluster version. A leader passes its `term`, so that once deposed it cannot overwrite the
/// version that its successor has set.
async fn set(log: &LogClient, (major, minor): Version, term: Option<u64>) -> Result<(), Error> {
    let ver = format!("{major}.{minor}.0");
    // A new cluster sets its version just before or just after it begins to serve.
    tracing::info!("cluster-version" = ver, terminal.hidden = true, "setting the cluster version");
    let set = ClusterVersionSetRequest { ver };
    let request = InternalRaftRequest { cluster_version_set: Some(set), ..Default::default() };
    let proposal = match term {
        Some(term) => log.submit_in_term(request, term),
        None => log.submit(request),
    };
    proposal?.await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_version_rises_only_on_operator_request() {
        assert_eq!(decide(None, Some((3, 5)), false), Some((3, 5)));
        assert_eq!(decide(None, None, false), Some((3, 0)));
        assert_eq!(decide(Some((3, 0)), None, false), None);
        assert_eq!(decide(Some((3, 0)), Some((3, 7)), false), Some((3, 7)));
        assert_eq!(decide(Some((3, 5)), Some((3, 7)), false), None);
        assert_eq!(decide(Some((3, 5)), Some((3, 7)), true), Some((3, 7)));
        assert_eq!(decide(Some((3, 5)), None, true), None);
        assert_eq!(decide(Some((3, 7)), Some((3, 5)), true), None);
    }
}
