//! The dry run's command line: its own flags, those that it shares with etcdctl, and the member's.

use super::{error::UsageError, settings::Settings};
use oxetcd_client::{Config, Credentials, FileTls, TlsError, TlsOptions};
use oxetcd_config::parse_duration;
use oxetcd_gotext::{
    flags::{FlagError, Given, next_flag},
    number::parse_bool,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

pub(super) const USAGE: &str = "\
Usage:
  etcd check-move --pid PID [options]
  etcd check-move FILE [options]
  etcd check-move [the member's flags] [options]
    Performs a dry run of a member's migration from etcd, given its process id, its YAML configuration file, or its
    flags and ETCD_* variables. The member is not changed: the takeover runs on a copy. It also checks the
    cluster, as `etcdctl doctor --move` does. Exits with 0 (ready), 1 (refused), 2 (bad usage) or 3 (risks or unchecked points).

Options:
  --pid PID               take the settings, files and certificates of this running member
  --scan                  hash all data of all voters, at any size; etcd stalls meanwhile
  --scratch-dir DIR       where to keep the temporary copy (default: $TMPDIR, or /tmp)
  -w, --write-out FORMAT  simple or json
  --endpoints URLS        where to look for the member (default: its own client URLs)
  --cacert, --cert, --key, --user, --password, --auth-jwt-token, --insecure-transport,
  --insecure-skip-tls-verify, --dial-timeout, --command-timeout
                          as for etcdctl; these and --endpoints are also read from ETCDCTL_* variables
";

const OWN: [&str; 4] = ["pid", "scan", "scratch-dir", "write-out"];
// etcdctl's flags, by kind. No member has a flag of these names.
const TEXTS: [&str; 5] = ["endpoints", "cacert", "cert", "key", "user"];
const SECRETS: [&str; 2] = ["password", "auth-jwt-token"];
const SWITCHES: [&str; 2] = ["insecure-transport", "insecure-skip-tls-verify"];
const TIMEOUTS: [&str; 2] = ["dial-timeout", "command-timeout"];
/// Longer than etcdctl's, because an unchecked point costs another dry run.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT: Duration = Duration::from_secs(86_400);

pub(super) struct Options {
    pub(super) settings: Settings,
    /// `--scan`.
    pub(super) scans_all: bool,
    pub(super) scratch_dir: PathBuf,
    pub(super) is_json: bool,
    /// etcdctl's settings, by the name of their flag.
    client: BTreeMap<&'static str, String>,
    on_command_line: BTreeSet<&'static str>,
}

impl Options {
    /// Takes the dry run's flags out of `args`; they override variables. Asks for the password of a user who
    /// has none.
    pub(super) fn parse(
        server: crate::Server,
        mut args: &[String],
        env: &[(String, String)],
    ) -> Result<Self, UsageError> {
        let shared = || TEXTS.into_iter().chain(SECRETS).chain(SWITCHES).chain(TIMEOUTS);
        let mut given = BTreeMap::new();
        let mut member_args = Vec::new();
        let find = |name: &str| {
            let name = if name == "w" { "write-out" } else { name };
            shared().chain(OWN).find(|known| *known == name).map(|name| (name, is_switch(name)))
        };
        while let [arg, following @ ..] = args {
            match next_flag(&mut args, find, str::to_owned) {
                Ok(Some(Given { flag, value, .. })) => {
                    let mut value = String::from_utf8_lossy(value).into_owned();
                    if let Some(earlier) = given.get(flag)
                        && flag == "endpoints"
                    {
                        value = format!("{earlier},{value}");
                    }
                    given.insert(flag, value);
                }
                Err(FlagError::MissingValue(_)) => return Err(UsageError::MissingValue(arg.clone())),
                _ => {
                    member_args.push(arg.clone());
                    args = following;
                }
            }
        }
        let on_command_line: BTreeSet<&str> = given.keys().copied().collect();
        for name in shared() {
            // A password in the environment is not that of `--user=NAME:PASSWORD`.
            let is_overridden = name == "password"
                && given.get("user").is_some_and(|user| user.contains(':'))
                && on_command_line.contains("user");
            if let Some((_, value)) = env.iter().find(|(key, _)| *key == variable(name) && !is_overridden) {
                given.entry(name).or_insert_with(|| value.clone());
            }
        }
        // What `pgrep` and `systemctl show` print for no process, or for several.
        match given.get("pid").map(String::as_str) {
            Some("" | "0") => return Err(UsageError::NoPid),
            Some(pids) if pids.split_whitespace().count() > 1 => return Err(UsageError::SeveralPids),
            _ => {}
        }
        given.retain(|_, value| !value.is_empty());
        if let Some((name, value)) = given.iter().find(|(name, value)| !is_valid(name, value)) {
            return Err(UsageError::InvalidValue(name, value.clone()));
        }
        let settings =
            Settings::new(server, given.remove("pid").and_then(|pid| pid.parse().ok()), member_args, env)?;
        let has_secret = SECRETS.iter().any(|name| given.contains_key(name));
        if let Some(user) = given.get("user")
            && !has_secret
        {
            let (user, password) = match user.split_once(':') {
                Some((user, password)) => (user.to_owned(), password.to_owned()),
                None => (user.clone(), oxetcd_config::prompt::ask_beside_output("Password: ")?),
            };
            given.extend([("user", user), ("password", password)]);
        }
        Ok(Options {
            settings,
            scans_all: given
                .remove("scan")
                .is_some_and(|value| parse_bool(value.as_bytes()).unwrap_or(false)),
            scratch_dir: given.remove("scratch-dir").map_or_else(std::env::temp_dir, PathBuf::from),
            is_json: given.remove("write-out").is_some_and(|format| format == "json"),
            client: given,
            on_command_line,
        })
    }

    pub(super) fn endpoints(&self) -> Vec<String> {
        let list = self.client.get("endpoints").into_iter().flat_map(|list| list.split(','));
        list.map(|endpoint| endpoint.trim().to_owned()).collect()
    }

    /// The value of `--cacert`, `--cert` or `--key`.
    pub(super) fn file(&self, name: &str) -> Option<PathBuf> {
        self.client.get(name).map(PathBuf::from)
    }

    pub(super) fn set_file(&mut self, name: &'static str, path: &Path) {
        self.client.insert(name, path.to_string_lossy().into_owned());
        self.on_command_line.insert(name);
    }

    pub(super) fn has_endpoints_flag(&self) -> bool {
        self.on_command_line.contains("endpoints")
    }

    /// The value of one of the [`TIMEOUTS`].
    pub(super) fn timeout(&self, name: &str) -> Duration {
        let given = self.client.get(name).and_then(|text| parse_duration(text));
        given.filter(|time| !time.is_zero()).unwrap_or(DEFAULT_TIMEOUT).min(MAX_TIMEOUT)
    }

    fn switch(&self, name: &str) -> Option<bool> {
        parse_bool(self.client.get(name)?.as_bytes()).ok()
    }

    pub(super) fn tls(&self) -> TlsOptions {
        TlsOptions {
            cert_file: self.file("cert"),
            key_file: self.file("key"),
            trusted_ca_file: self.file("cacert"),
            insecure_skip_verify: self.switch("insecure-skip-tls-verify") == Some(true),
            ..TlsOptions::default()
        }
    }

    /// The settings of a client of `endpoints`, by etcdctl's rules.
    pub(super) fn client_config(&self, endpoints: &[String]) -> Result<Config, TlsError> {
        let text = |name: &str| self.client.get(name).cloned();
        let mut config = Config::new(endpoints);
        config.tls =
            FileTls::if_needed(self.tls(), self.switch("insecure-transport") == Some(false), endpoints)?;
        config.dial_timeout = Some(self.timeout("dial-timeout"));
        let login = text("user")
            .zip(text("password"))
            .map(|(user, password)| Credentials::Password { user, password });
        config.credentials = text("auth-jwt-token").map(Credentials::Token).or(login);
        Ok(config)
    }

    /// The flags that doctor's remedies repeat. `etcdctl` would refuse a flag that repeats a variable.
    pub(super) fn connection_flags(&self) -> Vec<(&'static str, String)> {
        let repeated = TEXTS.into_iter().chain(SWITCHES);
        let repeated = repeated.filter(|name| *name != "endpoints" && self.on_command_line.contains(name));
        let flags = repeated.filter_map(|name| Some((name, self.client.get(name)?.clone())));
        flags.filter(|(name, value)| *name != "user" || !value.contains(':')).collect()
    }
}

fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.replace('-', "_").to_uppercase())
}

fn is_switch(flag: &str) -> bool {
    flag == "scan" || SWITCHES.contains(&flag)
}

fn is_valid(flag: &str, value: &str) -> bool {
    match flag {
        "write-out" => matches!(value, "simple" | "json"),
        "pid" => value.parse::<i32>().is_ok_and(|pid| pid > 0),
        _ if is_switch(flag) => parse_bool(value.as_bytes()).is_ok(),
        _ if TIMEOUTS.contains(&flag) => parse_duration(value).is_some(),
        _ => true,
    }
}
