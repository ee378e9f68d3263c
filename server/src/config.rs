//! A member's settings, for [`Member::launch`](crate::Member::launch).

#[allow(unused_imports, reason = "a build without extras has none of their types")]
pub use crate::extras::{ExtrasConfig, types::*};
pub use oxetcd_config::{
    AuthConfig, AutoCompaction, AutoDefragConfig, ClusterConfig, ClusterError, ClusterState,
    Config as CoreConfig, ConfigError, Discovery, Exit, FeatureGates, Keepalive, LimitsConfig, ListenConfig,
    MemberConfig, MetricsLevel, ObserveConfig, RaftConfig, SecurityConfig, SocketOptions, StorageConfig,
    TlsConfig, TlsOptions, TlsVersion, TracingConfig, Url,
};

use oxetcd_config::{Changes, Locate};
use oxetcd_logging::Notice;
use std::ops::{Deref, DerefMut};

/// The server's complete configuration. The fields of the [`CoreConfig`] can be used as its own.
#[derive(Clone, Debug)]
pub struct Config {
    core: CoreConfig,
    /// The settings of the extras.
    pub extras: ExtrasConfig,
}

impl Config {
    /// Loads the configuration from a command line (starting with the program name), an environment, and the
    /// file that either may name.
    ///
    /// # Errors
    /// When the program should print something and exit: help, the version, or an error.
    pub fn load(args: &[String], env: &[(String, String)]) -> Result<Config, Exit> {
        CoreConfig::load(args, env).map(|(core, extras)| Config { core, extras })
    }

    /// Parses flags of the `etcd` binary, such as `["--name=a", "--data-dir=/srv/a"]`, ignoring the
    /// environment.
    ///
    /// # Errors
    /// When a flag is invalid, or is `--help` or `--version`.
    pub fn parse_flags(flags: impl IntoIterator<Item = impl Into<String>>) -> Result<Config, ConfigError> {
        CoreConfig::parse_flags_with(flags).map(|(core, extras)| Config { core, extras })
    }

    /// [`Config::load`] with a typed error. Warnings are appended to `notices` even if it fails. For the
    /// settings of another process, `locate` turns each of its paths into one that this process can open.
    ///
    /// # Errors
    /// When the configuration is invalid, or the command line has `--help` or `--version`.
    pub fn parse(
        args: &[String],
        env: &[(String, String)],
        notices: &mut Vec<Notice>,
        locate: Option<Locate<'_>>,
    ) -> Result<Config, ConfigError> {
        CoreConfig::parse(args, env, notices, locate).map(|(core, extras)| Config { core, extras })
    }

    /// Validates flags (without the program name) and an environment. Opens no socket and no file.
    ///
    /// # Errors
    /// With the first invalid setting.
    pub fn validate_flags(flags: &[String], env: &[(String, String)]) -> Result<(), ConfigError> {
        CoreConfig::validate_flags::<ExtrasConfig>(flags, env)
    }

    /// Validates the content of a configuration file. Opens no socket and no file.
    ///
    /// # Errors
    /// With the first invalid setting.
    pub fn validate_file(content: &[u8]) -> Result<(), ConfigError> {
        CoreConfig::validate_file::<ExtrasConfig>(content)
    }

    /// This configuration with the reloadable settings that its file has now.
    pub(crate) fn reloaded(
        &self,
        args: &[String],
        env: &[(String, String)],
        notices: &mut Vec<Notice>,
    ) -> Result<(Config, Changes), ConfigError> {
        self.core.reload(args, env, notices).map(|(core, extras, changes)| (Config { core, extras }, changes))
    }

    /// The settings of the core, which reflect any change that a program has made to those of the extras.
    pub(crate) fn core(&self) -> CoreConfig {
        let mut core = self.core.clone();
        core.delegated = self.extras.delegated();
        core
    }
}

impl Default for Config {
    /// The configuration without any flags.
    fn default() -> Self {
        let (core, extras) = CoreConfig::default_with();
        Config { core, extras }
    }
}

impl Deref for Config {
    type Target = CoreConfig;

    fn deref(&self) -> &CoreConfig {
        &self.core
    }
}

impl DerefMut for Config {
    fn deref_mut(&mut self) -> &mut CoreConfig {
        &mut self.core
    }
}
