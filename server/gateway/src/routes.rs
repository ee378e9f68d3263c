//! Maps paths to gRPC methods. Request and response bodies are always whole messages, so a route needs
//! nothing more.

use oxetcd_api::DESCRIPTORS;
use prost_reflect::{DescriptorPool, MethodDescriptor};
use std::{collections::HashMap, sync::LazyLock};

/// Each path after `/v3/`, with its service and method.
const BINDINGS: &[(&str, &str)] = &[
    ("kv/range", "etcdserverpb.KV/Range"),
    ("kv/put", "etcdserverpb.KV/Put"),
    ("kv/deleterange", "etcdserverpb.KV/DeleteRange"),
    ("kv/txn", "etcdserverpb.KV/Txn"),
    ("kv/compaction", "etcdserverpb.KV/Compact"),
    ("watch", "etcdserverpb.Watch/Watch"),
    ("lease/grant", "etcdserverpb.Lease/LeaseGrant"),
    ("lease/revoke", "etcdserverpb.Lease/LeaseRevoke"),
    ("kv/lease/revoke", "etcdserverpb.Lease/LeaseRevoke"),
    ("lease/keepalive", "etcdserverpb.Lease/LeaseKeepAlive"),
    ("lease/timetolive", "etcdserverpb.Lease/LeaseTimeToLive"),
    ("kv/lease/timetolive", "etcdserverpb.Lease/LeaseTimeToLive"),
    ("lease/leases", "etcdserverpb.Lease/LeaseLeases"),
    ("kv/lease/leases", "etcdserverpb.Lease/LeaseLeases"),
    ("cluster/member/add", "etcdserverpb.Cluster/MemberAdd"),
    ("cluster/member/remove", "etcdserverpb.Cluster/MemberRemove"),
    ("cluster/member/update", "etcdserverpb.Cluster/MemberUpdate"),
    ("cluster/member/list", "etcdserverpb.Cluster/MemberList"),
    ("cluster/member/promote", "etcdserverpb.Cluster/MemberPromote"),
    ("maintenance/alarm", "etcdserverpb.Maintenance/Alarm"),
    ("maintenance/status", "etcdserverpb.Maintenance/Status"),
    ("maintenance/defragment", "etcdserverpb.Maintenance/Defragment"),
    ("maintenance/hash", "etcdserverpb.Maintenance/Hash"),
    ("maintenance/hashkv", "etcdserverpb.Maintenance/HashKV"),
    ("maintenance/snapshot", "etcdserverpb.Maintenance/Snapshot"),
    ("maintenance/transfer-leadership", "etcdserverpb.Maintenance/MoveLeader"),
    ("maintenance/downgrade", "etcdserverpb.Maintenance/Downgrade"),
    ("auth/enable", "etcdserverpb.Auth/AuthEnable"),
    ("auth/disable", "etcdserverpb.Auth/AuthDisable"),
    ("auth/status", "etcdserverpb.Auth/AuthStatus"),
    ("auth/authenticate", "etcdserverpb.Auth/Authenticate"),
    ("auth/user/add", "etcdserverpb.Auth/UserAdd"),
    ("auth/user/get", "etcdserverpb.Auth/UserGet"),
    ("auth/user/list", "etcdserverpb.Auth/UserList"),
    ("auth/user/delete", "etcdserverpb.Auth/UserDelete"),
    ("auth/user/changepw", "etcdserverpb.Auth/UserChangePassword"),
    ("auth/user/grant", "etcdserverpb.Auth/UserGrantRole"),
    ("auth/user/revoke", "etcdserverpb.Auth/UserRevokeRole"),
    ("auth/role/add", "etcdserverpb.Auth/RoleAdd"),
    ("auth/role/get", "etcdserverpb.Auth/RoleGet"),
    ("auth/role/list", "etcdserverpb.Auth/RoleList"),
    ("auth/role/delete", "etcdserverpb.Auth/RoleDelete"),
    ("auth/role/grant", "etcdserverpb.Auth/RoleGrantPermission"),
    ("auth/role/revoke", "etcdserverpb.Auth/RoleRevokePermission"),
    ("lock/lock", "v3lockpb.Lock/Lock"),
    ("lock/unlock", "v3lockpb.Lock/Unlock"),
    ("election/campaign", "v3electionpb.Election/Campaign"),
    ("election/proclaim", "v3electionpb.Election/Proclaim"),
    ("election/leader", "v3electionpb.Election/Leader"),
    ("election/observe", "v3electionpb.Election/Observe"),
    ("election/resign", "v3electionpb.Election/Resign"),
];

/// A method and its types.
pub(super) struct Route {
    /// The gRPC path.
    pub(super) grpc_path: String,
    /// The method descriptor.
    pub(super) method: MethodDescriptor,
}

/// All routes, built on the first request: most members never get one.
static ROUTES: LazyLock<HashMap<&'static str, Route>> = LazyLock::new(|| {
    let Ok(pool) = DescriptorPool::decode(DESCRIPTORS) else { return HashMap::new() };
    BINDINGS.iter().filter_map(|(path, method)| Some((*path, route(&pool, method)?))).collect()
});

fn route(pool: &DescriptorPool, name: &str) -> Option<Route> {
    let (service, method) = name.split_once('/')?;
    let method = pool.get_service_by_name(service)?.methods().find(|found| found.name() == method)?;
    Some(Route { grpc_path: format!("/{name}"), method })
}

/// The part of `path` after `/v3/`, or after the older `/v3beta/`.
pub(super) fn strip_version(path: &str) -> Option<&str> {
    path.strip_prefix("/v3/").or_else(|| path.strip_prefix("/v3beta/"))
}

/// The route of a path after `/v3/`.
pub(super) fn find(path: &str) -> Option<&'static Route> {
    ROUTES.get(path)
}

/// The gateway's path for the path of a gRPC method.
pub(super) fn of_method(grpc_path: &str) -> Option<http::Uri> {
    let (path, _) = BINDINGS.iter().find(|(_, method)| grpc_path.strip_prefix('/') == Some(method))?;
    format!("/v3/{path}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{BINDINGS, find};

    #[test]
    fn every_binding_has_its_method() {
        for (path, method) in BINDINGS {
            assert_eq!(find(path).map(|route| route.grpc_path.clone()), Some(format!("/{method}")), "{path}");
        }
    }
}
