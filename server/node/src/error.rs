//! The one error type of requests.
//!
//! Invariant: the texts are etcd's, byte for byte. Its client libraries compare them to recover typed errors.

use crate::leader::Lost;
use oxetcd_api::internal::limits;
use oxetcd_auth::{AuthError, JwtError, PasswordError};
use oxetcd_machine::{ApplyError, MemberRefusal};
use oxetcd_mvcc::{Error as StoreError, check::Invalid};
use oxetcd_v2::V2Error;

/// Why a request failed. After a timeout or [`Error::Stopped`], a write may still commit.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request is malformed.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The encoded request exceeds `--max-request-bytes`.
    #[error("etcdserver: request is too large")]
    RequestTooLarge,
    /// The requested action does not exist.
    #[error("etcdserver: unknown method")]
    UnknownMethod,
    /// This version, or a member on an external database, cannot serve the request.
    #[error("etcdserver: {0}")]
    Unsupported(&'static str),
    /// The revision has been compacted.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// The revision does not exist yet.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    /// A put with `ignore_value` or `ignore_lease` names a missing key.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// The storage quota is exhausted.
    #[error("etcdserver: mvcc: database space exceeded")]
    NoSpace,
    /// A limit of the caller or of a prefix has refused the request. etcd has no such error.
    #[error("etcdserver: {0}")]
    Limited(Box<oxetcd_sharing::Limit>),
    /// The CORRUPT alarm is raised.
    #[error("etcdserver: corrupt cluster")]
    Corrupt,

    /// The lease does not exist.
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
    /// The lease id is in use.
    #[error("etcdserver: lease already exists")]
    LeaseExists,
    /// The TTL exceeds the limit.
    #[error("etcdserver: too large lease TTL")]
    LeaseTtlTooLarge,
    /// This member cannot confirm that it is the leader, so it does not serve lease requests.
    #[error("not a primary lessor")]
    NotPrimary,

    /// Authentication or authorization failed, or users and roles cannot be changed as requested.
    #[error("{}", auth_text(*.0))]
    Auth(#[from] AuthError),
    /// A user or role name is too long to be stored.
    #[error("etcdserver: {0} name is longer than {limit} bytes", limit = limits::AUTH_NAME_BYTES)]
    NameTooLong(&'static str),
    /// A grant would leave a right in force that it omits. The text says what to do. etcd reports success
    /// instead.
    #[error("etcdserver: the role would keep its earlier permission on this range; {0}")]
    PermissionKept(String),
    /// A password is set for a user that was added without one. etcd reports success instead, and sets none.
    #[error(
        "etcdserver: the user was added with --no-password, and cannot get one; delete the user and add it again, \
         for root while authentication is disabled"
    )]
    PasswordlessUser,
    /// The password cannot be hashed.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// A token cannot be signed.
    #[error(transparent)]
    Token(#[from] JwtError),

    /// The member is overloaded.
    #[error("etcdserver: too many requests")]
    TooManyRequests,
    /// The sorts of a request cannot fit the member's memory. Nothing was written. etcd has no such error.
    #[error(
        "etcdserver: sorting needs {bytes} bytes of memory, more than {limit_bytes}: set a limit, narrow the range, or raise \
         --memory-budget-bytes"
    )]
    SortTooLarge {
        /// The memory that the sort needs.
        bytes: usize,
        /// The most that one sort may take.
        limit_bytes: usize,
    },
    /// Only the leader serves this request.
    #[error("etcdserver: not leader")]
    NotLeader,
    /// The cluster has no leader.
    #[error("etcdserver: no leader")]
    NoLeader,
    /// Learners do not serve this request.
    #[error("etcdserver: rpc not supported for learner")]
    NotSupportedForLearner,
    /// The member is shutting down.
    #[error("etcdserver: server stopped")]
    Stopped,
    /// The request timed out.
    #[error("etcdserver: request timed out")]
    Timeout,
    /// The request timed out, and the leader failed while it waited.
    #[error("etcdserver: request timed out, possibly due to previous leader failure")]
    TimeoutLeaderFailed,
    /// The request timed out, and other members were unreachable while it waited.
    #[error("etcdserver: request timed out, possibly due to connection lost")]
    TimeoutDisconnected,
    /// The call has had no effect and will have none, so it may be repeated. clientv3 recognizes the text,
    /// and does so.
    #[error("there is no connection available")]
    Withdrawn,
    /// A stream began before auth was enabled, or with a password that has changed since. Clients log in
    /// again, and resume.
    #[error("etcdserver: authentication was enabled or the password was changed; log in again")]
    LoginEnded,
    /// The leadership transfer timed out.
    #[error("etcdserver: request timed out, leader transfer took too long")]
    TimeoutTransfer,
    /// The target of a leadership transfer is unknown or a learner.
    #[error("etcdserver: bad leader transferee")]
    BadLeaderTransferee,

    /// The member does not exist, or was removed.
    #[error("etcdserver: member not found")]
    MemberNotFound,
    /// The new member's id is in use.
    #[error("etcdserver: member ID already exist")]
    MemberExists,
    /// Another member has one of the peer URLs.
    #[error("etcdserver: Peer URLs already exists")]
    PeerUrlExists,
    /// A peer URL is invalid.
    #[error("etcdserver: given member URLs are invalid")]
    MemberBadUrls,
    /// The peer URLs together are this many bytes, which exceeds the limit.
    #[error(
        "etcdserver: the peer URLs of a member take {0} bytes, more than {limit}",
        limit = limits::MEMBER_URLS_BYTES
    )]
    MemberUrlsTooLong(usize),
    /// The member to promote is not a learner.
    #[error("etcdserver: can only promote a learner member")]
    MemberNotLearner,
    /// The learner has not caught up.
    #[error("etcdserver: can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// The learner to promote is a replica.
    #[error("etcdserver: a replica cannot be promoted; restart it without --replica first")]
    ReplicaNotPromotable,
    /// The cluster has `--max-learners` learners.
    #[error("etcdserver: too many learner members in cluster")]
    TooManyLearners,
    /// A follower cannot forward a promotion to a leader that runs etcd, because the caller has authenticated
    /// with a client certificate.
    #[error(
        "etcdserver: the leader accepts no client certificate through a follower: send the promotion to the leader, \
         or log in with a password"
    )]
    CertificateNotForwarded,
    /// The leader's response to a forwarded request cannot be parsed.
    #[error("invalid response from the leader: {0}")]
    LeaderResponse(#[source] serde_json::Error),
    /// The membership change would lose the quorum.
    #[error("etcdserver: re-configuration failed due to not enough started members")]
    NotEnoughStartedMembers,
    /// The external database does not work.
    #[error("etcdserver: the external database is unavailable")]
    DatastoreUnavailable,
    /// Too few members are connected.
    #[error("etcdserver: unhealthy cluster")]
    Unhealthy,

    /// The downgrade target is not a version.
    #[error("etcdserver: wrong downgrade target version format")]
    DowngradeBadVersion,
    /// The downgrade target is not the previous minor version.
    #[error("etcdserver: invalid downgrade target version")]
    DowngradeBadTarget,
    /// The cluster version is not set yet.
    #[error("etcdserver: cluster version not found during downgrade")]
    ClusterVersionUnavailable,
    /// A downgrade is in progress.
    #[error("etcdserver: cluster has a downgrade job in progress")]
    DowngradeInProgress,

    /// The v2 store rejected the request.
    #[error(transparent)]
    V2(#[from] V2Error),
    /// The v2 store has reached its size limit.
    #[error("the keys take more than {} bytes: delete some", limits::V2_TREE_BYTES)]
    V2StoreFull,
    /// The first v2 write would keep a migrated cluster from going back to etcd.
    #[error(
        "etcdserver: v2 API: this cluster was migrated from etcd, which could not start on its data after a v2 write; \
         to allow v2 writes, start the members with --enable-v2"
    )]
    V2NotEnabled,
    /// The named member would crash on a v2 log entry.
    #[error("etcdserver: v2 API: member {0} runs etcd 3.6 or later, which cannot read v2 entries")]
    V2Unsupported(String),
    /// The named member is unreachable, so it is unknown whether it can apply v2 log entries.
    #[error("etcdserver: v2 API: member {0} is unreachable, so its support for v2 entries is unknown")]
    V2SupportUnknown(String),
    /// The named member runs an earlier release, which would keep a v2 index of its own after a migration.
    #[error("etcdserver: v2 API: upgrade member {0} before the first v2 write, or its v2 data may diverge")]
    V2NeedsUpgrade(String),

    /// This member's storage failed. Another member may serve the request.
    #[error("etcdserver: {0}")]
    Storage(#[source] StoreError),
    /// The shared database has lost a record. Unlike after [`Error::Storage`], clients must not retry: a
    /// watch that needs the record as a previous value would reconnect forever.
    #[error("etcdserver: {0}")]
    RecordLost(#[source] StoreError),
    /// A snapshot could not be sent completely.
    #[error("etcdserver: {0}")]
    Snapshot(#[source] Box<oxetcd_datadir::ExportFailure>),
    /// A thread could not be started.
    #[error("etcdserver: {0}")]
    Spawn(#[source] std::io::Error),
    /// A bug: the state machine returned a response of the wrong type.
    #[error("etcdserver: the response type does not match the request")]
    UnexpectedResponse,
    /// A bug: the task that served the request has panicked.
    #[error("etcdserver: the request was ended by a panic; see the member's log")]
    Panicked,
}

/// The class of an [`Error`], by the names and numbers of gRPC's status codes. It is the one that etcd
/// reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// etcd assigns no class.
    Unknown = 2,
    /// The request is wrong whatever the state.
    InvalidArgument = 3,
    /// A lease or member does not exist.
    NotFound = 5,
    /// The caller lacks a permission.
    PermissionDenied = 7,
    /// The quota is exhausted.
    ResourceExhausted = 8,
    /// The cluster's state does not allow the request.
    FailedPrecondition = 9,
    /// A revision or TTL is out of range.
    OutOfRange = 11,
    /// The request is not supported.
    Unimplemented = 12,
    /// A bug.
    Internal = 13,
    /// A retry, possibly on another member, may succeed.
    Unavailable = 14,
    /// The members' data differ.
    DataLoss = 15,
    /// The token is invalid.
    Unauthenticated = 16,
}

impl Error {
    /// The class of this error.
    pub fn kind(&self) -> ErrorKind {
        use Error::*;
        match self {
            Auth(error) => auth_kind(*error),
            Invalid(self::Invalid::StreamOrder | self::Invalid::StreamFilters) | Unsupported(_) => {
                ErrorKind::Unimplemented
            }
            Invalid(_) | RequestTooLarge | KeyNotFound | NameTooLong(_) => ErrorKind::InvalidArgument,
            MemberBadUrls | MemberUrlsTooLong(_) => ErrorKind::InvalidArgument,
            DowngradeBadVersion | DowngradeBadTarget => ErrorKind::InvalidArgument,
            Compacted | FutureRevision | LeaseTtlTooLarge => ErrorKind::OutOfRange,
            NoSpace | Limited(_) | V2StoreFull | SortTooLarge { .. } => ErrorKind::ResourceExhausted,
            Corrupt | RecordLost(_) => ErrorKind::DataLoss,
            Snapshot(failure) if has_lost_records(failure) => ErrorKind::DataLoss,
            LeaseNotFound | MemberNotFound => ErrorKind::NotFound,
            LeaseExists | NotLeader | NotSupportedForLearner | BadLeaderTransferee => {
                ErrorKind::FailedPrecondition
            }
            MemberExists | PeerUrlExists | MemberNotLearner | LearnerNotReady => {
                ErrorKind::FailedPrecondition
            }
            TooManyLearners
            | ReplicaNotPromotable
            | CertificateNotForwarded
            | V2(_)
            | V2NotEnabled
            | V2Unsupported(_)
            | V2NeedsUpgrade(_) => ErrorKind::FailedPrecondition,
            ClusterVersionUnavailable | DowngradeInProgress | PermissionKept(_) | PasswordlessUser => {
                ErrorKind::FailedPrecondition
            }
            NoLeader | Stopped | Unhealthy | LoginEnded | V2SupportUnknown(_) => ErrorKind::Unavailable,
            Timeout | TimeoutLeaderFailed | TimeoutDisconnected | Withdrawn => ErrorKind::Unavailable,
            Storage(_) | Snapshot(_) | Spawn(_) | DatastoreUnavailable => ErrorKind::Unavailable,
            UnknownMethod | NotPrimary | TooManyRequests | TimeoutTransfer => ErrorKind::Unknown,
            NotEnoughStartedMembers | LeaderResponse(_) | Password(_) | Token(_) => ErrorKind::Unknown,
            UnexpectedResponse | Panicked => ErrorKind::Internal,
        }
    }
}

/// Whether a snapshot has failed because the shared database has lost records, so that a retry cannot
/// succeed.
fn has_lost_records(failure: &oxetcd_datadir::ExportFailure) -> bool {
    matches!(failure, oxetcd_datadir::ExportFailure::Scan(oxetcd_storage::Error::LostRecords { .. }))
}

fn auth_kind(error: AuthError) -> ErrorKind {
    use AuthError::*;
    match error {
        InvalidToken => ErrorKind::Unauthenticated,
        PermissionDenied => ErrorKind::PermissionDenied,
        UserEmpty | RoleEmpty | PermissionNotGiven | Failed | OldRevision | InvalidManagement => {
            ErrorKind::InvalidArgument
        }
        RootUserMissing | RootRoleMissing | UserExists | UserNotFound | RoleExists | RoleNotFound => {
            ErrorKind::FailedPrecondition
        }
        RoleNotGranted | PermissionNotGranted | NotEnabled => ErrorKind::FailedPrecondition,
        // `NoPasswordUser`, for which etcd has no code.
        _ => ErrorKind::Unknown,
    }
}

/// The text that etcd sends to clients for `error`. Except for `NoPasswordUser`, it differs from the text
/// that etcd logs.
fn auth_text(error: AuthError) -> String {
    let text = match error {
        AuthError::UserEmpty => "user name is empty",
        AuthError::InvalidToken => "invalid auth token",
        AuthError::RootUserMissing => "root user does not exist",
        AuthError::RootRoleMissing => "root user does not have root role",
        AuthError::UserExists => "user name already exists",
        AuthError::UserNotFound => "user name not found",
        AuthError::RoleExists => "role name already exists",
        AuthError::RoleNotFound => "role name not found",
        AuthError::RoleEmpty => "role name is empty",
        AuthError::PermissionNotGiven => "permission not given",
        AuthError::Failed => "authentication failed, invalid user ID or password",
        AuthError::PermissionDenied => "permission denied",
        AuthError::RoleNotGranted => "role is not granted to the user",
        AuthError::PermissionNotGranted => "permission is not granted to the role",
        AuthError::NotEnabled => "authentication is not enabled",
        AuthError::OldRevision => "revision of auth store is old",
        AuthError::InvalidManagement => "invalid auth management",
        _ => return error.to_string(),
    };
    format!("etcdserver: {text}")
}

impl From<Lost> for Error {
    fn from(lost: Lost) -> Self {
        match lost {
            Lost::TimedOut => Error::Timeout,
            Lost::LeaderFailed => Error::TimeoutLeaderFailed,
            Lost::Disconnected => Error::TimeoutDisconnected,
        }
    }
}

impl From<ApplyError> for Error {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::Store(error) => error.into(),
            ApplyError::LeaseNotFound => Error::LeaseNotFound,
            ApplyError::LeaseExists => Error::LeaseExists,
            ApplyError::LeaseTtlTooLarge => Error::LeaseTtlTooLarge,
            ApplyError::NoSpace => Error::NoSpace,
            ApplyError::Corrupt => Error::Corrupt,
            ApplyError::Auth(error) => error.into(),
            ApplyError::Member(refusal) => refusal.into(),
            ApplyError::V2(error) => error.into(),
            ApplyError::Unsupported(what) => Error::Unsupported(what),
        }
    }
}

impl From<MemberRefusal> for Error {
    fn from(refusal: MemberRefusal) -> Self {
        match refusal {
            MemberRefusal::Removed | MemberRefusal::NotFound => Error::MemberNotFound,
            MemberRefusal::Exists => Error::MemberExists,
            MemberRefusal::PeerUrlExists => Error::PeerUrlExists,
            MemberRefusal::NotLearner => Error::MemberNotLearner,
            MemberRefusal::TooManyLearners => Error::TooManyLearners,
            MemberRefusal::LastVoter => Error::NotEnoughStartedMembers,
        }
    }
}

/// Logs storage failures, which otherwise only the client would see.
impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Compacted => Error::Compacted,
            StoreError::FutureRevision => Error::FutureRevision,
            StoreError::KeyNotFound => Error::KeyNotFound,
            StoreError::LeaseNotFound => Error::LeaseNotFound,
            // The engine logs an outage once.
            StoreError::Storage(oxetcd_storage::Error::Unavailable(_)) => Error::Storage(error),
            // The engine has logged the loss.
            StoreError::Storage(oxetcd_storage::Error::LostRecords { .. }) => Error::RecordLost(error),
            _ => {
                tracing::error!(%error, "storage failed");
                Error::Storage(error)
            }
        }
    }
}

impl From<oxetcd_storage::Error> for Error {
    fn from(error: oxetcd_storage::Error) -> Self {
        StoreError::from(error).into()
    }
}
