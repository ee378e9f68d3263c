//! Calls that the matrix leaves out, because their success would change its other cases.

use crate::access::client::{World, by};
use oxetcd_api::{authpb::Permission, etcdserverpb as pb};
use oxetcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_changes_neither_itself_nor_its_role_nor_the_cluster() {
    let world = World::new(&[]).await;
    let token = world.log_in("part").await;
    let own = || "part".to_owned();
    let mut auth = world.auth();
    let mut maintenance = MaintenanceClient::new(world.channel.clone());
    macro_rules! assert_denied {
        ($client:ident.$method:ident, $request:expr) => {
            let refused = $client.$method(by(Some(&token), $request)).await.expect_err(stringify!($method));
            assert_eq!(refused.message(), "etcdserver: permission denied", stringify!($method));
        };
    }
    // A hash, unlike a password, is not checked before it is proposed.
    let change = pb::AuthUserChangePasswordRequest {
        name: own(),
        hashed_password: "aGFzaA==".into(),
        ..Default::default()
    };
    assert_denied!(auth.user_change_password, change);
    let options = Some(oxetcd_api::authpb::UserAddOptions { no_password: true });
    assert_denied!(
        auth.user_add,
        pb::AuthUserAddRequest { name: "new".into(), options, ..Default::default() }
    );
    assert_denied!(auth.user_grant_role, pb::AuthUserGrantRoleRequest { user: own(), role: "root".into() });
    assert_denied!(auth.user_revoke_role, pb::AuthUserRevokeRoleRequest { name: own(), role: own() });
    assert_denied!(auth.user_delete, pb::AuthUserDeleteRequest { name: own() });
    let perm = Some(Permission { key: "secret".into(), ..Default::default() });
    assert_denied!(auth.role_grant_permission, pb::AuthRoleGrantPermissionRequest { name: own(), perm });
    assert_denied!(auth.role_delete, pb::AuthRoleDeleteRequest { role: own() });

    let action = pb::alarm_request::AlarmAction::Activate.into();
    assert_denied!(
        maintenance.alarm,
        pb::AlarmRequest { action, member_id: 1, alarm: pb::AlarmType::Nospace.into() }
    );
    let action = pb::downgrade_request::DowngradeAction::Enable.into();
    assert_denied!(maintenance.downgrade, pb::DowngradeRequest { action, version: "3.6".into() });
}
