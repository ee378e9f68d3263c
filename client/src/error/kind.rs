//! The errors that etcd defines. On the wire they differ by their text only.

use tonic::Code;

macro_rules! kinds {
    ($($kind:ident: $code:ident, $message:literal;)*) => {
        /// One of the errors that etcd defines: see [`Error::kind`](crate::Error::kind).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorKind {
            $(#[doc = concat!("`", $message, "`")] $kind,)*
        }

        impl ErrorKind {
            pub(super) fn of(message: &str) -> Option<Self> {
                match message {
                    $($message => Some(Self::$kind),)*
                    _ => None,
                }
            }

            pub(super) fn code(self) -> Code {
                match self { $(Self::$kind => Code::$code,)* }
            }

            pub(super) const fn message(self) -> &'static str {
                match self { $(Self::$kind => $message,)* }
            }
        }
    };
}

kinds! {
    EmptyKey: InvalidArgument, "etcdserver: key is not provided";
    KeyNotFound: InvalidArgument, "etcdserver: key not found";
    ValueProvided: InvalidArgument, "etcdserver: value is provided";
    LeaseProvided: InvalidArgument, "etcdserver: lease is provided";
    TooManyOperations: InvalidArgument, "etcdserver: too many operations in txn request";
    DuplicateKey: InvalidArgument, "etcdserver: duplicate key given in txn request";
    InvalidSortOption: InvalidArgument, "etcdserver: invalid sort option";
    Compacted: OutOfRange, "etcdserver: mvcc: required revision has been compacted";
    FutureRevision: OutOfRange, "etcdserver: mvcc: required revision is a future revision";
    NoSpace: ResourceExhausted, "etcdserver: mvcc: database space exceeded";
    LeaseNotFound: NotFound, "etcdserver: requested lease not found";
    LeaseExists: FailedPrecondition, "etcdserver: lease already exists";
    LeaseTtlTooLarge: OutOfRange, "etcdserver: too large lease TTL";
    MemberExists: FailedPrecondition, "etcdserver: member ID already exist";
    PeerUrlExists: FailedPrecondition, "etcdserver: Peer URLs already exists";
    NotEnoughStartedMembers: FailedPrecondition, "etcdserver: re-configuration failed due to not enough started members";
    InvalidMemberUrls: InvalidArgument, "etcdserver: given member URLs are invalid";
    MemberNotFound: NotFound, "etcdserver: member not found";
    MemberNotLearner: FailedPrecondition, "etcdserver: can only promote a learner member";
    LearnerNotReady: FailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader";
    TooManyLearners: FailedPrecondition, "etcdserver: too many learner members in cluster";
    ClusterIdMismatch: FailedPrecondition, "etcdserver: cluster ID mismatch";
    RequestTooLarge: InvalidArgument, "etcdserver: request is too large";
    TooManyRequests: ResourceExhausted, "etcdserver: too many requests";
    RootUserMissing: FailedPrecondition, "etcdserver: root user does not exist";
    RootRoleMissing: FailedPrecondition, "etcdserver: root user does not have root role";
    UserExists: FailedPrecondition, "etcdserver: user name already exists";
    UserEmpty: InvalidArgument, "etcdserver: user name is empty";
    UserNotFound: FailedPrecondition, "etcdserver: user name not found";
    RoleExists: FailedPrecondition, "etcdserver: role name already exists";
    RoleNotFound: FailedPrecondition, "etcdserver: role name not found";
    RoleEmpty: InvalidArgument, "etcdserver: role name is empty";
    AuthFailed: InvalidArgument, "etcdserver: authentication failed, invalid user ID or password";
    PermissionDenied: PermissionDenied, "etcdserver: permission denied";
    RoleNotGranted: FailedPrecondition, "etcdserver: role is not granted to the user";
    PermissionNotGranted: FailedPrecondition, "etcdserver: permission is not granted to the role";
    AuthNotEnabled: FailedPrecondition, "etcdserver: authentication is not enabled";
    InvalidAuthToken: Unauthenticated, "etcdserver: invalid auth token";
    InvalidAuthManagement: InvalidArgument, "etcdserver: invalid auth management";
    AuthOldRevision: InvalidArgument, "etcdserver: revision of auth store is old";
    NoLeader: Unavailable, "etcdserver: no leader";
    NotLeader: FailedPrecondition, "etcdserver: not leader";
    LeaderChanged: Unavailable, "etcdserver: leader changed";
    NotCapable: FailedPrecondition, "etcdserver: not capable";
    Stopped: Unavailable, "etcdserver: server stopped";
    Timeout: Unavailable, "etcdserver: request timed out";
    TimeoutLeaderFailed: Unavailable, "etcdserver: request timed out, possibly due to previous leader failure";
    TimeoutConnectionLost: Unavailable, "etcdserver: request timed out, possibly due to connection lost";
    Unhealthy: Unavailable, "etcdserver: unhealthy cluster";
    Corrupt: DataLoss, "etcdserver: corrupt cluster";
    NotSupportedForLearner: FailedPrecondition, "etcdserver: rpc not supported for learner";
    BadLeaderTransferee: FailedPrecondition, "etcdserver: bad leader transferee";
    ClusterVersionUnavailable: FailedPrecondition, "etcdserver: cluster version not found during downgrade";
    WrongDowngradeVersionFormat: InvalidArgument, "etcdserver: wrong downgrade target version format";
    InvalidDowngradeVersion: InvalidArgument, "etcdserver: invalid downgrade target version";
    DowngradeInProgress: FailedPrecondition, "etcdserver: cluster has a downgrade job in progress";
    NoDowngradeInProgress: FailedPrecondition, "etcdserver: no inflight downgrade job";
}
