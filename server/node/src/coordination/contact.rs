//! Logs peers that were never reached: a wrong URL or a closed port looks like a member that is down.

use crate::cluster_view::ClusterView;
use std::{collections::BTreeSet, time::Duration};

/// Time before the first check, and between checks.
const INTERVAL: Duration = Duration::from_secs(5);
/// Number of checks between two warnings about the same member.
const CHECKS_PER_WARNING: usize = 12;

/// Never returns. Once a peer has connected, the transport monitors it.
pub(crate) async fn watch(cluster: &ClusterView) {
    let mut reached = BTreeSet::from([cluster.member_id()]);
    for check in (0..CHECKS_PER_WARNING).cycle() {
        tokio::time::sleep(INTERVAL).await;
        let members = cluster.members();
        reached.extend(members.iter().map(|m| m.id).filter(|id| cluster.connected_since(*id).is_some()));
        for member in members.iter().filter(|member| !reached.contains(&member.id)) {
            if check == 0 {
                tracing::warn!(
                    peer = format!("{:x}", member.id),
                    name = member.name,
                    urls = member.peer_urls.join(","),
                    "a member was never reached since this one started: is it down, or are its peer URLs wrong?"
                );
            }
        }
    }
}
