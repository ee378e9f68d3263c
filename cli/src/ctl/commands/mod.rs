//! The commands: one file per command or command group.

mod alarm;
mod auth;
mod check;
mod cluster_health;
mod compaction;
mod defrag;
mod del;
mod diff;
#[cfg(feature = "diagnosis")]
mod doctor;
mod downgrade;
mod elect;
mod endpoint;
mod exec;
mod export;
mod get;
mod held_key;
mod history;
mod import;
mod lease;
mod lock;
mod locked_command;
mod ls;
mod make_mirror;
mod member;
mod member_argument;
mod move_leader;
mod paging;
mod put;
mod reconcile;
mod role;
mod rollback;
mod sharing;
mod snapshot;
mod timeline;
mod top;
mod txn;
mod user;
mod utility;
mod watch;
mod watch_args;

pub(crate) use exec::describe_spawn_error;
pub(crate) use utility::{API_VERSION, VERSION_NUMBER};

use crate::{
    args::{Command, Failure, Invocation},
    ctl::Session,
    exit,
    go::number::{NumberError, parse_int},
    waiting,
};
use bytes::Bytes;

use oxetcd_client::Client;
use oxetcd_concurrency as concurrency;

/// All commands, in the order of suggestions for an unknown command.
pub(super) static ALL: &[&Command] = &[
    &get::GET,
    &put::PUT,
    &del::DEL,
    &txn::TXN,
    &compaction::COMPACTION,
    &alarm::ALARM,
    &defrag::DEFRAG,
    &endpoint::ENDPOINT,
    &move_leader::MOVE_LEADER,
    &watch::WATCH,
    &utility::VERSION,
    &lease::LEASE,
    &member::MEMBER,
    &snapshot::SNAPSHOT,
    &make_mirror::MAKE_MIRROR,
    &lock::LOCK,
    &elect::ELECT,
    &auth::AUTH,
    &check::CHECK,
    cfg_select! {
        feature = "diagnosis" => &doctor::DOCTOR,
        _ => &Command::not_built("doctor", "doctor needs a build with the cargo feature \"diagnosis\""),
    },
    &top::TOP,
    &sharing::LIMIT,
    &sharing::CLIENT,
    &ls::LS,
    &export::EXPORT,
    &import::IMPORT,
    &history::HISTORY,
    &rollback::ROLLBACK,
    &user::USER,
    &role::ROLE,
    &cluster_health::CLUSTER_HEALTH,
    &utility::COMPLETION,
    &downgrade::DOWNGRADE,
    &utility::OPTIONS,
    &utility::HELP,
];

/// Prints the deprecation notice of a command that moved to etcdutl in etcd 3.6.
fn deprecated(command: &str) {
    errln!("Deprecated: Use `etcdutl {command}` instead.\n");
}

/// A failure for invalid arguments.
fn bad_args(message: impl crate::failure::Cause) -> Failure {
    Failure::new(exit::BAD_ARGS, message)
}

/// A failure with the general exit code.
fn failed(error: impl crate::failure::Cause) -> Failure {
    Failure::new(exit::ERROR, error)
}

/// Grants the lease of a lock or a campaign. There is no timeout: a waiter also waits for the cluster to
/// become reachable.
async fn open_session(
    session: &Session,
    client: &Client,
    ttl_s: i64,
) -> Result<concurrency::Session<Client>, Failure> {
    let what = format!("a lease from {}", session.endpoints().join(","));
    waiting::explain(&what, concurrency::Session::new(client.clone(), ttl_s)).await.map_err(failed)
}

/// Revokes the session's lease, which releases its locks. A failure is only logged: the lease expires anyway,
/// and the command's own result stands.
async fn close_session(session: &Session, lease_session: concurrency::Session<Client>) {
    let lease = lease_session.lease();
    let problem = match tokio::time::timeout_at(session.deadline(), lease_session.close()).await {
        Ok(Ok(())) => return,
        Ok(Err(concurrency::Error::Store(error))) if error.code() == oxetcd_client::Code::NotFound => {
            return;
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timed out".to_owned(),
    };
    tracing::warn!(
        lease = format_args!("{lease:016x}"),
        error = problem,
        "failed to revoke the lease; it will expire"
    );
}

/// Converts an argument for a protobuf string field. Lossy conversion would yield a different name or
/// password.
fn text(bytes: impl Into<Vec<u8>>) -> Result<String, Failure> {
    const INVALID_UTF8: &str =
        "rpc error: code = Internal desc = grpc: error while marshaling: string field contains invalid UTF-8";
    String::from_utf8(bytes.into()).map_err(|_| failed(INVALID_UTF8))
}

/// Requires exactly `count` arguments.
fn expect_args(invocation: &Invocation, count: usize, message: &str) -> Result<(), Failure> {
    if invocation.matches.args.len() == count { Ok(()) } else { Err(bad_args(message)) }
}

/// The `key` and `range_end` fields for all keys with `prefix`.
fn prefix_range(prefix: &[u8]) -> (Bytes, Bytes) {
    get::key_range(prefix, None, true, false)
}

/// The requested session TTL, or the default if it is not positive.
fn session_ttl_s(requested_s: i64) -> i64 {
    const DEFAULT_S: i64 = 60;
    if requested_s > 0 { requested_s } else { DEFAULT_S }
}

/// Parses a signed hexadecimal lease id.
fn parse_lease_id(text: &[u8]) -> Result<i64, NumberError> {
    parse_int(text, 16)
}

/// Parses `--consistency`: `l` is linearizable, `s` serializable.
fn is_serializable(consistency: &str) -> Result<bool, Failure> {
    match consistency {
        "s" => Ok(true),
        "l" => Ok(false),
        other => {
            let other = crate::go::quote::quote(other);
            Err(Failure::new(exit::BAD_FEATURE, format!("unknown consistency flag {other}"))
                .with_hint("write l for linearizable, or s for serializable"))
        }
    }
}
