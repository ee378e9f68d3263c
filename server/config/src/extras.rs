//! How extras add their settings, and what the core needs to know of them.

use crate::{Config, error::ConfigError, settings::Settings, table::Table};
use oxetcd_logging::Notice;
use std::{fmt::Debug, sync::Arc};

/// The settings of all extras in one build. The core alone has `()`.
pub trait ExtraSettings: Sized {
    /// The flags of the build.
    fn table() -> Table;

    /// Validates and reads the extras' flags, and fills in [`Config::delegated`].
    ///
    /// # Errors
    /// With [`ConfigError::Extra`].
    fn read(settings: &Settings, core: &mut Config, notices: &mut Vec<Notice>) -> Result<Self, ConfigError>;
}

impl ExtraSettings for () {
    fn table() -> Table {
        Table::default()
    }

    fn read(_: &Settings, _: &mut Config, _: &mut Vec<Notice>) -> Result<Self, ConfigError> {
        Ok(())
    }
}

/// The duties that extras have taken over from the core, or from the operator.
#[derive(Clone, Debug, Default)]
pub struct Delegated {
    /// Present if another log replaces raft and the local engine, so that the member stores no data itself.
    pub log: Option<ExternalLog>,
    /// Whether an extra bootstraps the cluster, adds this member, and replaces it when its data are unusable.
    /// The member then never bootstraps from `--initial-cluster`.
    pub membership: bool,
    /// Whether that extra bootstraps with one member, which the others of `--initial-cluster` join.
    pub bootstraps_alone: bool,
    /// Among the voters that could take over the leadership, those with a higher priority are preferred.
    pub leader_priority: i64,
    /// Present if an extra keeps backups outside the member.
    pub backups: Option<Arc<dyn Backups>>,
}

/// A place whose backups show that a cluster has had data, so that a member without any must not bootstrap.
pub trait Backups: Debug + Send + Sync {
    /// If it holds a backup, says so and what to do. It may block for some seconds.
    fn evidence(&self) -> Option<String>;
}

/// The place of a log that is not in the member's directory, for messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalLog {
    /// The name of the flag that selects it.
    pub flag: &'static str,
    /// The flag's value, without any password.
    pub address: String,
}
