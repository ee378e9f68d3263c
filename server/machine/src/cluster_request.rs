//! Applies cluster requests: the cluster version, member attributes and downgrades. Only members propose them, and they
//! never fail.

use crate::{Downgrade, Members, kind::Request};
use oxetcd_storage::Step;
use oxetcd_v2::Elsewhere;

/// Applies a cluster request, and returns the changes that advance the v2 index.
pub(crate) fn apply(members: &Members, step: &Step<'_>, request: Request<'_>) -> &'static [Elsewhere] {
    match request {
        Request::ClusterVersionSet(set) => {
            members.set_versions(step, set.ver.clone());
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
