//! The Auth API: users, roles, and enabling authentication.

use crate::call::unary_calls;
use oxetcd_api::etcdserverpb::{
    AuthDisableRequest, AuthDisableResponse, AuthEnableRequest, AuthEnableResponse, AuthRoleAddRequest,
    AuthRoleAddResponse, AuthRoleDeleteRequest, AuthRoleDeleteResponse, AuthRoleGetRequest,
    AuthRoleGetResponse, AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse,
    AuthRoleListRequest, AuthRoleListResponse, AuthRoleRevokePermissionRequest,
    AuthRoleRevokePermissionResponse, AuthStatusRequest, AuthStatusResponse, AuthUserAddRequest,
    AuthUserAddResponse, AuthUserChangePasswordRequest, AuthUserChangePasswordResponse,
    AuthUserDeleteRequest, AuthUserDeleteResponse, AuthUserGetRequest, AuthUserGetResponse,
    AuthUserGrantRoleRequest, AuthUserGrantRoleResponse, AuthUserListRequest, AuthUserListResponse,
    AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse,
};

unary_calls! {
    /// Enables authentication.
    pub auth_enable(AuthEnableRequest) -> AuthEnableResponse = "/etcdserverpb.Auth/AuthEnable", Never;
    /// Disables authentication.
    pub auth_disable(AuthDisableRequest) -> AuthDisableResponse = "/etcdserverpb.Auth/AuthDisable", Never;
    /// Returns whether authentication is enabled.
    pub auth_status(AuthStatusRequest) -> AuthStatusResponse = "/etcdserverpb.Auth/AuthStatus", Safe;
    /// Adds a user.
    pub user_add(AuthUserAddRequest) -> AuthUserAddResponse = "/etcdserverpb.Auth/UserAdd", Never;
    /// Returns the roles of a user.
    pub user_get(AuthUserGetRequest) -> AuthUserGetResponse = "/etcdserverpb.Auth/UserGet", Safe;
    /// Lists the users.
    pub user_list(AuthUserListRequest) -> AuthUserListResponse = "/etcdserverpb.Auth/UserList", Safe;
    /// Deletes a user.
    pub user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse = "/etcdserverpb.Auth/UserDelete", Never;
    /// Changes a user's password.
    pub user_change_password(AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse = "/etcdserverpb.Auth/UserChangePassword", Never;
    /// Grants a role to a user.
    pub user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse = "/etcdserverpb.Auth/UserGrantRole", Never;
    /// Revokes a role from a user.
    pub user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse = "/etcdserverpb.Auth/UserRevokeRole", Never;
    /// Adds a role.
    pub role_add(AuthRoleAddRequest) -> AuthRoleAddResponse = "/etcdserverpb.Auth/RoleAdd", Never;
    /// Returns the permissions of a role.
    pub role_get(AuthRoleGetRequest) -> AuthRoleGetResponse = "/etcdserverpb.Auth/RoleGet", Safe;
    /// Lists the roles.
    pub role_list(AuthRoleListRequest) -> AuthRoleListResponse = "/etcdserverpb.Auth/RoleList", Safe;
    /// Deletes a role.
    pub role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse = "/etcdserverpb.Auth/RoleDelete", Never;
    /// Grants a role a permission on a key range.
    pub role_grant_permission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse = "/etcdserverpb.Auth/RoleGrantPermission", Never;
    /// Revokes a role's permission on a key range.
    pub role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse = "/etcdserverpb.Auth/RoleRevokePermission", Never;
}
