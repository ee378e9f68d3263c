//! Released functions as wrappers of their successors: those with `String` errors, and the settings in
//! `FeatureGates`.

#![allow(deprecated)]

use crate::{
    ArchiveConfig, AutopilotConfig, ClusterConfig, Config, ConfigError, Exit, FeatureGates, Url,
    exit::shadowed,
};
use oxetcd_logging::{LogStyle, Notice};
use std::{path::Path, time::Duration};

// Hidden by its module and its re-export: rustdoc omits the auto traits of a hidden type, which fails
// cargo-semver-checks.
#[deprecated(note = "use `ConfigError`")]
#[derive(Debug, PartialEq)]
pub enum Refused {
    Ended(Exit),
    Conflict(Notice),
    Mistake(String),
}

fn refused(error: ConfigError) -> Refused {
    match &error {
        ConfigError::ShadowedVariable(variable) => Refused::Conflict(shadowed(variable)),
        _ => error.usage_exit().map_or_else(|| Refused::Mistake(error.to_string()), Refused::Ended),
    }
}

impl Config {
    #[deprecated(note = "use `Config::parse_flags`")]
    #[doc(hidden)]
    pub fn from_flags(flags: impl IntoIterator<Item = impl Into<String>>) -> Result<Config, String> {
        Config::parse_flags(flags).map_err(|error| match error {
            ConfigError::Help | ConfigError::Version => "--help and --version start no member".to_owned(),
            error => error.to_string(),
        })
    }

    #[deprecated(note = "use `Config::parse`")]
    #[doc(hidden)]
    pub fn read(
        args: &[String],
        env: &[(String, String)],
        notices: &mut Vec<Notice>,
    ) -> Result<(Config, LogStyle), Refused> {
        Config::parse(args, env, notices).map_err(refused)
    }

    #[deprecated(note = "use `Config::validate_flags`")]
    #[doc(hidden)]
    pub fn check_flags(flags: &[String], env: &[(String, String)]) -> Result<(), Refused> {
        Config::validate_flags(flags, env).map_err(refused)
    }

    #[deprecated(note = "use `Config::validate_file`")]
    #[doc(hidden)]
    pub fn check_file(content: &[u8]) -> Result<(), String> {
        Config::validate_file(content).map_err(|error| error.to_string())
    }
}

impl ClusterConfig {
    #[deprecated(note = "use `ClusterConfig::members`")]
    #[doc(hidden)]
    pub fn initial_members(&self) -> Result<Vec<(String, Vec<Url>)>, String> {
        self.members().map_err(|error| error.to_string())
    }

    #[deprecated(note = "use `ClusterConfig::members_for_bootstrap`")]
    #[doc(hidden)]
    pub fn verify_bootstrap(&self, name: &str) -> Result<Vec<(String, Vec<Url>)>, String> {
        self.members_for_bootstrap(name).map_err(|error| error.to_string())
    }

    #[deprecated(note = "use `ClusterConfig::members_for_join`")]
    #[doc(hidden)]
    pub fn verify_join(&self, name: &str) -> Result<Vec<(String, Vec<Url>)>, String> {
        self.members_for_join(name).map_err(|error| error.to_string())
    }
}

impl FeatureGates {
    #[deprecated(note = "use `config.extensions().archive()`")]
    #[doc(hidden)]
    pub fn archive(&self) -> Option<&ArchiveConfig> {
        self.extensions.archive()
    }

    #[deprecated(note = "use `config.extensions().autopilot()`")]
    #[doc(hidden)]
    pub fn autopilot(&self) -> Option<&AutopilotConfig> {
        self.extensions.autopilot()
    }

    #[deprecated(note = "use `config.extensions().console()`")]
    #[doc(hidden)]
    pub fn console(&self) -> bool {
        self.extensions.console()
    }

    #[deprecated(note = "use `config.extensions().memory_budget_bytes()`")]
    #[doc(hidden)]
    pub fn memory_budget_bytes(&self) -> Option<u64> {
        self.extensions.memory_budget_bytes()
    }

    #[deprecated(note = "use `config.extensions().root_password_file()`")]
    #[doc(hidden)]
    pub fn root_password_file(&self) -> Option<&Path> {
        self.extensions.root_password_file()
    }

    #[deprecated(note = "use `config.extensions().stop_export_timeout()`")]
    #[doc(hidden)]
    pub fn stop_export_timeout(&self) -> Duration {
        self.extensions.stop_export_timeout()
    }

    #[deprecated(note = "use `config.extensions_mut().set_console(..)`")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_console(mut self, enabled: bool) -> Self {
        self.extensions.set_console(enabled);
        self
    }

    #[deprecated(note = "use `config.extensions_mut().set_memory_budget_bytes(..)`")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_memory_budget_bytes(mut self, bytes: u64) -> Self {
        self.extensions.set_memory_budget_bytes(bytes);
        self
    }

    #[deprecated(note = "use `config.extensions_mut().set_stop_export_timeout(..)`")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_stop_export_timeout(mut self, timeout: Duration) -> Self {
        self.extensions.set_stop_export_timeout(timeout);
        self
    }
}

impl Url {
    #[deprecated(note = "use `str::parse`")]
    #[doc(hidden)]
    pub fn parse(text: &str) -> Result<Url, String> {
        text.parse::<Url>().map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feature_gates_share_their_settings_with_extensions() {
        let timeout = Duration::from_secs(7);
        let flags =
            ["--enable-console=false", "--memory-budget-bytes=1000000000", "--stop-export-timeout=7s"];
        let parsed = Config::parse_flags(flags).expect("valid flags");
        assert!(!parsed.features.console());
        assert_eq!(parsed.features.memory_budget_bytes(), Some(1_000_000_000));
        assert_eq!(parsed.features.stop_export_timeout(), timeout);

        let default = Config::default();
        let features = default
            .features
            .with_console(false)
            .with_memory_budget_bytes(1_000_000_000)
            .with_stop_export_timeout(timeout);
        assert_eq!(Config { features, ..default }.extensions(), parsed.extensions());
    }

    #[test]
    fn released_functions_keep_their_results() {
        let cluster = Config::from_flags(["--name=a"]).expect("valid flags").cluster;
        let members = Ok(vec![("a".to_owned(), vec![Url::parse("http://localhost:2380").expect("a URL")])]);
        assert_eq!((&cluster.initial_members(), &cluster.verify_bootstrap("a")), (&members, &members));
        let unknown = "couldn't find local name \"b\" in the initial cluster configuration";
        assert_eq!(cluster.verify_join("b"), Err(unknown.to_owned()));
        assert_eq!(Config::from_flags(["--x"]).err().as_deref(), Some("flag provided but not defined: -x"));
        assert_eq!(Config::check_file(b"log-level: x"), Err("unrecognized level: \"x\"".to_owned()));

        let env = [("ETCD_NAME".to_owned(), "b".to_owned())];
        let check = |flag: &str| Config::check_flags(&[flag.to_owned()], &env);
        assert!(matches!(check("--name=a"), Err(Refused::Conflict(_))));
        assert!(matches!(check("--x"), Err(Refused::Ended(Exit { code: 2, .. }))));
        assert_eq!(check("x"), Err(Refused::Mistake("\"x\" is not a valid flag".to_owned())));
        assert_eq!(Config::read(&[], &env, &mut Vec::new()).expect("a valid name").0.member.name, "b");
    }
}
