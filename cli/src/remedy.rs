//! What a person at a terminal should do about a failed command.

use crate::connectivity;
use oxetcd_client::{Code, Error, ErrorKind, internal::DialCause};
use oxetcd_datadir::DatadirError;
use oxetcd_gotext::{hint, number::NumberError};

const COMPACTED: &str = "that history is deleted; use a later revision";
const FUTURE_REVISION: &str = "`etcdctl endpoint status -w fields` shows the current revision";
pub(crate) const FORMATS: &str = "the formats are simple, fields, json, protobuf and table";
pub(crate) const LIMITS: &str = "`etcdctl limit list` shows the limits and their use";
pub(crate) const LEASE_ID: &str = "a lease ID is hexadecimal; `etcdctl lease list` shows them";
pub(crate) const NO_SUCH_MEMBER: &str = "no member has that name or ID; `etcdctl member list` shows both, but no name before a member's first start";
const QUORUM: &str = "some members cannot be reached, and the others did not answer in time, so the cluster \
                                 may have lost its quorum; `etcdctl doctor` looks for the cause";
pub(crate) const DOCTOR: &str = "`etcdctl doctor` looks for the cause";

/// What the gRPC library says before the status of a response that is plain HTTP.
const HTTP_STATUS: &str = " while receiving response with status: ";

/// The hint for an error, if one is known.
pub(crate) fn of(error: &(dyn std::error::Error + 'static)) -> Option<&'static str> {
    if let Some(error) = error.downcast_ref::<NumberError>() {
        return Some(match error.is_out_of_range() {
            true => "the number does not fit into 64 bits",
            false => "write a whole number without a unit",
        });
    }
    if let Some(DatadirError::DataDirNotEmpty { .. }) = error.downcast_ref() {
        return Some("name a new or empty directory");
    }
    match error.downcast_ref() {
        Some(oxetcd_mvcc::Error::Compacted) => return Some(COMPACTED),
        Some(oxetcd_mvcc::Error::FutureRevision) => return Some(FUTURE_REVISION),
        _ => {}
    }
    let error = call_error(error)?;
    if error.exceeds_send_limit() {
        return Some("raise --max-request-bytes, here and on the members");
    }
    if error.exceeded_limit().is_some() {
        return Some(LIMITS);
    }
    let Some(kind) = error.kind() else { return wrong_port(&error.message()) };
    Some(match kind {
        ErrorKind::LeaseNotFound => "it may have expired; `etcdctl lease list` shows the leases",
        ErrorKind::FutureRevision => FUTURE_REVISION,
        ErrorKind::Compacted => COMPACTED,
        ErrorKind::NoSpace => "`etcdctl doctor` says how to free space",
        ErrorKind::RequestTooLarge => "the limit is the member's --max-request-bytes, 1.5 MiB by default",
        ErrorKind::TooManyOperations => "split the transaction, or raise the members' --max-txn-ops",
        ErrorKind::EmptyKey => "the key is empty; --prefix with an empty key means all keys",
        ErrorKind::RootUserMissing => "run `etcdctl user add root` first",
        ErrorKind::UserEmpty => "if authentication is enabled, log in with --user=NAME",
        ErrorKind::AuthFailed => "check the name and the password; --user=NAME alone asks for the password",
        ErrorKind::PermissionDenied => "`etcdctl user get NAME --detail` shows a user's permissions",
        ErrorKind::UserNotFound => "`etcdctl user list` shows the users, and `etcdctl user add` adds one",
        ErrorKind::RoleNotFound => "`etcdctl role list` shows the roles, and `etcdctl role add` adds one",
        ErrorKind::MemberNotFound => NO_SUCH_MEMBER,
        ErrorKind::BadLeaderTransferee => {
            "give the name or ID of a voting member; `etcdctl member list` shows them"
        }
        ErrorKind::NotSupportedForLearner => "name a voting member with --endpoints",
        ErrorKind::NoLeader
        | ErrorKind::Timeout
        | ErrorKind::TimeoutLeaderFailed
        | ErrorKind::TimeoutConnectionLost
        | ErrorKind::Unhealthy => DOCTOR,
        _ => return None,
    })
}

/// `error` as the error of a call, which a lock or an election may have made.
fn call_error<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    match error.downcast_ref() {
        Some(oxetcd_concurrency::Error::Store(error)) => Some(error),
        _ => error.downcast_ref(),
    }
}

/// Whether `error` is the timeout of a call.
pub(crate) fn is_timeout(error: &(dyn std::error::Error + 'static)) -> bool {
    call_error(error).is_some_and(|error| error.code() == Code::DeadlineExceeded)
}

/// The hint for a call's timeout, which depends on the members that cannot be reached.
pub(crate) fn of_timeout() -> Option<&'static str> {
    if connectivity::are_only_some_unreachable() {
        return Some(QUORUM);
    }
    match connectivity::dial_failures().last().map(|failure| failure.cause) {
        None => Some("allow more time with --command-timeout, or run `etcdctl doctor` to find the cause"),
        Some(Some(DialCause::Refused)) => {
            Some("start `etcd`, or name a running member with --endpoints=HOST:PORT")
        }
        Some(Some(DialCause::InvalidAddress)) => {
            Some("an endpoint needs its port, as in --endpoints=HOST:2379")
        }
        Some(_) => None,
    }
}

/// The hint for a server that does not speak gRPC, if `message` tells of one.
pub(crate) fn wrong_port(message: &str) -> Option<&'static str> {
    message
        .contains(HTTP_STATUS)
        .then_some("this may not be a client port: clients usually use 2379, and 2380 is the peer port")
}

/// An error's message. A person is not shown how the gRPC library failed to decode an HTTP error page.
pub(crate) fn readable(error: impl ToString) -> String {
    let message = error.to_string();
    let Some((before, status)) = message.split_once(HTTP_STATUS).filter(|_| hint::is_enabled()) else {
        return message;
    };
    let context = before.split_once("rpc error: ").map_or("", |(context, _)| context);
    format!("{context}the server does not answer in gRPC: HTTP {status}")
}

/// Prints a `Hint:` line if a person reads it.
pub(crate) fn show(text: &str) {
    if hint::is_enabled() {
        errln!("Hint: {text}");
    }
}
