//! etcdctl: its command tree.

mod commands;
mod context;
mod discovery;
mod environment;
mod global;
mod password;
mod session;

pub(crate) use commands::{API_VERSION, VERSION_NUMBER, describe_spawn_error};
pub(crate) use context::name_in_environment as context_in_environment;
pub(crate) use discovery::discover;
pub(crate) use password::{Prompt, ask as ask_password, resolve as resolve_password};
pub(crate) use session::tls_connector;
pub use session::{FetchError, Session};

use crate::{
    args::{self, Command, Group},
    print::Output,
};

const KEY_VALUE: Group = Group("Key-value commands");
const MAINTENANCE: Group = Group("Cluster maintenance commands");
const CONCURRENCY: Group = Group("Concurrency commands");
const AUTHENTICATION: Group = Group("Authentication commands");
const UTILITY: Group = Group("Utility commands");

/// The program.
pub static ETCDCTL: Command = Command {
    groups: &[KEY_VALUE, MAINTENANCE, CONCURRENCY, AUTHENTICATION, UTILITY],
    shared_flags: global::ALL,
    hide_shared: true,
    commands: commands::ALL,
    footer: "Use \"etcdctl options\" for a list of global command-line options (applies to all commands).",
    ..Command::new("etcdctl", "A command-line client for the etcd v3 API.")
};

/// Runs etcdctl, and returns the exit code.
pub async fn run(arguments: Vec<Vec<u8>>, out: Output) -> u8 {
    args::run(&ETCDCTL, arguments, out).await
}
