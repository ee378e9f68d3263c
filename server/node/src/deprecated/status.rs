//! gRPC statuses, as in earlier releases.

use super::{Code, Error, Status, to_status};
use oxetcd_auth::AuthError;
use oxetcd_machine::ApplyError;
use oxetcd_mvcc::{Error as StoreError, check::Invalid};
use tonic::body::Body;

macro_rules! statuses {
    ($($name:ident = $error:expr;)*) => { $(pub fn $name() -> Status { to_status($error) })* };
}

statuses! {
    compacted = Error::Compacted;
    future_revision = Error::FutureRevision;
    key_not_found = Error::KeyNotFound;
    no_space = Error::NoSpace;
    lease_not_found = Error::LeaseNotFound;
    lease_exists = Error::LeaseExists;
    lease_ttl_too_large = Error::LeaseTtlTooLarge;
    request_too_large = Error::RequestTooLarge;
    too_many_requests = Error::TooManyRequests;
    not_leader = Error::NotLeader;
    bad_leader_transferee = Error::BadLeaderTransferee;
    no_leader = Error::NoLeader;
    leader_changed = Error::LeaderChanged;
    not_supported_for_learner = Error::NotSupportedForLearner;
    stopped = Error::Stopped;
    timeout = Error::Timeout;
    timeout_leader_failed = Error::TimeoutLeaderFailed;
    timeout_disconnected = Error::TimeoutDisconnected;
    timeout_transfer = Error::TimeoutTransfer;
    not_primary = Error::NotPrimary;
    corrupt = Error::Corrupt;
    member_not_found = Error::MemberNotFound;
    member_exists = Error::MemberExists;
    peer_url_exists = Error::PeerUrlExists;
    member_bad_urls = Error::MemberBadUrls;
    member_not_learner = Error::MemberNotLearner;
    learner_not_ready = Error::LearnerNotReady;
    too_many_learners = Error::TooManyLearners;
    not_enough_started_members = Error::NotEnoughStartedMembers;
    unhealthy = Error::Unhealthy;
    downgrade_bad_version = Error::DowngradeBadVersion;
    downgrade_bad_target = Error::DowngradeBadTarget;
    cluster_version_unavailable = Error::ClusterVersionUnavailable;
    downgrade_in_progress = Error::DowngradeInProgress;
    unknown_method = Error::UnknownMethod;
    user_empty = AuthError::UserEmpty;
    invalid_auth_token = AuthError::InvalidToken;
    unexpected_answer = Error::UnexpectedResponse;
}

pub fn of_lost(lost: crate::leader::Lost) -> Status {
    to_status(lost)
}

pub fn of_apply(error: &ApplyError) -> Status {
    match error {
        ApplyError::Store(error) => of_store(error),
        ApplyError::LeaseNotFound => lease_not_found(),
        ApplyError::LeaseExists => lease_exists(),
        ApplyError::LeaseTtlTooLarge => lease_ttl_too_large(),
        ApplyError::NoSpace => no_space(),
        ApplyError::Corrupt => corrupt(),
        ApplyError::Auth(error) => to_status(*error),
        ApplyError::Member(refusal) => to_status(*refusal),
        ApplyError::V2(error) => to_status(error.clone()),
        ApplyError::Unsupported(what) => to_status(Error::Unsupported(what)),
    }
}

pub fn of_auth(error: &AuthError) -> Status {
    to_status(*error)
}

pub fn of_store(error: &StoreError) -> Status {
    match error {
        StoreError::Compacted => compacted(),
        StoreError::FutureRevision => future_revision(),
        StoreError::KeyNotFound => key_not_found(),
        StoreError::LeaseNotFound => lease_not_found(),
        error => Status::unavailable(format!("etcdserver: {error}")),
    }
}

pub fn of_check(invalid: &Invalid) -> Status {
    to_status(*invalid)
}

pub fn of_storage(error: oxetcd_storage::Error) -> Status {
    to_status(error)
}

pub fn message_too_large(length: usize, limit: usize) -> Status {
    oxetcd_transport::server::message_too_large(length, limit)
}

pub fn in_reference_words(response: http::Response<Body>) -> http::Response<Body> {
    let sizes = Status::from_header_map(response.headers()).and_then(|status| {
        let rest = status.message().strip_prefix("Error, decoded message length too large: found ")?;
        let (length, limit) = rest.strip_suffix(" bytes")?.split_once(" bytes, the limit is: ")?;
        Some((length.parse().ok()?, limit.parse().ok()?))
    });
    sizes.map_or(response, |(length, limit)| message_too_large(length, limit).into_http())
}

pub fn client_left(status: &Status) -> bool {
    matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded | Code::Unavailable | Code::Unknown)
}
