//! The v2 commands; closely related ones share a file.

mod auth;
mod backup;
mod health;
mod list;
mod member;
mod read;
mod remove;
mod role;
mod user;
mod watch;
mod write;

use super::{cluster::Cluster, error::RequestError};
use crate::{
    args::{Command, Failure, Invocation},
    exit,
};

/// All commands, in the order in which help lists them.
pub(super) static ALL: &[&Command] = &[
    &backup::BACKUP,
    &health::CLUSTER_HEALTH,
    &write::MK,
    &write::MKDIR,
    &remove::RM,
    &remove::RMDIR,
    &read::GET,
    &list::LS,
    &write::SET,
    &write::SETDIR,
    &write::UPDATE,
    &write::UPDATEDIR,
    &watch::WATCH,
    &watch::EXEC_WATCH,
    &member::MEMBER,
    &user::USER,
    &role::ROLE,
    &auth::AUTH,
];

/// A client with synced endpoints.
async fn cluster(invocation: &Invocation) -> Result<Cluster, Failure> {
    Cluster::synced(&invocation.matches, &invocation.out).await
}

/// The key of a command that takes no other argument.
fn key(invocation: &Invocation) -> Result<String, Failure> {
    key_among(invocation, 1)
}

/// The key of a command that uses `used` arguments, of which the key is the first.
fn key_among(invocation: &Invocation, used: usize) -> Result<String, Failure> {
    if invocation.matches.args.is_empty() {
        return Err(super::failed(exit::BAD_ARGS, "key required"));
    }
    let name = invocation.command().name;
    match crate::input::extra_arguments(name, &invocation.matches.args, used) {
        Some(extra) if !["get", "ls", "watch"].contains(&name) => {
            return Err(super::failed(exit::BAD_ARGS, extra));
        }
        extra => crate::input::warn(extra),
    }
    Ok(invocation.matches.arg(0))
}

/// The failure of a key request.
fn key_failure(error: RequestError) -> Failure {
    super::failed(exit::BAD_FEATURE, error.detailed())
}

/// The failure of any other request.
fn plain(error: impl crate::failure::Cause) -> Failure {
    Failure::new(exit::ERROR, error)
}

/// Requires that there are no arguments.
fn expect_none(invocation: &Invocation) -> Result<(), Failure> {
    if invocation.matches.args.is_empty() { Ok(()) } else { Err(plain("No arguments accepted")) }
}

/// The one argument; `message` when there are none or several.
fn expect_one(invocation: &Invocation, message: &str) -> Result<String, Failure> {
    match &invocation.matches.args[..] {
        [one] => Ok(String::from_utf8_lossy(one).into_owned()),
        _ => Err(plain(message)),
    }
}
