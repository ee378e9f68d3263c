//! Auth errors. They are deterministic: every member gets the same one.

/// Why an auth request or permission check failed. The messages are etcd's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AuthError {
    /// Auth cannot be enabled without the user root.
    #[error("auth: root user does not exist")]
    RootUserMissing,
    /// Auth cannot be enabled unless root has the role root.
    #[error("auth: root user does not have root role")]
    RootRoleMissing,
    /// The name is taken.
    #[error("auth: user already exists")]
    UserExists,
    /// The user name is empty, or the request has no credentials.
    #[error("auth: user name is empty")]
    UserEmpty,
    /// No such user.
    #[error("auth: user not found")]
    UserNotFound,
    /// The name is taken.
    #[error("auth: role already exists")]
    RoleExists,
    /// No such role.
    #[error("auth: role not found")]
    RoleNotFound,
    /// The role name is empty.
    #[error("auth: role name is empty")]
    RoleEmpty,
    /// A grant request has no permission.
    #[error("auth: permission not given")]
    PermissionNotGiven,
    /// Wrong name or password.
    #[error("auth: authentication failed, invalid user ID or password")]
    Failed,
    /// A password for a user who has none.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPasswordUser,
    /// The user may not do this.
    #[error("auth: permission denied")]
    PermissionDenied,
    /// The user does not have the role to revoke.
    #[error("auth: role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have the permission to revoke.
    #[error("auth: permission is not granted to the role")]
    PermissionNotGranted,
    /// Auth is off.
    #[error("auth: authentication is not enabled")]
    NotEnabled,
    /// Users or roles have changed since the request was authenticated.
    #[error("auth: revision in header is old")]
    OldRevision,
    /// The token is unknown, invalid or expired.
    #[error("auth: invalid auth token")]
    InvalidToken,
    /// The change would lock all users out, or is invalid.
    #[error("auth: invalid auth management")]
    InvalidManagement,
}
