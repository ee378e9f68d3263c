//! Extracts the names in a request for the audit log. Values and other possible secrets are not read.

use super::{
    fields,
    line::{id, name, number},
};
use oxetcd_api::etcdserverpb::{
    AlarmRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest,
    AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest, AuthUserGrantRoleRequest,
    AuthUserRevokeRoleRequest, AuthenticateRequest, CompactionRequest, DowngradeRequest, LeaseGrantRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, MoveLeaderRequest, RequestOp, TxnRequest, WatchRequest, request_op::Request,
    watch_request::RequestUnion,
};
use oxetcd_api::v3electionpb::ResignRequest;
use prost::Message;

/// Fields of requests about keys.
const KEY: u32 = 1;
const RANGE_END: u32 = 2;
/// A put's lease.
const LEASE: u32 = 3;
/// Fields of requests for a lock or an election.
const NAME: u32 = 1;
const NAME_LEASE: u32 = 2;

/// Appends the fields of the encoded `request` of the method at `path`. A malformed request adds nothing.
/// `branches` are those of [`oxetcd_node::Written`], or empty if it is unknown which ran.
pub(super) fn push(lines: &mut Vec<u8>, path: &str, request: &[u8], branches: &[bool]) {
    if request.is_empty() {
        return;
    }
    match path.rsplit('/').next().unwrap_or(path) {
        // Frequent calls are scanned for their keys rather than decoded.
        "Range" | "RangeStream" | "DeleteRange" => {
            keys(lines, fields::bytes(request, KEY), fields::bytes(request, RANGE_END));
        }
        "Put" => {
            keys(lines, fields::bytes(request, KEY), &[]);
            id(lines, "lease", fields::number(request, LEASE));
        }
        "Txn" => decoded(lines, request, |lines, request| txn(lines, request, branches)),
        "Compact" => decoded(lines, request, |lines, compaction: CompactionRequest| {
            number(lines, "revision", compaction.revision);
        }),
        "Watch" | "CreateWatcher" => decoded(lines, request, watch),
        "Lock" | "Campaign" | "Leader" | "Observe" => {
            keys(lines, fields::bytes(request, NAME), &[]);
            id(lines, "lease", fields::number(request, NAME_LEASE));
        }
        "Unlock" => keys(lines, fields::bytes(request, KEY), &[]),
        // A proclamation has the same fields, and a value.
        "Resign" | "Proclaim" => decoded(lines, request, |lines, resign: ResignRequest| {
            let leader = resign.leader.unwrap_or_default();
            keys(lines, &leader.key, &[]);
            name(lines, "election", &leader.name);
            id(lines, "lease", leader.lease.cast_unsigned());
        }),
        "Downgrade" => decoded(lines, request, |lines, downgrade: DowngradeRequest| {
            name(lines, "action", downgrade.action().as_str_name().as_bytes());
            name(lines, "version", downgrade.version.as_bytes());
        }),
        method => administrative(lines, method, request),
    }
}

fn decoded<T: Message + Default>(lines: &mut Vec<u8>, request: &[u8], append: impl FnOnce(&mut Vec<u8>, T)) {
    if let Ok(request) = T::decode(request) {
        append(lines, request);
    }
}

fn keys(lines: &mut Vec<u8>, key: &[u8], range_end: &[u8]) {
    name(lines, "key", key);
    if !range_end.is_empty() {
        name(lines, "range_end", range_end);
    }
}

fn watch(lines: &mut Vec<u8>, request: WatchRequest) {
    if let Some(RequestUnion::CreateRequest(create)) = request.request_union {
        keys(lines, &create.key, &create.range_end);
        number(lines, "start_revision", create.start_revision);
    }
}

/// Appends the comparisons and the operations that ran. If that is unknown, appends those of all branches.
fn txn(lines: &mut Vec<u8>, txn: TxnRequest, branches: &[bool]) {
    let mut compares = Vec::new();
    lines.extend_from_slice(b",\"operations\":[");
    ops(lines, &mut compares, &txn, &mut branches.iter());
    if !compares.is_empty() {
        lines.extend_from_slice(b"],\"compares\":[");
        lines.extend_from_slice(&compares);
    }
    lines.push(b']');
}

fn ops(
    lines: &mut Vec<u8>,
    compares: &mut Vec<u8>,
    txn: &TxnRequest,
    branches: &mut std::slice::Iter<'_, bool>,
) {
    for compare in &txn.compare {
        op(compares, "compare", &compare.key, &compare.range_end);
    }
    let succeeded = branches.next().copied();
    let success = txn.success.iter().filter(|_| succeeded != Some(false));
    let failure = txn.failure.iter().filter(|_| succeeded != Some(true));
    for request in success.chain(failure).filter_map(|RequestOp { request }| request.as_ref()) {
        match request {
            Request::RequestRange(range) => op(lines, "range", &range.key, &range.range_end),
            Request::RequestPut(put) => op(lines, "put", &put.key, &[]),
            Request::RequestDeleteRange(delete) => op(lines, "delete", &delete.key, &delete.range_end),
            Request::RequestTxn(inner) => ops(lines, compares, inner, branches),
        }
    }
}

fn op(list: &mut Vec<u8>, kind: &str, key: &[u8], range_end: &[u8]) {
    if list.last() == Some(&b'}') {
        list.push(b',');
    }
    list.extend_from_slice(b"{\"operation\":\"");
    list.extend_from_slice(kind.as_bytes());
    list.push(b'"');
    keys(list, key, range_end);
    list.push(b'}');
}

fn user(lines: &mut Vec<u8>, user: &str) {
    name(lines, "of_user", user.as_bytes());
}

fn role(lines: &mut Vec<u8>, role: &str) {
    name(lines, "of_role", role.as_bytes());
}

/// Appends the fields of a request about leases, members, users or roles.
fn administrative(lines: &mut Vec<u8>, method: &str, request: &[u8]) {
    match method {
        "LeaseGrant" => decoded(lines, request, |lines, grant: LeaseGrantRequest| {
            id(lines, "lease", grant.id.cast_unsigned());
            number(lines, "ttl_s", grant.ttl);
        }),
        "LeaseRevoke" | "LeaseKeepAlive" => decoded(lines, request, |lines, revoke: LeaseRevokeRequest| {
            id(lines, "lease", revoke.id.cast_unsigned());
        }),
        "LeaseTimeToLive" => decoded(lines, request, |lines, asked: LeaseTimeToLiveRequest| {
            id(lines, "lease", asked.id.cast_unsigned());
        }),
        "Alarm" => decoded(lines, request, |lines, alarm: AlarmRequest| {
            name(lines, "action", alarm.action().as_str_name().as_bytes());
            name(lines, "alarm", alarm.alarm().as_str_name().as_bytes());
            id(lines, "of_member", alarm.member_id);
        }),
        "MoveLeader" => {
            decoded(lines, request, |lines, to: MoveLeaderRequest| id(lines, "of_member", to.target_id))
        }
        "MemberAdd" => decoded(lines, request, |lines, add: MemberAddRequest| urls(lines, &add.peer_ur_ls)),
        "MemberRemove" => {
            decoded(lines, request, |lines, old: MemberRemoveRequest| id(lines, "of_member", old.id))
        }
        "MemberPromote" => {
            decoded(lines, request, |lines, up: MemberPromoteRequest| id(lines, "of_member", up.id))
        }
        "MemberUpdate" => decoded(lines, request, |lines, update: MemberUpdateRequest| {
            id(lines, "of_member", update.id);
            urls(lines, &update.peer_ur_ls);
        }),
        "Authenticate" => {
            decoded(lines, request, |lines, login: AuthenticateRequest| user(lines, &login.name))
        }
        "UserAdd" => decoded(lines, request, |lines, add: AuthUserAddRequest| user(lines, &add.name)),
        "UserGet" => decoded(lines, request, |lines, get: AuthUserGetRequest| user(lines, &get.name)),
        "UserDelete" => {
            decoded(lines, request, |lines, delete: AuthUserDeleteRequest| user(lines, &delete.name))
        }
        "UserChangePassword" => decoded(lines, request, |lines, change: AuthUserChangePasswordRequest| {
            user(lines, &change.name);
        }),
        "UserGrantRole" => decoded(lines, request, |lines, grant: AuthUserGrantRoleRequest| {
            user(lines, &grant.user);
            role(lines, &grant.role);
        }),
        "UserRevokeRole" => decoded(lines, request, |lines, revoke: AuthUserRevokeRoleRequest| {
            user(lines, &revoke.name);
            role(lines, &revoke.role);
        }),
        "RoleAdd" => decoded(lines, request, |lines, add: AuthRoleAddRequest| role(lines, &add.name)),
        "RoleGet" => decoded(lines, request, |lines, get: AuthRoleGetRequest| role(lines, &get.role)),
        "RoleDelete" => {
            decoded(lines, request, |lines, delete: AuthRoleDeleteRequest| role(lines, &delete.role))
        }
        "RoleGrantPermission" => decoded(lines, request, |lines, grant: AuthRoleGrantPermissionRequest| {
            role(lines, &grant.name);
            let permission = grant.perm.unwrap_or_default();
            name(lines, "permission", permission.perm_type().as_str_name().as_bytes());
            keys(lines, &permission.key, &permission.range_end);
        }),
        "RoleRevokePermission" => {
            decoded(lines, request, |lines, revoke: AuthRoleRevokePermissionRequest| {
                role(lines, &revoke.role);
                keys(lines, &revoke.key, &revoke.range_end);
            })
        }
        _ => {}
    }
}

fn urls(lines: &mut Vec<u8>, urls: &[String]) {
    name(lines, "peer_urls", urls.join(",").as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::{Record, line::Lines};
    use bytes::Bytes;
    use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
    use oxetcd_node::UserSlot;
    use oxetcd_transport::server::Remote;
    use proptest::prelude::*;
    use std::time::{Duration, SystemTime};
    use tonic::Code;

    fn shown(path: &'static str, request: &[u8]) -> serde_json::Value {
        let seen = UserSlot::default();
        seen.note("al\"ice");
        let record = Record {
            ended: SystemTime::UNIX_EPOCH,
            remote: Remote::Unix,
            user: Some(seen),
            path: path.into(),
            code: Code::PermissionDenied,
            took: Duration::from_micros(7),
            outcome: Default::default(),
            http: None,
        };
        let mut lines = Lines::default();
        lines.push(&record, request);
        let lines = lines.text;
        assert_eq!(lines.iter().filter(|byte| **byte == b'\n').count(), 1, "one line");
        serde_json::from_slice(&lines).expect("JSON")
    }

    #[test]
    fn keys_are_logged_but_values_are_not() {
        let put = PutRequest { key: "k\n".into(), value: "secret".into(), lease: 0x1f, ..Default::default() };
        let line = shown("/etcdserverpb.KV/Put", &put.encode_to_vec());
        let expected = serde_json::json!({
            "time": "1970-01-01T00:00:00.000000Z", "remote": "@", "user": "al\"ice",
            "method": "etcdserverpb.KV/Put", "key": "k\n", "lease": "1f",
            "result": "PermissionDenied", "took_us": 7
        });
        assert_eq!(line, expected);
        let inner = TxnRequest {
            success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
            failure: vec![RequestOp {
                request: Some(Request::RequestDeleteRange(DeleteRangeRequest {
                    key: Bytes::from_static(&[0xff]),
                    range_end: "z".into(),
                    prev_kv: false,
                })),
            }],
            ..Default::default()
        };
        let outer = RequestOp { request: Some(Request::RequestTxn(inner)) };
        let txn = TxnRequest { success: vec![outer], ..Default::default() };
        let line = shown("/etcdserverpb.KV/Txn", &txn.encode_to_vec());
        let expected = serde_json::json!([
            { "operation": "put", "key": "k\n" },
            { "operation": "delete", "key_base64": "/w==", "range_end": "z" }
        ]);
        assert_eq!(line["operations"], expected);
        assert!(!line.to_string().contains("secret"));
    }

    #[test]
    fn no_password_is_shown() {
        let add = AuthUserAddRequest {
            name: "bob".into(),
            password: "hunter2".into(),
            hashed_password: "hunter3".into(),
            ..Default::default()
        };
        let login = AuthenticateRequest { name: "bob".into(), password: "hunter2".into() };
        let change = AuthUserChangePasswordRequest {
            name: "bob".into(),
            password: "hunter2".into(),
            hashed_password: "hunter3".into(),
        };
        for (path, request) in [
            ("/etcdserverpb.Auth/UserAdd", add.encode_to_vec()),
            ("/etcdserverpb.Auth/Authenticate", login.encode_to_vec()),
            ("/etcdserverpb.Auth/UserChangePassword", change.encode_to_vec()),
        ] {
            let line = shown(path, &request);
            assert_eq!(line["of_user"], "bob");
            assert!(!line.to_string().contains("hunter"), "{line}");
        }
    }

    proptest! {
        /// A request with arbitrary bytes is logged as one line of JSON.
        #[test]
        fn any_request_logs_one_json_line(
            method in prop::sample::select(vec!["KV/Range", "KV/Put", "KV/Txn", "Auth/UserAdd", "Watch/Watch", "No/Such"]),
            request in prop::collection::vec(any::<u8>(), 0..200),
        ) {
            shown(method, &request);
        }
    }
}
