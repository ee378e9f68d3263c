//! What members say to each other through the log: the cluster's version, their names, a downgrade. Only members
//! propose these, and nothing in them is refused.

use crate::{Downgrade, Members, kind::Request, meta};
use oxetcd_storage::Step;
use oxetcd_v2::Elsewhere;

/// Applies such a request, and returns what the v2 tree counts of it.
pub(crate) fn apply(members: &Members, step: &Step<'_>, request: Request<'_>) -> &'static [Elsewhere] {
    match request {
        Request::ClusterVersionSet(set) => {
            meta::follow_cluster_version(step, &set.ver);
            members.set_cluster_version(step, set.ver.clone());
            &[Elsewhere::Set]
        }
        Request::ClusterMemberAttrSet(set) => {
            let attributes = set.member_attributes.clone().unwrap_or_default();
            let known = members.set_attributes(step, set.member_id, attributes.name, attributes.client_urls);
            if known { &[Elsewhere::Set] } else { &[] }
        }
        Request::DowngradeInfoSet(set) => {
            members.set_downgrade(step, Downgrade::of(set.enabled, set.ver.clone()));
            &[]
        }
        _ => &[],
    }
}
