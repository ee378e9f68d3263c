//! Checks that every member can apply v2 log entries.
//!
//! etcd 3.6 and later crash on such an entry, so the other members are queried before the first write; for a
//! member that is down, its last response counts. While the store has visible content, no query is needed:
//! the others send nothing to a member without v2 support (see `oxetcd_peer::PeerHost::has_v2`). Once the
//! store is empty again, such a member may have joined, which its request headers reveal.

use crate::{
    Error,
    cluster_view::ClusterView,
    database::Database,
    log_client::LogClient,
    peer::{PeerRequest, routes::V2_SUPPORTED},
};
use futures::future::join_all;
use http::StatusCode;
use oxetcd_machine::{Member, meta::version_parts};
use std::time::Duration;

/// The first version of etcd without v2 support.
const UNSUPPORTED_SINCE: (u64, u64) = (3, 6);
/// A query may take an election timeout, and at least this long.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Fails if some member might be unable to apply a v2 write.
pub(super) async fn check(database: &Database, log: &LogClient, cluster: &ClusterView) -> Result<(), Error> {
    let (mut others, in_use, needs_support) = {
        let machine = database.machine();
        let members = machine.members().list();
        let store = machine.v2().lock();
        (members, store.is_in_use(), store.needs_v2_support())
    };
    if needs_support || !log.backend().admits_etcd() {
        return Ok(());
    }
    others.retain(|other| other.id != log.member_id());
    if in_use {
        let unable = others.iter().find(|other| cluster.reads_v2(other.id) == Some(false));
        return unable.map_or(Ok(()), |unable| Err(Error::V2Unsupported(name(unable))));
    }
    let queries = others.iter().map(|other| async move {
        match supports_v2(log, cluster, other.id).await.or_else(|| cluster.reads_v2(other.id)) {
            // The member has never started. It is checked at its first start, like one that is added later.
            None if other.client_urls.is_empty() => Ok(()),
            Some(true) => Ok(()),
            Some(false) => Err(Error::V2Unsupported(name(other))),
            None => Err(Error::V2SupportUnknown(name(other))),
        }
    });
    join_all(queries).await.into_iter().collect()
}

/// A member's name, or its id if it has published none.
fn name(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

/// `None` if the member does not respond.
async fn supports_v2(log: &LogClient, cluster: &ClusterView, id: u64) -> Option<bool> {
    let timeout = log.leadership().election.max(MIN_TIMEOUT);
    let supported = cluster.ask(id, PeerRequest::get(V2_SUPPORTED).within(timeout)).await.ok()?;
    if supported.status == StatusCode::OK {
        return Some(true);
    }
    let version = cluster.ask(id, PeerRequest::get("/version").within(timeout)).await.ok()?;
    let version: serde_json::Value = serde_json::from_slice(&version.body).ok()?;
    version_parts(version["etcdserver"].as_str()?).map(|version| version < UNSUPPORTED_SINCE)
}
