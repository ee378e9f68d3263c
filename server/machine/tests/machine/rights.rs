//! Permissions that change between a request's check and its application. The permissions at apply time
//! decide.

use bytes::Bytes;
use oxetcd_api::{
    authpb::Permission,
    etcdserverpb::{
        AlarmRequest, AlarmType, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest,
        AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserAddRequest,
        AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGrantRoleRequest, AuthUserListRequest,
        AuthUserRevokeRoleRequest, DeleteRangeRequest, InternalAuthenticateRequest, InternalRaftRequest,
        LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RequestHeader, RequestOp, TxnRequest,
        request_op::Request,
    },
};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{ApplyError, Machine, Outcome, Permissions, Response, meta::Applied};
use oxetcd_storage::{Buffer, Memory};
use prost::Message;
use std::sync::Arc;

/// A machine with auth on, and the users `root` (role `root`), `admin` (the same) and `alice` (role `alice`,
/// who may read and write below `a`).
struct World {
    machine: Machine,
    index: u64,
}

fn request(fill: impl FnOnce(&mut InternalRaftRequest)) -> InternalRaftRequest {
    let mut request = InternalRaftRequest::default();
    fill(&mut request);
    request
}

fn put(key: &str, lease: i64) -> PutRequest {
    PutRequest { key: Bytes::copy_from_slice(key.as_bytes()), value: "v".into(), lease, ..Default::default() }
}

impl World {
    fn new() -> World {
        let (machine, _) = Machine::open(
            Arc::new(Buffer::new(Arc::new(Memory::new()))),
            LeaseConfig::default(),
            oxetcd_mvcc::Store::open,
        )
        .expect("memory can be read");
        let mut world = World { machine, index: 0 };
        for (user, role) in [("root", "root"), ("admin", "root"), ("alice", "alice")] {
            let name = user.to_owned();
            let hashed_password = "aGFzaA==".to_owned();
            let add = AuthUserAddRequest { name, hashed_password, ..Default::default() };
            let user = user.to_owned();
            let role = role.to_owned();
            let grant = AuthUserGrantRoleRequest { user, role: role.clone() };
            world.done(request(|all| all.auth_user_add = Some(add)));
            // For the second administrator, the role `root` exists already.
            let _ = world.apply(request(|all| all.auth_role_add = Some(AuthRoleAddRequest { name: role })));
            world.done(request(|all| all.auth_user_grant_role = Some(grant)));
        }
        let perm = Some(Permission { perm_type: 2, key: "a".into(), range_end: "b".into() });
        let grant = AuthRoleGrantPermissionRequest { name: "alice".into(), perm };
        world.done(request(|all| all.auth_role_grant_permission = Some(grant)));
        world.done(request(|all| all.lease_grant = Some(LeaseGrantRequest { id: 7, ttl: 60 })));
        world.done(request(|all| all.put = Some(put("a-leased", 7))));
        world.done(request(|all| all.auth_enable = Some(AuthEnableRequest {})));
        world
    }

    fn apply(&mut self, request: InternalRaftRequest) -> Outcome {
        self.index += 1;
        let mut turn = self.machine.begin(1);
        let at = Applied { index: self.index, term: 1 };
        turn.apply(at, request.encode_to_vec().into(), &|_| true).expect("memory does not fail").1
    }

    fn done(&mut self, request: InternalRaftRequest) -> Response {
        self.apply(request).expect("allowed")
    }

    /// The same request on behalf of `user`, as it would go into the log now.
    fn by(&self, user: &str, request: InternalRaftRequest) -> InternalRaftRequest {
        let auth_revision = self.machine.auth().revision();
        let header = RequestHeader { id: 1, username: user.to_owned(), auth_revision };
        InternalRaftRequest { header: Some(header), ..request }
    }
}

/// Writes of every kind that `alice` may do, or might.
fn writes() -> Vec<InternalRaftRequest> {
    let op = |request| RequestOp { request: Some(request) };
    let nested = TxnRequest { failure: vec![op(Request::RequestPut(put("a", 0)))], ..Default::default() };
    let txn = TxnRequest { success: vec![op(Request::RequestTxn(nested))], ..Default::default() };
    vec![
        request(|all| all.put = Some(put("a", 0))),
        request(|all| all.put = Some(put("a", 7))),
        request(|all| all.txn = Some(txn)),
        request(|all| all.delete_range = Some(DeleteRangeRequest { key: "a".into(), ..Default::default() })),
        request(|all| all.lease_revoke = Some(LeaseRevokeRequest { id: 7 })),
    ]
}

/// Requests that change permissions while other requests are in flight.
fn changes() -> Vec<InternalRaftRequest> {
    let alice = || "alice".to_owned();
    let revoke = AuthUserRevokeRoleRequest { name: alice(), role: alice() };
    let change = AuthUserChangePasswordRequest { name: alice(), ..Default::default() };
    let withdraw = AuthRoleRevokePermissionRequest { role: alice(), key: "a".into(), range_end: "b".into() };
    let new = AuthUserAddRequest { name: "new".to_owned(), ..Default::default() };
    vec![
        request(|all| all.auth_user_delete = Some(AuthUserDeleteRequest { name: alice() })),
        request(|all| all.auth_user_revoke_role = Some(revoke)),
        request(|all| all.auth_role_delete = Some(AuthRoleDeleteRequest { role: alice() })),
        request(|all| all.auth_role_revoke_permission = Some(withdraw)),
        request(|all| all.auth_user_change_password = Some(change)),
        // Changes no user's permissions, but still raises the auth revision.
        request(|all| all.auth_user_add = Some(new)),
    ]
}

#[test]
fn a_user_deleted_or_changed_between_check_and_apply() {
    for change in changes() {
        for write in writes() {
            let mut world = World::new();
            let late = world.by("alice", write);
            let change = world.by("root", change.clone());
            world.done(change.clone());
            let before = world.machine.store().revision();
            let refused = world.apply(late.clone());
            let old = matches!(refused, Err(ApplyError::Auth(AuthError::OldRevision)));
            assert!(old, "{late:?} after {change:?}: {refused:?}");
            assert_eq!(world.machine.store().revision(), before, "nothing was written by {late:?}");
            assert!(world.machine.leases().lock().contains(7), "the lease is there after {late:?}");
        }
    }
}

#[test]
fn write_applied_before_auth_change_succeeds() {
    for write in writes() {
        let mut world = World::new();
        let early = world.by("alice", write);
        let change = world.by("root", changes().swap_remove(0));
        world.done(early);
        world.done(change);
    }
}

/// Admin requests are checked against the user's roles at apply time, whatever auth revision they carry.
#[test]
fn an_administrator_deleted_or_demoted_between_check_and_apply() {
    let revoke = AuthUserRevokeRoleRequest { name: "admin".into(), role: "root".into() };
    let cases = [
        (
            request(|all| all.auth_user_delete = Some(AuthUserDeleteRequest { name: "admin".into() })),
            AuthError::UserNotFound,
        ),
        (request(|all| all.auth_user_revoke_role = Some(revoke)), AuthError::PermissionDenied),
    ];
    for (change, wanted) in cases {
        let asked = changes().into_iter().chain([request(|all| {
            all.auth_user_list = Some(AuthUserListRequest {});
        })]);
        for asked in asked {
            let mut world = World::new();
            let late = world.by("admin", asked);
            let change = world.by("root", change.clone());
            world.done(change);
            let revision = world.machine.auth().revision();
            match world.apply(late.clone()) {
                Err(ApplyError::Auth(error)) => assert_eq!(error, wanted, "{late:?}"),
                other => panic!("{late:?}: {other:?}"),
            }
            assert_eq!(world.machine.auth().revision(), revision, "{late:?}");
        }
    }
}

/// A login is logged without its password, so a concurrent user deletion or password change must be detected.
/// The response's auth revision reveals the change to the member that checked the password.
#[test]
fn a_login_whose_user_was_deleted_or_changed_between_check_and_apply() {
    let login = || InternalAuthenticateRequest {
        name: "alice".into(),
        simple_token: "letters".into(),
        ..Default::default()
    };
    let login = || request(|all| all.authenticate = Some(login()));
    let mut world = World::new();
    let (_, checked_at) = world.machine.auth().password_of("alice").expect("a password");
    match world.done(login()) {
        Response::Login { revision, .. } => assert_eq!(revision, checked_at),
        other => panic!("{other:?}"),
    }
    let change = world.by("root", changes().swap_remove(4));
    world.done(change);
    match world.done(login()) {
        Response::Login { revision, .. } => assert!(revision > checked_at),
        other => panic!("{other:?}"),
    }
    let delete = world.by("root", changes().swap_remove(0));
    world.done(delete);
    let refused = world.apply(login());
    assert!(matches!(refused, Err(ApplyError::Auth(AuthError::Failed))), "{refused:?}");
}

#[test]
fn a_leases_keys_are_checked_one_by_one_only_if_no_permission_covers_them_all() {
    let mut world = World::new();
    for number in 0..100 {
        world.done(world.by("alice", request(|all| all.put = Some(put(&format!("a{number}"), 7)))));
    }
    // The number of checks, and of denials.
    let checks = |world: &World| {
        let caller = Caller::new("alice", world.machine.auth().revision());
        let keys = world.machine.leases().lock().keys_of(7).expect("granted");
        let verdicts: Vec<_> =
            Permissions::new(world.machine.auth(), Some(caller)).write_checks(&keys).collect();
        (verdicts.len(), verdicts.iter().filter(|verdict| verdict.is_err()).count())
    };
    assert_eq!(checks(&world), (0, 0));
    let attach = || request(|all| all.put = Some(put("a0", 7)));
    world.done(world.by("root", request(|all| all.put = Some(put("b", 7)))));
    assert_eq!(checks(&world), (102, 1));
    assert!(matches!(
        world.apply(world.by("alice", attach())),
        Err(ApplyError::Auth(AuthError::PermissionDenied))
    ));
    world.done(world.by("root", request(|all| all.put = Some(put("b", 0)))));
    assert_eq!(checks(&world).1, 0);
    world.done(world.by("alice", attach()));
}

#[test]
fn an_alarm_is_reported_before_a_missing_permission() {
    let mut world = World::new();
    let alarm = |kind: AlarmType| {
        request(|all| all.alarm = Some(AlarmRequest { action: 1, member_id: 1, alarm: kind.into() }))
    };
    world.done(alarm(AlarmType::Nospace));
    assert!(writes().into_iter().take(3).all(|put| matches!(world.apply(put), Err(ApplyError::NoSpace))));
    world.done(alarm(AlarmType::Corrupt));
    assert!(writes().into_iter().all(|write| matches!(world.apply(write), Err(ApplyError::Corrupt))));
    let compaction = request(|all| all.compaction = Some(Default::default()));
    assert!(matches!(world.apply(compaction), Err(ApplyError::Corrupt)));
}
