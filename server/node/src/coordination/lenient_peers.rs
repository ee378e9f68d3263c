//! Warns of peers whose release of etcd checks fewer permissions than this member.
//!
//! Each member checks a transaction's permissions when it applies the entry. An old release applies some that
//! oxetcd and later releases refuse, and the data then diverge. `docs/design/takeover.md` lists the calls and
//! releases.

use super::versions::Versions;
use crate::{cluster_view::ClusterView, database::Database};
use oxetcd_gotext::version::{major_minor, patch};
use oxetcd_machine::MemberId;
use std::{collections::HashSet, time::Duration};

/// For each minor version, the first patch release that accepts and refuses the same entries as oxetcd.
const STRICT_SINCE: [((u64, u64), u64); 2] = [((3, 5), 30), ((3, 6), 11)];
/// The interval between checks of whether authentication is enabled.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between version requests to the peers, any of which may restart with another release.
const ASK_INTERVAL: Duration = Duration::from_secs(30);
const ASK_TIMEOUT: Duration = Duration::from_secs(5);

/// Warns once about each such peer and release while authentication is enabled. Never returns.
pub(crate) async fn watch(database: &Database, cluster: &ClusterView) {
    let mut reported = HashSet::new();
    loop {
        let is_enabled = database.machine().auth().is_enabled();
        if is_enabled {
            report(cluster, &mut reported).await;
        }
        tokio::time::sleep(if is_enabled { ASK_INTERVAL } else { IDLE_INTERVAL }).await;
    }
}

async fn report(cluster: &ClusterView, reported: &mut HashSet<(MemberId, String)>) {
    let members = cluster.members();
    for peer in members.iter().filter(|member| member.id != cluster.member_id()) {
        let Ok(reply) = cluster.ask(peer.id, Versions::question(ASK_TIMEOUT)).await else { continue };
        let Ok(Versions { server, .. }) = serde_json::from_slice(&reply.body) else { continue };
        if is_lenient(&server) && reported.insert((peer.id, server.clone())) {
            tracing::warn!(
                member = format!("{:x}", peer.id),
                server,
                "a peer checks fewer permissions, and may apply a transaction that this member refuses, so their data can \
                 diverge; upgrade it to etcd 3.5.30 or 3.6.11 or finish the move, and compare hashes with etcdctl doctor --move"
            );
        }
    }
}

fn is_lenient(version: &str) -> bool {
    STRICT_SINCE.iter().any(|(minor, since)| {
        major_minor(version) == Some(*minor) && patch(version).is_some_and(|patch| patch < *since)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_before_the_stricter_rules_are_lenient() {
        assert_eq!(["3.5.4", "3.5.29", "3.6.0-rc.1", "3.6.10"].map(is_lenient), [true; 4]);
        assert_eq!(["3.5.30", "3.6.11", "3.7.0", ""].map(is_lenient), [false; 4]);
    }
}
