//! The requests in log entries: thirty optional fields on the wire, one enum here.

use oxetcd_api::{
    etcdserverpb::{self as pb, InternalRaftRequest},
    membershippb,
};

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $field:ident: $message:ty,)*) => {
        /// The kind of an entry's request.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
            /// An unknown or empty request.
            #[default]
            Other,
        }

        impl Kind {
            /// The kind of a request.
            pub fn of(request: &InternalRaftRequest) -> Kind {
                Request::of(request).kind()
            }
        }

        /// The request of an entry.
        #[derive(Clone, Copy)]
        #[expect(dead_code, reason = "some messages have no fields to read")]
        pub(crate) enum Request<'a> {
            $($kind(&'a $message),)*
            Other,
        }

        impl<'a> Request<'a> {
            pub(crate) fn of(entry: &'a InternalRaftRequest) -> Self {
                $(if let Some(message) = &entry.$field {
                    return Request::$kind(message);
                })*
                Request::Other
            }

            pub(crate) fn kind(self) -> Kind {
                match self {
                    $(Request::$kind(_) => Kind::$kind,)*
                    Request::Other => Kind::Other,
                }
            }
        }
    };
}

// In the order of their frequency.
kinds! {
    /// A put.
    Put = put: pb::PutRequest,
    /// A transaction.
    Txn = txn: pb::TxnRequest,
    /// A deletion.
    DeleteRange = delete_range: pb::DeleteRangeRequest,
    /// A range that went through the log.
    Range = range: pb::RangeRequest,
    /// A new lease.
    LeaseGrant = lease_grant: pb::LeaseGrantRequest,
    /// A lease revocation.
    LeaseRevoke = lease_revoke: pb::LeaseRevokeRequest,
    /// Remaining TTLs of leases.
    LeaseCheckpoint = lease_checkpoint: pb::LeaseCheckpointRequest,
    /// A compaction.
    Compaction = compaction: pb::CompactionRequest,
    /// Activating, listing or disarming alarms.
    Alarm = alarm: pb::AlarmRequest,
    /// A login.
    Authenticate = authenticate: pb::InternalAuthenticateRequest,
    /// A query whether auth is enabled.
    AuthStatus = auth_status: pb::AuthStatusRequest,
    /// Enabling auth.
    AuthEnable = auth_enable: pb::AuthEnableRequest,
    /// Disabling auth.
    AuthDisable = auth_disable: pb::AuthDisableRequest,
    /// A new user.
    AuthUserAdd = auth_user_add: pb::AuthUserAddRequest,
    /// Deleting a user.
    AuthUserDelete = auth_user_delete: pb::AuthUserDeleteRequest,
    /// A new password.
    AuthUserChangePassword = auth_user_change_password: pb::AuthUserChangePasswordRequest,
    /// Granting a role to a user.
    AuthUserGrantRole = auth_user_grant_role: pb::AuthUserGrantRoleRequest,
    /// The roles of a user.
    AuthUserGet = auth_user_get: pb::AuthUserGetRequest,
    /// Revoking a role from a user.
    AuthUserRevokeRole = auth_user_revoke_role: pb::AuthUserRevokeRoleRequest,
    /// All users.
    AuthUserList = auth_user_list: pb::AuthUserListRequest,
    /// A new role.
    AuthRoleAdd = auth_role_add: pb::AuthRoleAddRequest,
    /// Granting a permission to a role.
    AuthRoleGrantPermission = auth_role_grant_permission: pb::AuthRoleGrantPermissionRequest,
    /// The permissions of a role.
    AuthRoleGet = auth_role_get: pb::AuthRoleGetRequest,
    /// Revoking a permission from a role.
    AuthRoleRevokePermission = auth_role_revoke_permission: pb::AuthRoleRevokePermissionRequest,
    /// Deleting a role.
    AuthRoleDelete = auth_role_delete: pb::AuthRoleDeleteRequest,
    /// All roles.
    AuthRoleList = auth_role_list: pb::AuthRoleListRequest,
    /// A new version of the cluster.
    ClusterVersionSet = cluster_version_set: membershippb::ClusterVersionSetRequest,
    /// A member's name and URLs.
    ClusterMemberAttrSet = cluster_member_attr_set: membershippb::ClusterMemberAttrSetRequest,
    /// Starting or ending a downgrade.
    DowngradeInfoSet = downgrade_info_set: membershippb::DowngradeInfoSetRequest,
    /// A request that only etcd's own tests send.
    DowngradeVersionTest = downgrade_version_test: pb::DowngradeVersionTestRequest,
}
