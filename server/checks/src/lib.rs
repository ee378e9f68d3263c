//! Compares what the operator has asked for with what is in effect. Startup, `check-config` and `check-move`
//! share it.
//!
//! The dates of `certificates` and the stored `membership` yield only warnings, because etcd starts in all of
//! these cases. Flags that a configuration file overrides are found while the settings are parsed, and arrive as
//! their notices.

pub mod certificates;
pub mod membership;
mod root_password;
mod unnamed_dir;

pub use root_password::{RootPassword, RootPasswordError, read_root_password};
pub use unnamed_dir::check_unnamed_dir;
