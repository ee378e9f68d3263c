//! Compares the settings with the stored member list, which overrides them once a member has data.

use oxetcd_config::{Config, Url};
use oxetcd_machine::{Member, MemberId};
use std::collections::BTreeSet;

/// The default of `--initial-advertise-peer-urls`. A restart without that flag asks for no URL.
const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// The contradictions between the settings of member `id` and its stored list of `members`.
pub fn warnings(config: &Config, id: MemberId, members: &[Member]) -> Vec<String> {
    // A member that is joining is not in its own list yet.
    let Some(record) = members.iter().find(|member| member.id == id) else { return Vec::new() };
    let alone = if members.len() == 1 { unexpectedly_alone(config) } else { None };
    other_peer_urls(config, record).into_iter().chain(alone).collect()
}

fn other_peer_urls(config: &Config, record: &Member) -> Option<String> {
    let advertised: BTreeSet<_> = config.cluster.advertise_peer.iter().map(Url::as_str).collect();
    let stored: BTreeSet<_> = record.peer_urls.iter().map(String::as_str).collect();
    let is_default = advertised.iter().all(|url| *url == DEFAULT_PEER_URL);
    // An extra that manages the membership updates the list itself.
    if advertised == stored || is_default || config.delegated.membership {
        return None;
    }
    let advertised = Vec::from_iter(advertised).join(",");
    Some(format!(
        "--initial-advertise-peer-urls is {advertised}, but peers use {} from the member list. If this member has \
         moved, run `etcdctl member update {:x} --peer-urls {advertised}`",
        record.peer_urls.join(","),
        record.id
    ))
}

/// Warns a cluster's only member whose settings name others. Each of those may be a cluster of its own too.
fn unexpectedly_alone(config: &Config) -> Option<String> {
    let named = config.cluster.members().ok()?.len();
    if named < 2 || config.delegated.bootstraps_alone || config.member.force_new_cluster {
        return None;
    }
    Some(format!(
        "--initial-cluster names {named} members, but the stored member list has only this one, so it serves as a \
         cluster of its own. That is expected after --force-new-cluster or `etcdctl member remove`"
    ))
}
