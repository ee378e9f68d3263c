//! What autopilot checks when a member has reached its cluster.

use super::{
    MemberFiles, initial_members, sorted,
    survey::{seeds, survey},
};
use crate::{AutopilotConfig, error::AutopilotError};
use oxetcd_autopilot::Record;
use oxetcd_config::Config;
use oxetcd_node::{FatalError, Host};
use std::collections::BTreeSet;

/// Checks whether autopilot has replaced this member, and otherwise clears its request for a replacement.
/// Call it once the member has published its attributes, or has learned of its removal.
///
/// # Errors
/// If the member was removed, but not by an operator, and so must join again.
pub async fn joined(autopilot: &AutopilotConfig, config: &Config, host: &Host) -> Result<(), FatalError> {
    let node = host.node();
    let files = MemberFiles::of(config);
    let record = files.load()?.unwrap_or_default();
    if host.is_removed() {
        let is_replaced = record.has_applied || has_successor(config, host, record).await;
        return if is_replaced {
            Err(AutopilotError::Replaced { id: node.member_id() }.into())
        } else {
            Ok(())
        };
    }
    if node.cluster().members().len() > 1
        && initial_members(autopilot, config).is_ok_and(|all| all == [&*config.member.name])
    {
        tracing::warn!(
            "this member is the only initial member that it lists, and could bootstrap a second cluster if it lost its data: list the other \
             members in --initial-cluster, and set --initial-cluster-state=existing"
        );
    }
    if record.has_applied { files.save(&Record { has_applied: false, ..record }) } else { Ok(()) }
}

/// Whether the cluster lists this name and these URLs under another id, which happens if the data directory
/// is rolled back to a state from before the member was replaced.
async fn has_successor(config: &Config, host: &Host, record: Record) -> bool {
    let mut urls = BTreeSet::from_iter(record.peer_urls);
    let own_urls = sorted(&config.cluster.advertise_peer);
    urls.extend(seeds(config).await.into_keys());
    let (answers, _) = survey(host.peer_client(), &urls).await;
    let lists = answers.iter().filter_map(|answer| answer.report.running.as_ref());
    let current = lists.filter(|seen| {
        seen.cluster_id == host.node().cluster_id().get()
            && seen.removed.contains(&host.node().member_id().get())
    });
    current
        .flat_map(|seen| &seen.members)
        .any(|its| its.name == config.member.name && its.peer_urls == own_urls)
}
