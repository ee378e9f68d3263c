//! `etcd check-config` and `etcd check-move`: dry runs of a member's startup, and of its migration from etcd.

mod check_config;
mod check_move;
mod served;

pub use check_config::run as check_config;
pub use check_move::run as check_move;

use oxetcd_config::{Config, ConfigError, Locate, Table};
use oxetcd_logging::Notice;

/// The build of the server whose startup is tried. It knows the other extras, which this crate does not.
#[derive(Clone, Copy)]
pub struct Server {
    /// Its flags.
    pub table: Table,
    /// Parses a command line and an environment, as [`Config::parse`] does.
    pub parse: Parse,
}

/// See [`Server::parse`].
pub type Parse = fn(
    &[String],
    &[(String, String)],
    &mut Vec<Notice>,
    Option<Locate<'_>>,
) -> Result<(Config, CheckExtras), ConfigError>;

/// Checks the parsed settings of the extras. It may contact their servers only if its second argument is true.
pub type CheckExtras = Box<dyn FnOnce(&Config, bool) -> Vec<Problem>>;

/// What is wrong with the settings of an extra.
pub enum Problem {
    /// The member can start.
    Warning(String),
    /// The member can start, but cannot upload its backups.
    NoBackups(String),
    /// The member cannot start.
    Refusal(String),
}
