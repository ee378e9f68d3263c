//! What a client may do under `--namespace`, apart from using its keys.
//!
//! Only the calls that are known to be harmless reach a member. Snapshots, compactions, administration, and
//! the Lock and Election services would all act outside the prefix.

use super::upstream::{Upstream, status};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        AlarmRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
        alarm_request::AlarmAction,
    },
};
use prost::Message;
use tonic::{Status, metadata::MetadataMap};

/// The calls that are forwarded as they are.
const HARMLESS: [&str; 5] = [
    "/etcdserverpb.Auth/Authenticate",
    "/etcdserverpb.Auth/AuthStatus",
    "/etcdserverpb.Lease/LeaseGrant",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Maintenance/Status",
];
/// How many leases a listing examines at once.
const CONCURRENT_LEASES: usize = 32;

/// Whether the call at `path` may be forwarded without a look at its request.
pub(super) fn is_harmless(path: &str) -> bool {
    HARMLESS.contains(&path) || path.starts_with("/grpc.health.") || path.starts_with("/grpc.reflection.")
}

/// The error for any other call.
pub(super) fn refusal(what: &str) -> Status {
    Status::permission_denied(format!(
        "{what} would act outside the proxy's --namespace; send it to a member"
    ))
}

/// Lists the alarms, as health checks do.
pub(super) async fn alarms(
    upstream: &Upstream,
    metadata: MetadataMap,
    request: AlarmRequest,
) -> Result<Bytes, Status> {
    if request.action != AlarmAction::Get as i32 {
        return Err(refusal("changing an alarm"));
    }
    encoded(upstream.client_for(&metadata).alarm(request).await)
}

/// Returns only the lease's keys inside the namespace, without its prefix.
pub(super) async fn time_to_live(
    upstream: &Upstream,
    metadata: MetadataMap,
    request: LeaseTimeToLiveRequest,
) -> Result<Bytes, Status> {
    encoded(upstream.keys_for(&metadata).lease_time_to_live(request).await)
}

/// Revokes a lease, unless that would delete keys outside the namespace.
pub(super) async fn revoke(
    upstream: &Upstream,
    metadata: MetadataMap,
    request: LeaseRevokeRequest,
) -> Result<Bytes, Status> {
    if !keys_of(upstream, &metadata, request.id).await?.iter().all(|key| upstream.is_in_namespace(key)) {
        return Err(refusal("revoking this lease"));
    }
    encoded(upstream.client_for(&metadata).lease_revoke(request).await)
}

/// Lists the leases whose keys are in the namespace. One without keys could be any tenant's, and is left out.
pub(super) async fn leases(
    upstream: &Upstream,
    metadata: MetadataMap,
    request: LeaseLeasesRequest,
) -> Result<Bytes, Status> {
    let mut list =
        upstream.client_for(&metadata).lease_leases(request).await.map_err(|error| status(&error))?;
    let metadata = &metadata;
    let checks = stream::iter(list.leases).map(|lease| async move {
        let keys = keys_of(upstream, metadata, lease.id).await?;
        let is_own = !keys.is_empty() && keys.iter().all(|key| upstream.is_in_namespace(key));
        Ok::<_, Status>(is_own.then_some(lease))
    });
    let checked: Vec<_> = checks.buffered(CONCURRENT_LEASES).try_collect().await?;
    list.leases = checked.into_iter().flatten().collect();
    encoded(Ok(list))
}

/// All keys of a lease, with their prefixes.
async fn keys_of(upstream: &Upstream, metadata: &MetadataMap, id: LeaseId) -> Result<Vec<Bytes>, Status> {
    let lease =
        upstream.client_for(metadata).lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true }).await;
    Ok(lease.map_err(|error| status(&error))?.keys)
}

fn encoded(response: Result<impl Message, oxetcd_client::Error>) -> Result<Bytes, Status> {
    Ok(response.map_err(|error| status(&error))?.encode_to_vec().into())
}
