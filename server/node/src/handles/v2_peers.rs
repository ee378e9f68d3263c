//! Checks that every member can apply v2 log entries, and collects the members' v2 indexes.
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
    peer::{
        PeerRequest,
        routes::{V2_INDEX_HEADER, V2_SUPPORTED},
    },
};
use futures::future::join_all;
use http::StatusCode;
use oxetcd_machine::{Member, MemberId, meta::version_parts};
use std::time::Duration;

/// The first version of etcd without v2 support.
pub(super) const UNSUPPORTED_SINCE: (u64, u64) = (3, 6);
/// A query may take an election timeout, and at least this long.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);

/// What is known about the v2 indexes of the other members.
pub(super) enum PeerIndexes {
    /// They follow from the log alone, because no member can have run etcd 3.6 or later since the last write.
    InStep,
    /// They may differ from this member's. This is the highest that was reported, or 0 if none was.
    UpTo(u64),
    /// The named member would ignore an index in a write. It runs etcd 3.5, or an earlier release of oxetcd.
    Fixed { member: String },
}

/// A member's answer to the query.
enum Support {
    /// It crashes on a v2 entry.
    None,
    /// It applies v2 entries, but ignores the index that they carry.
    Entries,
    /// It also adopts that index. This is its current one.
    Index(u64),
}

/// Fails if some member might be unable to apply a v2 write.
pub(super) async fn check(
    database: &Database,
    log: &LogClient,
    cluster: &ClusterView,
) -> Result<PeerIndexes, Error> {
    let (mut others, in_use, needs_support) = {
        let machine = database.machine();
        let members = machine.members().list();
        let store = machine.v2().lock();
        (members, store.is_in_use(), store.needs_v2_support())
    };
    if needs_support || !log.rules().admits_etcd {
        return Ok(PeerIndexes::InStep);
    }
    others.retain(|other| other.id != log.member_id());
    if in_use {
        return match others.iter().find(|other| cluster.reads_v2(other.id) == Some(false)) {
            Some(unable) => Err(Error::V2Unsupported(name(unable))),
            // This member's index is the right one. Another member may have lost it under etcd.
            None => Ok(PeerIndexes::UpTo(0)),
        };
    }
    let answers = join_all(others.iter().map(|other| ask(log, cluster, other.id))).await;
    let mut highest = 0;
    let mut fixed = None;
    for (other, answer) in others.iter().zip(answers) {
        match answer {
            Some(Support::Index(index)) => highest = highest.max(index),
            Some(Support::Entries) => fixed = Some(name(other)),
            Some(Support::None) => return Err(Error::V2Unsupported(name(other))),
            None => check_silent(cluster, other)?,
        }
    }
    Ok(fixed.map_or(PeerIndexes::UpTo(highest), |member| PeerIndexes::Fixed { member }))
}

/// Judges a member that has not answered by its last response.
fn check_silent(cluster: &ClusterView, member: &Member) -> Result<(), Error> {
    match cluster.reads_v2(member.id) {
        Some(true) => Ok(()),
        Some(false) => Err(Error::V2Unsupported(name(member))),
        // The member has never started. It is checked at its first start, like one that is added later.
        None if member.client_urls.is_empty() => Ok(()),
        None => Err(Error::V2SupportUnknown(name(member))),
    }
}

/// A member's name, or its id if it has published none.
fn name(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

/// Queries member `id`, and returns `None` if it does not respond.
async fn ask(log: &LogClient, cluster: &ClusterView, id: MemberId) -> Option<Support> {
    let timeout = log.leadership().election.max(MIN_TIMEOUT);
    let supported = cluster.ask(id, PeerRequest::get(V2_SUPPORTED).within(timeout)).await.ok()?;
    if supported.status == StatusCode::OK {
        let index =
            supported.headers.get(V2_INDEX_HEADER).and_then(|index| index.to_str().ok()?.parse().ok());
        return Some(index.map_or(Support::Entries, Support::Index));
    }
    let version = cluster.ask(id, PeerRequest::get("/version").within(timeout)).await.ok()?;
    let version: serde_json::Value = serde_json::from_slice(&version.body).ok()?;
    let version = version_parts(version["etcdserver"].as_str()?)?;
    Some(if version < UNSUPPORTED_SINCE { Support::Entries } else { Support::None })
}
