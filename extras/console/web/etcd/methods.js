// The calls that the page makes: the gateway's path, and the gRPC method behind it.

export const METHODS = {
  "kv/range": "KV/Range",
  "kv/txn": "KV/Txn",
  "kv/compaction": "KV/Compact",
  watch: "Watch/Watch",
  "lease/grant": "Lease/LeaseGrant",
  "lease/revoke": "Lease/LeaseRevoke",
  "lease/keepalive": "Lease/LeaseKeepAlive",
  "lease/timetolive": "Lease/LeaseTimeToLive",
  "lease/leases": "Lease/LeaseLeases",
  "cluster/member/list": "Cluster/MemberList",
  "maintenance/alarm": "Maintenance/Alarm",
  "maintenance/status": "Maintenance/Status",
  "maintenance/defragment": "Maintenance/Defragment",
  "maintenance/snapshot": "Maintenance/Snapshot",
  "maintenance/transfer-leadership": "Maintenance/MoveLeader",
  "auth/enable": "Auth/AuthEnable",
  "auth/disable": "Auth/AuthDisable",
  "auth/status": "Auth/AuthStatus",
  "auth/authenticate": "Auth/Authenticate",
  "auth/user/add": "Auth/UserAdd",
  "auth/user/get": "Auth/UserGet",
  "auth/user/list": "Auth/UserList",
  "auth/user/delete": "Auth/UserDelete",
  "auth/user/changepw": "Auth/UserChangePassword",
  "auth/user/grant": "Auth/UserGrantRole",
  "auth/user/revoke": "Auth/UserRevokeRole",
  "auth/role/add": "Auth/RoleAdd",
  "auth/role/get": "Auth/RoleGet",
  "auth/role/list": "Auth/RoleList",
  "auth/role/delete": "Auth/RoleDelete",
  "auth/role/grant": "Auth/RoleGrantPermission",
  "auth/role/revoke": "Auth/RoleRevokePermission",
};

/** The paths that read-only mode allows. */
export const READS = /\b(range|watch|timetolive|leases|list|get|alarm|status|snapshot|authenticate)$/;
