//! etcd's flags, environment variables and configuration file, parsed into typed settings.
//!
//! ```
//! let config = oxetcd_config::Config::parse_flags(["--name=a"]).unwrap();
//! assert_eq!(config.member.name, "a");
//! ```
//!
//! Every flag is declared once, by `flags!`, with its name, type, default, help text, file key and effect. The
//! command line, the environment, the file and `--help` are all driven by the `Table` of these declarations, so
//! they cannot disagree. Extras add theirs through `ExtraSettings`.
//!
//! Values are first collected by name, and values that use the old names of etcd 3.5 and 3.6 are moved to the
//! current names. They are then validated and converted to a `Config`: plain structs grouped by subject.
//!
//! Precedence follows etcd: with a configuration file, flags and environment variables are ignored, and
//! setting both a flag and its variable is an error. Messages are etcd's wherever a script might match them.

mod arguments;
mod auto_defrag;
mod cert_auth;
mod checks;
mod cluster;
mod cluster_error;
mod defaults;
mod environment;
mod error;
mod exit;
mod extras;
mod file;
mod file_error;
mod file_keys;
mod file_value;
mod flag;
mod gates;
mod help;
mod hints;
mod legacy;
mod limits;
mod listen;
mod log;
mod member;
mod observe;
mod overridden;
mod paths;
mod peer_urls;
mod port;
pub mod prompt;
mod raft;
mod reference;
mod reload;
mod secrets;
mod sections;
mod security;
mod setting;
mod settings;
mod storage;
mod subcommand;
mod table;
#[cfg(test)]
mod tests;
mod url;
mod value;
mod yaml;

pub use auto_defrag::AutoDefragConfig;
pub use cluster::{ClusterConfig, ClusterState, Discovery, DiscoveryService, bootstrap_members};
pub use cluster_error::{ClusterError, UrlMismatch};
pub use error::ConfigError;
pub use exit::Exit;
pub use extras::{Backups, Delegated, ExternalLog, ExtraSettings};
pub use file::UNKNOWN_KEY;
pub use file_error::FileError;
pub use flag::{Effect, Flag, Key, Kind, flag};
pub use gates::{FeatureGates, GATES, Gate, GateError, Stage};
pub use limits::LimitsConfig;
pub use listen::{Keepalive, ListenConfig, SocketOptions};
pub use member::MemberConfig;
pub use observe::{MetricsLevel, ObserveConfig, TracingConfig};
pub use oxetcd_gotext::url::MemberUrlError;
pub use paths::Locate;
pub use peer_urls::{DnsRetry, compare_peer_urls};
pub use raft::RaftConfig;
pub use reference::{reference, sample};
pub use reload::Changes;
pub use secrets::{password_ranges, redacted_url, shown_arguments};
pub use sections::{Section, parse_sections};
pub use security::{AuthConfig, RootPasswordVariable, SecurityConfig, TlsConfig, TlsOptions, TlsVersion};
pub use setting::{FromValue, Setting, value_of};
pub use settings::Settings;
pub use storage::{AutoCompaction, StorageConfig};
pub use subcommand::{Program, Run, SUBCOMMANDS, Subcommand};
pub use table::{Group, REMOVED, Removed, Table, all};
pub use url::{Url, parse_urls};
pub use value::{Value, ValueError};

use legacy::Source;
use oxetcd_gotext::duration::GoDuration;
use oxetcd_logging::{Level, LogOptions, LogStyle, Notice};
use std::path::{Path, PathBuf};

/// The etcd version that this server is compatible with and reports to clients.
pub const VERSION: &str = "3.7.5";

/// The server's complete configuration.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Name, directories and storage engine.
    pub member: MemberConfig,
    /// Listeners and connections.
    pub listen: ListenConfig,
    /// Membership and discovery.
    pub cluster: ClusterConfig,
    /// Consensus.
    pub raft: RaftConfig,
    /// Quota, batching and compaction.
    pub storage: StorageConfig,
    /// Request limits.
    pub limits: LimitsConfig,
    /// TLS.
    pub security: SecurityConfig,
    /// Auth tokens and password hashing.
    pub auth: AuthConfig,
    /// Logging.
    pub log: LogOptions,
    /// How the log's outputs are presented.
    pub log_style: LogStyle,
    /// Metrics and traces.
    pub observe: ObserveConfig,
    /// Feature gates.
    pub features: FeatureGates,
    /// What extras have taken over.
    #[doc(hidden)]
    pub delegated: Delegated,
    /// Automatic defragmentation; `None` if it is disabled, and on an external database.
    pub auto_defrag: Option<AutoDefragConfig>,
    /// Messages to log once logging is set up.
    pub notices: Vec<Notice>,
    /// The default data directory, if it is empty and `default.etcd` beside it holds data.
    empty_default_dir: Option<PathBuf>,
    /// The values that a reload compares the file with; `None` without a file that can be read again.
    from_file: Option<reload::FileSettings>,
}

/// Parses a duration in Go's syntax (`1h30m`); a negative one becomes zero.
pub fn parse_duration(text: &str) -> Option<std::time::Duration> {
    GoDuration::from_bytes(text.as_bytes()).ok().map(GoDuration::wait)
}

/// This process's environment variables, with invalid UTF-8 replaced.
pub fn environment() -> Vec<(String, String)> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(key, value)| (text(key), text(value))).collect()
}

impl Config {
    /// Loads the configuration from a command line (starting with the program name), an environment, and the
    /// file that either may name.
    ///
    /// # Errors
    /// When the program should print something and exit: help, the version, or an error.
    pub fn load<X: ExtraSettings>(args: &[String], env: &[(String, String)]) -> Result<(Config, X), Exit> {
        let mut notices = Vec::new();
        Config::parse(args, env, &mut notices, None)
            .map_err(|error| Exit::of(&error, &notices, args, X::table()))
    }

    /// Parses flags of the core, such as `["--name=a", "--data-dir=/srv/a"]`, ignoring the environment.
    ///
    /// # Errors
    /// When a flag is invalid, or is `--help` or `--version`.
    pub fn parse_flags(flags: impl IntoIterator<Item = impl Into<String>>) -> Result<Config, ConfigError> {
        Config::parse_flags_with(flags).map(|(config, ())| config)
    }

    /// As [`Config::parse_flags`], with the flags of extras.
    ///
    /// # Errors
    /// As [`Config::parse_flags`].
    pub fn parse_flags_with<X: ExtraSettings>(
        flags: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(Config, X), ConfigError> {
        let args: Vec<String> =
            ["etcd".to_owned()].into_iter().chain(flags.into_iter().map(Into::into)).collect();
        Config::parse(&args, &[], &mut Vec::new(), None)
    }

    /// [`Config::load`] with a typed error. Warnings are appended to `notices` even if it fails. For the
    /// settings of another process, `locate` turns each of its paths into one that this process can open.
    ///
    /// # Errors
    /// When the configuration is invalid, or the command line has `--help` or `--version`.
    pub fn parse<X: ExtraSettings>(
        args: &[String],
        env: &[(String, String)],
        notices: &mut Vec<Notice>,
        locate: Option<Locate<'_>>,
    ) -> Result<(Config, X), ConfigError> {
        let mut settings = flag_settings(X::table(), args.get(1..).unwrap_or_default())?;
        let file = file_path(&settings, env).map(|path| locate.map(|locate| locate(&path)).unwrap_or(path));
        let mut settings = match &file {
            Some(path) => {
                notices.extend(overridden::warnings(&settings, env, path));
                let mut loaded = file::load(X::table(), Path::new(path), notices)?;
                loaded.cert_auth_mentions.extend(overridden::cert_auth(&settings, env));
                overridden::keep_root_password_file(&settings, env, &mut loaded);
                loaded
            }
            None => {
                let on_command_line = settings.clone();
                environment::apply(env, &mut settings, notices)?;
                legacy::check_v2_stage(&on_command_line, &settings)?;
                let source = Source::Flags { on_command_line: &on_command_line };
                legacy::migrate(&mut settings, source, notices)?;
                settings
            }
        };
        let is_dir_chosen = settings.path(&all::DATA_DIR).is_some();
        defaults::apply_container(&mut settings)?;
        if let Some(locate) = locate {
            paths::relocate(&mut settings, locate);
        }
        let (mut config, extras) = Config::of(&settings, file.is_some(), notices)?;
        config.auth.root_password = RootPasswordVariable::of(env);
        if config.delegated.log.is_none() {
            defaults::check_data_dir(&mut config, is_dir_chosen, notices)?;
        }
        if let Some(path) = &file {
            notices.push(loaded(path));
            // A pipe would be empty the second time, which would reset every setting.
            config.from_file = Path::new(path).is_file().then_some(reload::FileSettings(settings));
        }
        notices.push(Notice::new(Level::Info, "Running: ").routine().with("args", shown_arguments(args)));
        config.notices.clone_from(notices);
        Ok((config, extras))
    }

    /// Validates flags (without the program name) and an environment. Opens no socket and does not read
    /// `--config-file`.
    ///
    /// # Errors
    /// With the first invalid setting.
    pub fn validate_flags<X: ExtraSettings>(
        flags: &[String],
        env: &[(String, String)],
    ) -> Result<(), ConfigError> {
        let mut settings = flag_settings(X::table(), flags)?;
        let on_command_line = settings.clone();
        environment::apply(env, &mut settings, &mut Vec::new())?;
        let source = Source::Flags { on_command_line: &on_command_line };
        legacy::migrate(&mut settings, source, &mut Vec::new())?;
        defaults::apply_container(&mut settings)?;
        Config::check::<X>(&settings, false)
    }

    /// Validates the content of a configuration file. Opens no socket and no file.
    ///
    /// # Errors
    /// With the first invalid setting.
    pub fn validate_file<X: ExtraSettings>(content: &[u8]) -> Result<(), ConfigError> {
        Config::check::<X>(&file::parse(X::table(), content, "configuration", &mut Vec::new())?, true)
    }

    /// The configuration without any flags, with that of the extras.
    pub fn default_with<X: ExtraSettings>() -> (Config, X) {
        Config::of(&Settings::defaults(X::table()), false, &mut Vec::new()).expect("defaults pass the checks")
    }

    fn check<X: ExtraSettings>(settings: &Settings, from_file: bool) -> Result<(), ConfigError> {
        Config::build::<X>(settings, from_file, &mut Vec::new())?.0.cluster.members()?;
        Ok(())
    }

    /// [`Config::build`], with the defaults that depend on this host.
    fn of<X: ExtraSettings>(
        settings: &Settings,
        from_file: bool,
        notices: &mut Vec<Notice>,
    ) -> Result<(Config, X), ConfigError> {
        let (mut config, extras) = Config::build(settings, from_file, notices)?;
        legacy::check_v2_discovery(settings, &config.member)?;
        let name = config.member.name.clone();
        if let Some(host) =
            config.cluster.apply_host_defaults(&name, &config.listen.peer, &config.listen.client)
        {
            let notice = Notice::new(Level::Info, "detected default host for advertise");
            notices.push(notice.with("host", host));
        }
        if settings.path(&all::DATA_DIR).is_none() && config.delegated.log.is_none() {
            let notice = Notice::new(Level::Warn, "'data-dir' was empty; using default").routine();
            notices.push(notice.with("data-dir", config.member.data_dir.display().to_string()));
        }
        Ok((config, extras))
    }

    /// Validates the settings and groups them by subject.
    fn build<X: ExtraSettings>(
        settings: &Settings,
        from_file: bool,
        notices: &mut Vec<Notice>,
    ) -> Result<(Config, X), ConfigError> {
        let (log, log_style) = log::options(settings)?;
        checks::check(settings, from_file, notices)?;
        warn_of_ineffective_flags(settings, notices);
        let mut config = Config {
            member: MemberConfig::of(settings),
            listen: ListenConfig::of(settings),
            cluster: ClusterConfig::of(settings),
            raft: RaftConfig::of(settings),
            storage: StorageConfig::of(settings)?,
            limits: LimitsConfig::of(settings),
            security: SecurityConfig::of(settings)?,
            auth: AuthConfig::of(settings),
            log,
            log_style,
            observe: ObserveConfig::of(settings)?,
            features: (*settings.get(&all::FEATURE_GATES))
                .with_compact_check_time(settings.is_given(&all::COMPACT_HASH_CHECK_TIME)),
            auto_defrag: AutoDefragConfig::of(settings)?,
            delegated: Delegated::default(),
            notices: Vec::new(),
            empty_default_dir: None,
            from_file: None,
        };
        let extras = X::read(settings, &mut config, notices)?;
        cert_auth::check(&config, &settings.cert_auth_mentions)?;
        if config.delegated.log.is_some() {
            config.auto_defrag = None;
        }
        Ok((config, extras))
    }
}

impl Default for Config {
    /// The configuration without any flags.
    fn default() -> Self {
        Config::default_with::<()>().0
    }
}

fn flag_settings(table: Table, flags: &[String]) -> Result<Settings, ConfigError> {
    let mut settings = Settings::defaults(table);
    let rest = arguments::parse(flags, &mut settings)?;
    if let Some(first) = rest.first() {
        return Err(ConfigError::UnexpectedArgument(secrets::redacted_argument(first)));
    }
    if settings.get(&all::VERSION) {
        return Err(ConfigError::Version);
    }
    Ok(settings)
}

fn file_path(settings: &Settings, env: &[(String, String)]) -> Option<String> {
    let variable = env.iter().find(|(key, _)| key == "ETCD_CONFIG_FILE").map(|(_, path)| path.clone());
    [settings.get(&all::CONFIG_FILE)].into_iter().chain(variable).find(|path| !path.is_empty())
}

fn loaded(path: &str) -> Notice {
    let notice = Notice::new(
        Level::Info,
        "loaded server configuration, other configuration command line flags and environment variables will be \
         ignored if provided",
    );
    notice.with("path", path)
}

/// Warns about flags that were set but have no effect or are deprecated.
fn warn_of_ineffective_flags(settings: &Settings, notices: &mut Vec<Notice>) {
    for flag in settings.changed() {
        let notice =
            |message: &str| Notice::new(Level::Warn, message).with("flag", format!("--{}", flag.name));
        match flag.effect {
            Effect::Works => {}
            Effect::Never(why) => {
                notices.push(notice("a flag is accepted but has no effect").with("reason", why))
            }
            Effect::Deprecated(when) => notices.push(notice(when)),
        }
    }
}
