//! Which server versions are compatible within one cluster.
//!
//! Every member reads the log, so it must hold nothing that one of them cannot read: etcd 3.4 and older
//! crash, again at each startup, on the requests with which newer members publish their names. A member that
//! finds such a peer refuses to take part, before it has changed anything.

use crate::{
    FatalError, MembershipError,
    cluster_view::ClusterView,
    peer::{PeerClient, PeerRequest, PeerRequestError, PeerResponse},
};
use futures::future::join_all;
use http::StatusCode;
use oxetcd_machine::{Member, MemberId, meta};
use serde::Deserialize;
use std::time::Duration;

/// The supported cluster versions.
const CLUSTER_VERSIONS: std::ops::RangeInclusive<(u64, u64)> = (3, 0)..=(3, 7);
/// The oldest server version that can apply our entries for member attributes and the cluster version.
pub(super) const OLDEST_MEMBER: (u64, u64) = (3, 5);
/// Timeout for a member's response. A member that is part of a quorum responds at once.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The response of `/version`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Versions {
    /// The server version.
    #[serde(rename = "etcdserver")]
    pub(crate) server: String,
    /// The cluster version, or `not_decided`.
    #[serde(rename = "etcdcluster")]
    pub(crate) cluster: String,
}

impl Versions {
    /// Whether this binary can be in one cluster with a member of these versions; `None` while its cluster
    /// has no version.
    fn compatible(&self) -> Option<bool> {
        let cluster = meta::version_parts(&self.cluster)?;
        let program = meta::version_parts(&self.server);
        Some(CLUSTER_VERSIONS.contains(&cluster) && program >= Some(OLDEST_MEMBER))
    }

    /// The request for `/version`.
    pub(crate) fn question(timeout: Duration) -> PeerRequest {
        PeerRequest::get("/version").within(timeout)
    }

    /// Parses the response of member `id`. Logs a failure and returns `None`.
    pub(crate) fn told(id: MemberId, answer: Result<PeerResponse, PeerRequestError>) -> Option<Versions> {
        let failed =
            |error: String| tracing::warn!(member = format!("{id:x}"), error, "failed to get version");
        match answer {
            Ok(reply) if reply.status == StatusCode::OK => {
                serde_json::from_slice(&reply.body).map_err(|error| failed(error.to_string())).ok()
            }
            Ok(reply) => {
                failed(reply.status.to_string());
                None
            }
            Err(error) => {
                failed(error.to_string());
                None
            }
        }
    }
}

/// Requires that at least one peer reports a cluster version, and that all reported versions are supported.
/// Unreachable peers are skipped.
pub async fn check_versions(
    client: &PeerClient,
    members: &[Member],
    me: MemberId,
    timeout: Duration,
) -> Result<(), FatalError> {
    let mut told = false;
    for member in members.iter().filter(|member| member.id != me) {
        let answer = client.ask_any(&member.peer_urls, &Versions::question(timeout)).await;
        let Some(versions) = Versions::told(member.id, answer) else { continue };
        match versions.compatible() {
            None => continue,
            Some(true) => {}
            Some(false) => {
                let id = format!("{:x}", member.id);
                tracing::warn!(
                    member = id,
                    server = versions.server,
                    cluster = versions.cluster,
                    "version is not compatible"
                );
                return Err(MembershipError::IncompatibleVersion.into());
            }
        }
        told = true;
    }
    if told { Ok(()) } else { Err(MembershipError::IncompatibleVersion.into()) }
}

/// Checks that every reachable one of `members` is new enough to apply our entries.
///
/// # Errors
/// Names the member, and what to do.
pub(super) async fn refuse_older(client: &PeerClient, members: &[Member]) -> Result<(), FatalError> {
    let question = Versions::question(ASK_TIMEOUT);
    let asked = members.iter().map(|member| async {
        let reply = client.ask_any(&member.peer_urls, &question).await.ok()?;
        let versions: Versions = serde_json::from_slice(&reply.body).ok()?;
        too_old(&versions.server).then(|| older(member, &versions.server))
    });
    join_all(asked).await.into_iter().flatten().next().map_or(Ok(()), |cause| Err(cause.into()))
}

/// Like [`refuse_older`], for the current membership of a running member.
///
/// # Errors
/// As [`refuse_older`].
pub(super) async fn refuse_older_than_log(cluster: &ClusterView) -> Result<(), FatalError> {
    let me = cluster.member_id();
    let others = cluster.members().into_iter().filter(|member| member.id != me);
    let asked = others.map(|member| async move {
        let reply = cluster.ask(member.id, Versions::question(ASK_TIMEOUT)).await.ok()?;
        let versions: Versions = serde_json::from_slice(&reply.body).ok()?;
        too_old(&versions.server).then(|| older(&member, &versions.server))
    });
    join_all(asked).await.into_iter().flatten().next().map_or(Ok(()), |cause| Err(cause.into()))
}

fn too_old(program: &str) -> bool {
    meta::version_parts(program).is_some_and(|program| program < OLDEST_MEMBER)
}

fn older(member: &Member, version: &str) -> MembershipError {
    MembershipError::MemberTooOld {
        id: member.id,
        peer_urls: member.peer_urls.clone(),
        version: version.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_requires_compatible_peer_versions() {
        let cases = [
            (r#"{"etcdserver":"3.5.1","etcdcluster":"3.5.0"}"#, Some(true)),
            (r#"{"etcdserver":"3.7.1","etcdcluster":"3.0.0","storage":"unknown"}"#, Some(true)),
            (r#"{"etcdserver":"3.7.1","etcdcluster":"not_decided"}"#, None),
            (r#"{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}"#, Some(false)),
            (r#"{"etcdserver":"3.8.0","etcdcluster":"3.8.0"}"#, Some(false)),
            (r#"{"etcdcluster":"3.5.0"}"#, Some(false)),
        ];
        for (json, compatible) in cases {
            let reply =
                PeerResponse { status: StatusCode::OK, headers: Default::default(), body: json.into() };
            let versions = Versions::told(MemberId::new(1), Ok(reply)).expect("JSON");
            assert_eq!(versions.compatible(), compatible, "{json}");
        }
    }
}
