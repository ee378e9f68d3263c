//! A starting member publishes its name and client URLs through the log.
//!
//! Others count it as started from then on, and it serves clients only after that: a client that finds its
//! address in the member list can reach it there.

use super::{
    version_monitor::{PROVISIONAL, Version},
    versions::{OLDEST_MEMBER, refuse_older_than_log},
};
use crate::{
    Error, FatalError, cluster_view::ClusterView, database::Database, log_client::LogClient, tasks::Shutdown,
};
use oxetcd_api::{
    etcdserverpb::{InternalRaftRequest, Request},
    membershippb::{Attributes, ClusterMemberAttrSetRequest},
};
use oxetcd_datadir::Marker;
use oxetcd_machine::{MemberId, meta};
use serde_json::json;
use std::time::Duration;

/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Publishes the name and client URLs, retrying until that succeeds.
///
/// # Errors
/// If the member stops first.
pub(crate) async fn publish(
    database: &Database,
    log: &LogClient,
    cluster: &ClusterView,
    shutdown: &Shutdown,
    name: &str,
    client_urls: &[String],
) -> Result<(), FatalError> {
    #[cfg(feature = "failpoints")]
    crate::overload::background::failpoint("beforePublishing").await;
    let stopped = shutdown.token();
    let removed = shutdown.removed();
    loop {
        let tried = tokio::select! {
            () = stopped.cancelled() => {
                return Err(shutdown.failure().map_or(FatalError::Stopped, FatalError::Failed));
            }
            // A removed member has nothing to publish.
            () = removed.cancelled() => return Ok(()),
            tried = once(log, cluster, shutdown, name, client_urls) => tried,
        };
        match tried {
            Ok(()) => break,
            Err(error) => {
                tracing::warn!(%error, "failed to publish local member to cluster through raft");
                advise_on_ignored_flag(database, log, cluster);
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
    tracing::info!(
        "local-member-id" = format!("{:x}", log.member_id()),
        "cluster-id" = format!("{:x}", cluster.cluster_id()),
        terminal.routine = true,
        "published local member to cluster through raft"
    );
    Ok(())
}

/// Tells the operator how to insist on `--force-new-cluster` if it was ignored and there is still no leader.
/// Startup ignores a repeated flag if other members may have newer writes, although they may be gone for good.
fn advise_on_ignored_flag(database: &Database, log: &LogClient, cluster: &ClusterView) {
    let Some(dir) = database.dir().filter(|_| cluster.voters().len() > 1) else { return };
    if log.progress().leader.is_none() && Marker::Forced.exists(dir) {
        tracing::warn!(
            "--force-new-cluster was ignored, but there is no leader. To insist, stop the other members, delete {} and start again",
            Marker::Forced.path(dir).display()
        );
    }
}

async fn once(
    log: &LogClient,
    cluster: &ClusterView,
    shutdown: &Shutdown,
    name: &str,
    client_urls: &[String],
) -> Result<(), Error> {
    let known = tokio::time::timeout(log.limits().request_timeout, log.read_barrier());
    known.await.map_err(|_| Error::Timeout)??;
    let version = cluster.version();
    let version = version.as_deref().and_then(meta::version_parts);
    if version.is_none_or(|version| version < OLDEST_MEMBER)
        && let Err(older) = refuse_older_than_log(cluster).await
    {
        shutdown.fail(older);
        return Err(Error::Stopped);
    }
    let members = cluster.members();
    if needs_v2(version, members.iter().any(|member| cluster.reads_v2(member.id) == Some(false))) {
        return log.submit_v2(v2_request(log.member_id(), name, client_urls), None)?.await.map(drop);
    }
    let attributes = Attributes { name: name.to_owned(), client_urls: client_urls.to_vec() };
    let set =
        ClusterMemberAttrSetRequest { member_id: log.member_id().get(), member_attributes: Some(attributes) };
    let request = InternalRaftRequest { cluster_member_attr_set: Some(set), ..Default::default() };
    log.submit(request)?.await.map(drop)
}

/// Whether to publish the attributes by a v2 request. Below cluster version 3.5, a member that is down may
/// read no other form. [`PROVISIONAL`] does not count: it says nothing about the members, and etcd 3.7
/// crashes on a v2 request.
fn needs_v2(cluster_version: Option<Version>, has_member_without_v2: bool) -> bool {
    cluster_version.is_some_and(|version| version != PROVISIONAL && version < OLDEST_MEMBER)
        && !has_member_without_v2
}

/// The request that etcd 3.5 and older use: a write to the v2 store.
fn v2_request(id: MemberId, name: &str, client_urls: &[String]) -> Request {
    Request {
        method: Some("PUT".to_owned()),
        path: Some(format!("/0/members/{id:x}/attributes")),
        val: Some(json!({ "name": name, "clientURLs": client_urls }).to_string()),
        ..Request::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_machine::{V2Change, v2_change};
    use prost::Message;

    #[test]
    fn only_known_pre_3_5_cluster_publishes_through_v2() {
        assert!(needs_v2(Some((3, 4)), false) && !needs_v2(Some((3, 4)), true));
        assert!([None, Some((3, 0)), Some((3, 5))].into_iter().all(|version| !needs_v2(version, false)));
    }

    #[test]
    fn v2_publish_request_round_trips() {
        let urls = vec!["http://a:1".to_owned()];
        let request = Request { id: Some(7), ..v2_request(MemberId::new(0xab), "m", &urls) };
        let told = v2_change(&request.encode_to_vec().into());
        assert_eq!(
            told,
            V2Change::Attributes { id: MemberId::new(0xab), name: "m".to_owned(), client_urls: urls }
        );
    }
}
