//! The list of extras. This module is the only code of the server that names them, which `cargo xtask tidy` checks.
//!
//! `settings` has their flags, `launch` their part in a member's startup, and `commands` the subcommands of `etcd`.

#![cfg_attr(not(feature = "extras"), allow(unused, reason = "each extra uses other arguments"))]

mod commands;
mod launch;
mod settings;
#[cfg(all(test, feature = "extras"))]
mod tests;

pub use commands::{check_config, check_move};
pub(crate) use launch::{Extras, note_failure};
pub use settings::ExtrasConfig;
pub(crate) use settings::types;
