//! Downgrade to the previous version: requested by an operator, carried out by the leader.
//!
//! 1. An operator enables it, through the log. From then on the cluster version is never raised, and the
//!    leader ([`super::version_monitor`]) lowers it by one minor version.
//! 2. The operator replaces the binaries one by one.
//! 3. When all members run the older version, the leader ends the downgrade ([`watch`]).
//!
//! Cancelling earlier restores the previous cluster version, provided that all members support it.

use super::version_monitor::{self, Version};
use crate::{Error, cluster_view::ClusterView, log_client::LogClient};
use oxetcd_api::{etcdserverpb::InternalRaftRequest, membershippb::DowngradeInfoSetRequest};
use oxetcd_machine::meta;
use std::{sync::Arc, time::Duration};

/// Checks that the cluster can be downgraded to `target`. Returns the cluster version as `major.minor`.
///
/// # Errors
/// If the target is invalid or a downgrade is already in progress.
pub(crate) async fn validate(log: &LogClient, cluster: &ClusterView, target: &str) -> Result<String, Error> {
    check(log, cluster, target).await.map(|(_, current)| current)
}

/// Starts a downgrade to `target`. Returns the cluster version as `major.minor`.
///
/// # Errors
/// If the target is invalid or a downgrade is already in progress.
pub(crate) async fn enable(log: &LogClient, cluster: &ClusterView, target: &str) -> Result<String, Error> {
    let begun = async {
        let ((major, minor), _) = check(log, cluster, target).await?;
        set(log, DowngradeInfoSetRequest { enabled: true, ver: format!("{major}.{minor}.0") }).await
    };
    begun.await.inspect_err(|error| {
        tracing::warn!(%error, "reject downgrade request");
    })?;
    Ok(major_minor(cluster.version()).unwrap_or_default())
}

/// Cancels the downgrade. Returns the cluster version as `major.minor`, even on failure, as etcd does.
pub(crate) async fn cancel(log: &Arc<LogClient>, cluster: &Arc<ClusterView>) -> String {
    match end(log, cluster).await {
        Ok(Ended::Lowered((major, minor))) => {
            // This queries every member's version; the client that cancelled does not wait for it.
            let log = log.clone();
            let cluster = cluster.clone();
            let raise = async move {
                if let Err(error) =
                    version_monitor::raise_up_to(&log, &cluster, (major, minor.saturating_add(1))).await
                {
                    tracing::warn!(%error, "failed to restore the cluster version after cancelling the downgrade");
                }
            };
            crate::tasks::job("version-raise", raise, async {});
        }
        Ok(Ended::Unchanged) => {}
        Ok(Ended::Nothing) => {
            let error = "etcdserver: no inflight downgrade job";
            tracing::warn!(error, "failed to cancel downgrade");
        }
        Err(error) => tracing::warn!(%error, "failed to cancel downgrade"),
    }
    major_minor(cluster.version()).unwrap_or_default()
}

/// Ends completed downgrades. Returns only if `interval` is zero, which disables this.
pub(crate) async fn watch(log: &LogClient, cluster: &ClusterView, interval: Duration) {
    if interval.is_zero() {
        return;
    }
    loop {
        tokio::time::sleep(interval).await;
        if let Err(error) = end_if_done(log, cluster).await {
            tracing::warn!(%error, "failed to end the downgrade");
        }
    }
}

/// Ends the downgrade if this member is the leader and all members run the target version.
async fn end_if_done(log: &LogClient, cluster: &ClusterView) -> Result<(), Error> {
    if log.progress().leader != Some(log.member_id()) {
        return Ok(());
    }
    let Some(downgrade) = cluster.downgrade() else { return Ok(()) };
    let target = meta::version_parts(&downgrade.target_version);
    let Some(versions) = version_monitor::versions(cluster).await else { return Ok(()) };
    if versions.into_iter().all(|version| Some(version) == target) {
        tracing::info!("cluster-version" = downgrade.target_version, "the cluster has been downgraded");
        end(log, cluster).await?;
    }
    Ok(())
}

/// The state in which a downgrade was ended.
enum Ended {
    /// No downgrade was in progress.
    Nothing,
    /// The cluster version had not been lowered yet.
    Unchanged,
    /// The cluster's version had been lowered to this one.
    Lowered(Version),
}

/// Ends the downgrade, if one is in progress.
async fn end(log: &LogClient, cluster: &ClusterView) -> Result<Ended, Error> {
    log.read_barrier().await?;
    let (version, downgrade) = cluster.version_and_downgrade();
    let Some(downgrade) = downgrade else { return Ok(Ended::Nothing) };
    set(log, DowngradeInfoSetRequest::default()).await?;
    let current = version.as_deref().and_then(meta::version_parts);
    let lowered = meta::version_parts(&downgrade.target_version).filter(|target| current == Some(*target));
    Ok(lowered.map_or(Ended::Unchanged, Ended::Lowered))
}

async fn set(log: &LogClient, set: DowngradeInfoSetRequest) -> Result<(), Error> {
    let request = InternalRaftRequest { downgrade_info_set: Some(set), ..Default::default() };
    log.submit(request)?.await.map(drop)
}

/// Validates `target`. Returns it parsed, and the cluster version as `major.minor`.
async fn check(log: &LogClient, cluster: &ClusterView, target: &str) -> Result<(Version, String), Error> {
    let target = parse(target).ok_or(Error::DowngradeBadVersion)?;
    let current = major_minor(cluster.version());
    let current = current.ok_or(Error::ClusterVersionUnavailable)?;
    // Apply what other members have already committed.
    log.read_barrier().await?;
    let (version, downgrade) = cluster.version_and_downgrade();
    let from = version.as_deref().and_then(meta::version_parts);
    if from.and_then(version_monitor::below) != Some(target) {
        return Err(Error::DowngradeBadTarget);
    }
    if downgrade.is_some() {
        return Err(Error::DowngradeInProgress);
    }
    Ok((target, current))
}

/// Formats a cluster version as `major.minor`.
fn major_minor(version: Option<String>) -> Option<String> {
    let (major, minor) = meta::version_parts(&version?)?;
    Some(format!("{major}.{minor}"))
}

/// Major and minor of `3.6`, `3.6.0`, or `3.6.0-rc.1+build`.
fn parse(text: &str) -> Option<Version> {
    parse_full(text).or_else(|| parse_full(&format!("{text}.0")))
}

fn parse_full(text: &str) -> Option<Version> {
    let (text, build) = text.split_once('+').unwrap_or((text, ""));
    let (text, before) = text.split_once('-').unwrap_or((text, ""));
    let plain = |letter: char| letter.is_ascii_alphanumeric() || letter == '-' || letter == '.';
    if !build.chars().chain(before.chars()).all(plain) {
        return None;
    }
    let number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit()).then(|| part.parse().ok());
    let mut parts = text.splitn(3, '.').map(|part| number(part).flatten());
    let major: u64 = parts.next()??;
    let minor: u64 = parts.next()??;
    let _patch: u64 = parts.next()??;
    Some((major, minor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_versions_with_or_without_a_patch() {
        for (text, parsed) in [
            ("3.6", Some((3, 6))),
            ("3.6.0", Some((3, 6))),
            ("3.6.17", Some((3, 6))),
            ("3.6.1-rc.0+x", Some((3, 6))),
            ("", None),
            ("3", None),
            ("v3.6", None),
            ("3.6.x", None),
            ("3.6-rc", None),
            ("3.6.0-r_c", None),
            ("3.6.0.0", None),
            ("3..6", None),
            ("99999999999999999999.1.1", None),
        ] {
            assert_eq!(parse(text), parsed, "{text:?}");
        }
    }
}
